//! Executes the statement of a group in an open transaction, and verifies its effect. A *group* is
//! a batch of row changes in one table that compare and write the same columns.
//!
//! A statement modifies only the rows that are in their expected state, and a follow-up query shows
//! which rows have their desired values. The transaction can therefore continue after a conflict,
//! however heavily the table is being written.

use std::collections::HashSet;

use binlog_error::Error;
use binlog_row_changes::guarded_change::Phase;
use binlog_sink::Fingerprints;
use binlog_sql_client::Session;
use binlog_types::TableId;

use super::differences::{
    ReadMode, are_in, count, failed, fetch, fetch_numbers, rows_not_in, zones,
};
use super::obstacles::{FailedChange, Obstacle};
use super::row_ids::RowIds;
use crate::sql::guarded_group::{GuardedGroup, RowState};
use crate::sql::write_zone::WriteZone;

/// What happened to the rows that a statement did not restore.
#[derive(Debug, Default)]
pub(super) struct WriteOutcome {
    pub(super) misses: Vec<FailedChange>,
    /// The number of rows that already had their desired values.
    pub(super) already_restored_rows: u64,
    /// The statement had an effect that is not in the plan, so the transaction must not commit.
    pub(super) is_spoiled: bool,
}

impl WriteOutcome {
    /// Adds the result for the subset of the changes with these indexes.
    fn add(&mut self, indexes: &[usize], subset: WriteOutcome) {
        let misses = subset.misses.into_iter();
        self.misses.extend(misses.map(|miss| FailedChange { index: indexes[miss.index], ..miss }));
        self.already_restored_rows += subset.already_restored_rows;
        self.is_spoiled |= subset.is_spoiled;
    }

    fn add_misses(&mut self, indexes: impl IntoIterator<Item = usize>, obstacle: Obstacle) {
        self.misses.extend(indexes.into_iter().map(|index| FailedChange { index, obstacle }));
    }
}

enum Execution {
    Changed(Changed),
    /// The server rejected the statement, which changed nothing.
    Refused(Obstacle),
}

#[derive(Clone, Copy)]
struct Changed {
    rows: u64,
    /// Strict mode rejected the statement, and it was retried without strict mode.
    is_lax: bool,
    /// Only counted for an insert into a keyless table.
    warnings: u64,
}

pub(super) struct GroupWriter<'a> {
    pub(super) session: &'a mut Session,
    pub(super) row_ids: &'a RowIds,
    /// The keyless tables for which a sample of inserted rows has been read back successfully.
    pub(super) sampled_tables: &'a mut HashSet<TableId>,
}

