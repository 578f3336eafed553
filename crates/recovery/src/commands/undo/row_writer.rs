//! Changes rows in an open transaction, and finds out which ones somebody else has changed.
//!
//! A statement changes only the rows that are as expected. If it changes too few, a query tells
//! which are left. So the transaction goes on after a conflict, however busy the table is.

use std::collections::HashSet;

use binlog_database::Session;
use binlog_sink::{Guard, GuardedChange, GuardedGroup, RowState};

use super::differences::{Reading, failed, find_differences, row_changed, rows_not_in};
use super::parts::{Part, grouped};
use super::report::{Conflict, UndoReport};
use super::row_ids::RowIds;
use super::rows::{Rules, halves};
use super::unique_values::with_rows_that_wait;
use crate::error::Error;

const ROW_CHANGED: &str = "somebody else has changed it";
const VALUE_TAKEN: &str = "a row with its key or one of its unique values exists already";

/// What to do with a row that is not as expected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnConflict {
    Stop,
    /// Stop, unless the row has its earlier values already.
    StopUnlessUndone,
    Skip,
}

impl OnConflict {
    pub(super) fn of(rules: Rules) -> Self {
        match (rules.skip_conflicts, rules.has_unseen_run) {
            (true, _) => OnConflict::Skip,
            (false, true) => OnConflict::StopUnlessUndone,
            (false, false) => OnConflict::Stop,
        }
    }
}

/// After an error, the caller must roll the transaction back.
pub(super) struct RowWriter<'a> {
    pub(super) session: &'a mut Session,
    pub(super) row_ids: &'a RowIds,
    /// Gets the rows that this leaves as they are.
    pub(super) report: &'a mut UndoReport,
}

