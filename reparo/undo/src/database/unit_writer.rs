//! Writes the units of a part in an open transaction, each one atomically.
//!
//! Savepoints are not an option, because TiDB does not support them while it writes binlogs.
//! Instead, the writer locks and checks all rows of a unit before it changes the first one. If a
//! statement still fails, the unit is excluded and the transaction is retried.

use binlog_error::Error;

use super::differences::{ReadMode, packets};
use super::group_writer::{GroupWriter, WriteOutcome, changed_rows};
use super::obstacles::{Exclusions, FailedChange, Obstacle, OnConflict};
use crate::planning::parts::{Content, Part};
use crate::planning::schedule::StepKind;
use crate::report::UndoReport;
use crate::sql::guarded_group::{GuardedGroup, RowState};

/// After an error, the caller must roll the transaction back.
pub(super) struct UnitWriter<'a> {
    pub(super) groups: GroupWriter<'a>,
    pub(super) on_conflict: OnConflict,
    pub(super) exclusions: &'a mut Exclusions,
    /// Receives the rows that the writer leaves unchanged.
    pub(super) report: &'a mut UndoReport,
    /// The transaction has changed rows that were subsequently excluded. It may continue in order
    /// to find more such rows, but it must not commit.
    pub(super) must_repeat: bool,
}

fn longest_statement(group: &GuardedGroup) -> &str {
    let query = group.state_query(RowState::Wanted).unwrap_or_default();
    std::cmp::max_by_key(group.statement(), query, |text| text.len())
}

impl UnitWriter<'_> {
    pub(super) async fn write(&mut self, part: &Part) -> Result<(), Error> {
        if part.content != Content::SingleRows && self.on_conflict != OnConflict::Stop {
            self.lock_units(part).await?;
        }
        self.exclusions.report(self.groups.session, part, self.on_conflict, self.report).await?;
        for packet in packets(&part.groups, longest_statement) {
            self.write_packet(part, packet).await?;
        }
        Ok(())
    }

    async fn write_packet(&mut self, part: &Part, groups: &[GuardedGroup]) -> Result<(), Error> {
        let is_whole = |group: &GuardedGroup| {
            part.choose(group, |label| self.exclusions.contains(label)).is_empty()
        };
        let mut outcomes = Vec::new();
        if groups.len() > 1 && part.content == Content::SingleRows && groups.iter().all(is_whole) {
            outcomes = self.groups.write_together(groups).await?;
        }
        for (index, written) in outcomes.iter().enumerate() {
            self.judge(part, &groups[index], written).await?;
        }
        for group in &groups[outcomes.len()..] {
            let indexes = part.choose(group, |label| !self.exclusions.contains(label));
            if indexes.len() == group.changes().len() {
                self.write_group(part, group).await?;
            } else if !indexes.is_empty() {
                self.write_group(part, &group.subset(&indexes)).await?;
            }
        }
        Ok(())
    }

    async fn lock_units(&mut self, part: &Part) -> Result<(), Error> {
        for group in &part.groups {
            // A reinserted row is checked at its removal step.
            let indexes = part.choose(group, |label| {
                label.share != StepKind::Return && !self.exclusions.contains(label)
            });
            if indexes.is_empty() {
                continue;
            }
            let group = group.subset(&indexes);
            for miss in self.groups.lock(&group).await? {
                self.exclusions.add(part.label(&group, miss.index), miss.obstacle);
                self.must_repeat |= part.continues_unit() && self.exclusions.begun_unit.is_none();
            }
        }
        Ok(())
    }

    async fn write_group(&mut self, part: &Part, group: &GuardedGroup) -> Result<(), Error> {
        let written = self.groups.write(group).await?;
        self.judge(part, group, &written).await
    }

    async fn judge(
        &mut self,
        part: &Part,
        group: &GuardedGroup,
        written: &WriteOutcome,
    ) -> Result<(), Error> {
        if let Some(miss) = written.misses.first()
            && self.on_conflict != OnConflict::Skip
        {
            return Err(miss.error(group, &self.report.masks));
        }
        if written.already_restored_rows > 0 && self.on_conflict == OnConflict::Stop {
            return Err(self.first_difference(group).await);
        }
        if part.content == Content::SingleRows && !written.is_spoiled {
            self.report_single_rows(group, written);
            return Ok(());
        }
        for miss in &written.misses {
            self.exclusions.add(part.label(group, miss.index), miss.obstacle);
        }
        self.must_repeat |= written.is_spoiled || !written.misses.is_empty();
        Ok(())
    }

    fn report_single_rows(&mut self, group: &GuardedGroup, written: &WriteOutcome) {
        let phase = group.phase();
        self.report.add_unchanged(&group.changes()[0].table, phase, written.already_restored_rows);
        for miss in &written.misses {
            let mut change = group.changes()[miss.index].clone();
            // Some copies of a keyless row may have been deleted.
            if let Obstacle::Changed { found } = miss.obstacle {
                change.copies -= found;
            }
            self.report.skip(&change, phase, &miss.reason(group));
        }
    }

    /// Rolls back, and returns an error that names a row that the statement did not match.
    async fn first_difference(&mut self, group: &GuardedGroup) -> Error {
        // If the connection is lost, the server rolls back.
        let _ = self.groups.session.execute("ROLLBACK").await;
        let unknown = FailedChange { index: 0, obstacle: Obstacle::Changed { found: 0 } };
        match changed_rows(self.groups.session, group, ReadMode::Retrying).await {
            Ok(misses) => misses.first().unwrap_or(&unknown).error(group, &self.report.masks),
            Err(error) => error,
        }
    }
}