impl GroupWriter<'_> {
    /// Locks the rows, and returns those that are not in their expected state.
    pub(super) async fn lock(&mut self, group: &GuardedGroup) -> Result<Vec<FailedChange>, Error> {
        if group.has_key() {
            return changed_rows(self.session, group, ReadMode::Locking).await;
        }
        let mut misses = Vec::new();
        if group.phase() == Phase::Delete {
            let counts = self.count_by_fingerprints(group).await?.map(|(_, counts)| counts);
            for (index, change) in group.changes().iter().enumerate() {
                if counts.as_ref().is_some_and(|counts| counts[index] >= Some(change.copies)) {
                    continue;
                }
                let query = group.only(index).copies_query(RowState::Expected);
                let found = count(self.session, &query, ReadMode::Locking).await?;
                if found < change.copies {
                    misses.push(FailedChange { index, obstacle: Obstacle::Changed { found } });
                }
            }
        }
        Ok(misses)
    }

    /// Writes the group. If a generated column depends on the session's time zone, each row is
    /// written in the zone that reproduces its value.
    pub(super) async fn write(&mut self, group: &GuardedGroup) -> Result<WriteOutcome, Error> {
        if !group.needs_zone() {
            return self.write_in(WriteZone::Utc, group).await;
        }
        let zones = zones(self.session, group).await?;
        let mut written =
            WriteOutcome { misses: rows_without_zone(&zones), ..WriteOutcome::default() };
        for zone in WriteZone::ALL {
            let indexes: Vec<usize> =
                (0..zones.len()).filter(|index| zones[*index] == Some(zone)).collect();
            if !indexes.is_empty() {
                written.add(&indexes, self.write_in(zone, &group.subset(&indexes)).await?);
            }
        }
        Ok(written)
    }

    /// Writes groups of unrelated rows in one round trip, and verifies them in another. Returns the
    /// outcomes up to the first statement that the server rejects. Later statements do not run.
    pub(super) async fn write_together(
        &mut self,
        groups: &[GuardedGroup],
    ) -> Result<Vec<WriteOutcome>, Error> {
        let statements: Vec<&str> = groups.iter().map(GuardedGroup::statement).collect();
        let mut counts = Vec::new();
        if let Err(error) = self.session.execute_each(&statements, &mut counts).await
            && !(error.is_refused_value() || error.is_duplicate_key() || error.is_refused_row())
        {
            return Err(failed(error));
        }
        let groups = &groups[..counts.len().min(groups.len())];
        let are_wanted = are_in(self.session, groups, RowState::Wanted, ReadMode::Snapshot).await?;
        let mut outcomes = Vec::new();
        for (index, group) in groups.iter().enumerate() {
            let changed = Changed { rows: counts[index], is_lax: false, warnings: 0 };
            if are_wanted[index] && changed.rows == group.row_count() {
                outcomes.push(WriteOutcome::default());
            } else {
                outcomes.push(self.read_back(group, changed).await?);
            }
        }
        Ok(outcomes)
    }

    async fn write_in(
        &mut self,
        zone: WriteZone,
        group: &GuardedGroup,
    ) -> Result<WriteOutcome, Error> {
        let mut written = WriteOutcome::default();
        let one_by_one = if group.is_search() {
            self.delete_by_fingerprints(group, &mut written).await?
        } else if let Execution::Changed(changed) = self.execute_in(zone, group).await? {
            return self.read_back(group, changed).await;
        } else {
            let left =
                rows_not_in(self.session, group, RowState::Wanted, ReadMode::Locking).await?;
            written.already_restored_rows = (group.changes().len() - left.len()) as u64;
            left
        };
        for index in one_by_one {
            let row = group.only(index);
            match self.execute_in(zone, &row).await? {
                Execution::Changed(changed) => {
                    written.add(&[index], self.read_back(&row, changed).await?);
                }
                Execution::Refused(obstacle) => written.add_misses([index], obstacle),
            }
        }
        Ok(written)
    }

    async fn execute_in(
        &mut self,
        zone: WriteZone,
        group: &GuardedGroup,
    ) -> Result<Execution, Error> {
        if zone == WriteZone::Utc {
            return self.execute(group).await;
        }
        self.session.execute(zone.statement()).await.map_err(failed)?;
        let execution = self.execute(group).await;
        let returned = self.session.execute(WriteZone::Utc.statement()).await;
        let execution = execution?;
        returned.map_err(failed)?;
        Ok(execution)
    }

    async fn execute(&mut self, group: &GuardedGroup) -> Result<Execution, Error> {
        let mut result = self.session.execute(group.statement()).await;
        // Strict mode also rejects values that the table can hold, such as an ENUM's error value.
        let is_lax = result.as_ref().is_err_and(binlog_sql_client::Error::is_refused_value);
        if is_lax {
            result = self.session.execute_without_strict_mode(group.statement()).await;
        }
        match result {
            Ok(rows) => {
                let mut warnings = 0;
                if group.phase() == Phase::Insert && !group.has_key() {
                    warnings =
                        count(self.session, "SELECT @@warning_count", ReadMode::Snapshot).await?;
                }
                Ok(Execution::Changed(Changed { rows, is_lax, warnings }))
            }
            Err(error) if error.is_duplicate_key() => {
                Ok(Execution::Refused(Obstacle::Taken { index: None }))
            }
            Err(error) if error.is_refused_row() => Ok(Execution::Refused(Obstacle::DoesNotFit)),
            Err(error) => Err(failed(error)),
        }
    }

    /// Verifies the rows after the group's statement has run, given its affected-row count.
    async fn read_back(
        &mut self,
        group: &GuardedGroup,
        Changed { rows: changed, is_lax, warnings }: Changed,
    ) -> Result<WriteOutcome, Error> {
        let mut written = WriteOutcome::default();
        let Some(unchanged) = group.row_count().checked_sub(changed) else {
            // More rows matched than planned, so the table in the database is missing its key.
            written.add_misses(0..group.changes().len(), Obstacle::Changed { found: changed });
            written.is_spoiled = true;
            return Ok(written);
        };
        match (group.phase(), group.has_key()) {
            (Phase::Delete, _) if unchanged == 0 => {}
            (Phase::Delete, false) => written.add_misses([0], Obstacle::Changed { found: changed }),
            (_, false) => {
                let missing = self.missing_inserts(group, is_lax || warnings > 0).await?;
                written.is_spoiled = !missing.is_empty();
                written.add_misses(missing, Obstacle::DoesNotFit);
            }
            (_, true) => {
                let reading = if unchanged == 0 { ReadMode::Snapshot } else { ReadMode::Locking };
                let left = rows_not_in(self.session, group, RowState::Wanted, reading).await?;
                let left_rows = left.len() as u64;
                written.already_restored_rows = unchanged.saturating_sub(left_rows);
                written.is_spoiled = left_rows > unchanged || is_lax && left_rows > 0;
                let obstacle = if written.is_spoiled {
                    Obstacle::DoesNotFit
                } else {
                    Obstacle::Changed { found: 0 }
                };
                written.add_misses(left, obstacle);
            }
        }
        Ok(written)
    }

    /// Returns the inserted keyless rows that are missing from the table. This requires a full
    /// table scan, so it only checks after the table's first statement or after a server warning.
    async fn missing_inserts(
        &mut self,
        group: &GuardedGroup,
        has_complained: bool,
    ) -> Result<Vec<usize>, Error> {
        let table = group.changes()[0].table.table.id;
        if self.sampled_tables.contains(&table) && !has_complained {
            return Ok(Vec::new());
        }
        let query = group.copies_query(RowState::Wanted);
        let counts = fetch_numbers(self.session, &query, ReadMode::Snapshot).await?;
        let is_missing = |index: &usize| counts.get(*index) < Some(&group.changes()[*index].copies);
        let missing: Vec<usize> = (0..group.changes().len()).filter(is_missing).collect();
        if missing.is_empty() {
            self.sampled_tables.insert(table);
        }
        Ok(missing)
    }

    /// Locks keyless rows and counts the copies of each. Returns `None` if they have no
    /// fingerprints.
    async fn count_by_fingerprints(
        &mut self,
        group: &GuardedGroup,
    ) -> Result<Option<(Fingerprints, Vec<Option<u64>>)>, Error> {
        let Some(mut prints) = group.fingerprints() else { return Ok(None) };
        self.row_ids.limit(group, &mut prints);
        let counts = fetch(self.session, &prints.count_query(), ReadMode::Locking).await?;
        let counts = prints.counts(&counts);
        Ok(Some((prints, counts)))
    }

    /// Deletes the keyless rows whose copies must all be removed, and returns the indexes of the
    /// remaining rows.
    async fn delete_by_fingerprints(
        &mut self,
        group: &GuardedGroup,
        written: &mut WriteOutcome,
    ) -> Result<Vec<usize>, Error> {
        let all = 0..group.changes().len();
        let copies = group.changes()[0].copies;
        let Some((prints, counts)) = self.count_by_fingerprints(group).await? else {
            return Ok(all.collect());
        };
        let is_whole = |index: usize| counts[index] == Some(copies);
        let (whole, others): (Vec<usize>, _) = all.partition(|index| is_whole(*index));
        if !whole.is_empty() {
            let statement = format!("DELETE {}", prints.source(is_whole));
            let deleted = self.session.execute(&statement).await.map_err(failed)?;
            // The locks may not have prevented a concurrent insert of another copy.
            written.is_spoiled = deleted != whole.len() as u64 * copies;
        }
        Ok(others)
    }
}

/// For a table with a key, returns the changes whose rows are not in their expected state.
pub(super) async fn changed_rows(
    session: &mut Session,
    group: &GuardedGroup,
    reading: ReadMode,
) -> Result<Vec<FailedChange>, Error> {
    let obstacle = Obstacle::Changed { found: u64::from(group.phase() == Phase::Insert) };
    let indexes = rows_not_in(session, group, RowState::Expected, reading).await?;
    Ok(indexes.into_iter().map(|index| FailedChange { index, obstacle }).collect())
}

/// Returns the changes for which [`zones`] found no time zone.
pub(super) fn rows_without_zone(zones: &[Option<WriteZone>]) -> Vec<FailedChange> {
    let indexes = (0..zones.len()).filter(|index| zones[*index].is_none());
    indexes.map(|index| FailedChange { index, obstacle: Obstacle::DoesNotFit }).collect()
}