impl RowWriter<'_> {
    pub(super) async fn write(
        &mut self,
        part: &Part,
        on_conflict: OnConflict,
    ) -> Result<(), Error> {
        if part.is_exchange {
            return Box::pin(self.exchange(&part.groups, on_conflict)).await;
        }
        for group in &part.groups {
            self.write_group(
                group,
                if part.has_split_updates { OnConflict::Stop } else { on_conflict },
            )
            .await?;
        }
        Ok(())
    }

    async fn write_group(
        &mut self,
        group: &GuardedGroup,
        on_conflict: OnConflict,
    ) -> Result<(), Error> {
        let singles = if group.is_search() {
            self.delete_by_fingerprints(group).await?
        } else if let Some(changed) = self.execute(group).await? {
            return self.check_count(group, changed, on_conflict).await;
        } else {
            self.without_undone(group, 0, on_conflict).await?
        };
        for row in singles.into_iter().map(|index| group.only(index)) {
            match self.execute(&row).await? {
                Some(changed) => self.check_count(&row, changed, on_conflict).await?,
                None => self.value_is_taken(&row.changes()[0], on_conflict)?,
            }
        }
        Ok(())
    }

    /// Returns the number of changed rows. `None`: a key or a unique value is taken, so the
    /// statement has changed nothing.
    async fn execute(&mut self, group: &GuardedGroup) -> Result<Option<u64>, Error> {
        match self.session.execute(group.statement()).await {
            Err(error) if error.is_duplicate_key() => Ok(None),
            result => result.map(Some).map_err(failed),
        }
    }

    fn value_is_taken(
        &mut self,
        change: &GuardedChange,
        on_conflict: OnConflict,
    ) -> Result<(), Error> {
        if on_conflict != OnConflict::Skip {
            return Err(Conflict::of_change(change, VALUE_TAKEN, &self.report.masks)
                .into_error()
                .into());
        }
        self.report.skip(change, VALUE_TAKEN);
        Ok(())
    }

    async fn check_count(
        &mut self,
        group: &GuardedGroup,
        changed: u64,
        on_conflict: OnConflict,
    ) -> Result<(), Error> {
        if changed == group.row_count() {
            return Ok(());
        }
        if on_conflict == OnConflict::Stop || changed > group.row_count() {
            return Err(self.first_difference(group).await);
        }
        for index in self.without_undone(group, changed, on_conflict).await? {
            if on_conflict != OnConflict::Skip {
                return Err(row_changed(group, index, 0, &self.report.masks));
            }
            let mut change = group.changes()[index].clone();
            // Some copies of a keyless row may be deleted.
            change.copies = change.copies.min(group.row_count() - changed);
            self.report.skip(&change, ROW_CHANGED);
        }
        Ok(())
    }

    /// Rolls back, and names the row for which a statement has failed.
    async fn first_difference(&mut self, group: &GuardedGroup) -> Error {
        // If the connection is lost, the server rolls back.
        let _ = self.session.execute("ROLLBACK").await;
        match Box::pin(find_differences(self.session, group)).await {
            Ok(differences) => {
                let (index, found) = differences.first().copied().unwrap_or_default();
                row_changed(group, index, found, &self.report.masks)
            }
            Err(error) => error,
        }
    }

    /// Returns the indexes of the rows that are left after the group's statement has changed so
    /// many.
    async fn without_undone(
        &mut self,
        group: &GuardedGroup,
        changed: u64,
        on_conflict: OnConflict,
    ) -> Result<Vec<usize>, Error> {
        let changes = group.changes();
        if on_conflict == OnConflict::Stop {
            return Ok((0..changes.len()).collect());
        }
        let left = rows_not_in(self.session, group, RowState::Wanted, Reading::Locking).await?;
        self.report.add_unchanged(
            &changes[0],
            ((changes.len() - left.len()) as u64).saturating_sub(changed),
        );
        Ok(left)
    }

    /// Deletes the keyless rows of which all copies must go. Returns the indexes of the others.
    async fn delete_by_fingerprints(&mut self, group: &GuardedGroup) -> Result<Vec<usize>, Error> {
        let all = 0..group.changes().len();
        let copies = group.changes()[0].copies;
        let Some(mut prints) = group.fingerprints() else { return Ok(all.collect()) };
        self.row_ids.limit(group, &mut prints);
        let counts = self
            .session
            .fetch_in_transaction(&format!("{} FOR UPDATE", prints.count_query()))
            .await;
        let counts = prints.counts(&counts.map_err(failed)?);
        let is_whole = |index: usize| counts[index] == Some(copies);
        let (whole, others): (Vec<usize>, _) = all.partition(|index| is_whole(*index));
        if !whole.is_empty() {
            let deleted = self
                .session
                .execute(&format!("DELETE {}", prints.source(is_whole)))
                .await
                .map_err(failed)?;
            if deleted != whole.len() as u64 * copies {
                return Err(self.first_difference(group).await);
            }
        }
        Ok(others)
    }

    /// Deletes rows that need each other's unique values, and inserts them again.
    async fn exchange(
        &mut self,
        groups: &[GuardedGroup],
        on_conflict: OnConflict,
    ) -> Result<(), Error> {
        let server = self.session.kind();
        let whole_rows = groups
            .iter()
            .flat_map(GuardedGroup::changes)
            .map(|change| GuardedChange { guard: Guard::Row, ..change.clone() });
        let mut locked = Vec::new();
        for group in grouped(server, whole_rows) {
            let different =
                rows_not_in(self.session, &group, RowState::Expected, Reading::Locking).await?;
            for (index, change) in group.changes().iter().enumerate() {
                match different.contains(&index) {
                    true => self.check_count(&group.only(index), 0, on_conflict).await?,
                    false => locked.push(change.clone()),
                }
            }
        }
        let deletions = locked.iter().cloned().map(halves).map(|[deletion, _]| deletion);
        self.write_all(deletions.collect()).await?;

        let mut refused = HashSet::new();
        for (index, change) in locked.iter().enumerate() {
            let [_, insertion] = halves(change.clone());
            for row in grouped(server, [insertion]) {
                if self.execute(&row).await?.is_none() {
                    self.value_is_taken(change, on_conflict)?;
                    refused.insert(index);
                }
            }
        }
        // A refused row stays as it was. So the rows that have just taken its values must give them
        // back.
        let mut deletions = Vec::new();
        let mut insertions = Vec::new();
        for index in with_rows_that_wait(&locked, refused.clone()) {
            let mut reverse = locked[index].clone();
            std::mem::swap(&mut reverse.expected, &mut reverse.wanted);
            let [deletion, insertion] = halves(reverse);
            insertions.push(insertion);
            if !refused.contains(&index) {
                self.value_is_taken(&locked[index], on_conflict)?;
                deletions.push(deletion);
            }
        }
        self.write_all([deletions, insertions].concat()).await
    }

    async fn write_all(&mut self, changes: Vec<GuardedChange>) -> Result<(), Error> {
        for group in grouped(self.session.kind(), changes) {
            self.write_group(&group, OnConflict::Stop).await?;
        }
        Ok(())
    }
}
