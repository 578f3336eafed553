//! Validates the rows without locking them, for a dry run or before a batched undo makes its first
//! change.

use std::collections::HashMap;

use binlog_catalog::{Index, Row};
use binlog_cli::Progress;
use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_row_changes::guarded_change::Phase;
use binlog_sink::row_counts;
use binlog_sql_client::Session;

use super::differences::{ReadMode, are_in, count, failed, packets, zones};
use super::group_writer::{changed_rows, rows_without_zone};
use super::obstacles::{Exclusions, FailedChange, Obstacle, OnConflict};
use super::part_stream::{Purpose, SharedPlan, parts};
use super::progress::{UndoProgress, show};
use super::row_ids::RowIds;
use super::side_table::SideTable;
use crate::planning::parts::{Content, Part, SplitOptions};
use crate::planning::rows::change_size;
use crate::planning::schedule::{Label, Step, StepKind};
use crate::report::UndoReport;
use crate::sql::guarded_group::{GuardedGroup, GuardedGroups, RowState};

#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) exclusions: Exclusions,
    /// At least one unit is too large for a single part.
    pub(super) has_large_units: bool,
}

pub(super) struct PartCheck<'a> {
    pub(super) session: &'a mut Session,
    pub(super) plan: &'a SharedPlan,
    pub(super) undo: &'a UndoProgress,
    pub(super) row_ids: &'a RowIds,
    pub(super) cut: SplitOptions,
    pub(super) on_conflict: OnConflict,
    /// Receives the rows that the undo would leave.
    pub(super) report: &'a mut UndoReport,
}

impl PartCheck<'_> {
    /// Checks the units that span several parts, whose first transaction cannot lock all their
    /// rows.
    pub(super) async fn large_units(&mut self) -> Result<Findings, Error> {
        self.find(|part| matches!(part.content, Content::Piece(_))).await
    }

    /// Checks all remaining steps.
    ///
    /// # Errors
    /// At the first row that cannot be changed, unless the undo may skip rows.
    pub(super) async fn all_rows(&mut self) -> Result<Findings, Error> {
        tracing::info!("checking {}", counted(self.undo.total - self.undo.done, "row"));
        let findings = self.find(|_| true).await?;
        if !findings.exclusions.is_empty() {
            let mut parts = parts(self.plan, self.cut, Purpose::Read);
            while let Some(part) = parts.next().await {
                findings
                    .exclusions
                    .report(self.session, &part, self.on_conflict, self.report)
                    .await?;
            }
            parts.finish().await?;
        }
        Ok(findings)
    }

    async fn find(&mut self, is_checked: fn(&Part) -> bool) -> Result<Findings, Error> {
        let mut findings = Findings::default();
        let mut keyless = KeylessDeletes::new(self.cut);
        let mut parts = parts(self.plan, self.cut, Purpose::Read);
        let mut progress = Progress::start(self.undo.done, self.undo.total);
        while let Some(part) = parts.next().await {
            let exclusions = &mut findings.exclusions;
            if let Content::Piece(piece) = part.content {
                findings.has_large_units = true;
                if part.steps.start == self.undo.done {
                    let mut side = SideTable { session: self.session, undo_id: &self.undo.id };
                    side.prepare(&part, piece, exclusions).await?;
                }
            }
            let groups = if is_checked(&part) { &part.groups[..] } else { &[] };
            let are_expected = are_as_expected(self.session, groups).await?;
            for (group, is_expected) in groups.iter().zip(are_expected) {
                let mut misses = Vec::new();
                if group.has_key() && !is_expected {
                    misses = changed_rows(self.session, group, ReadMode::Retrying).await?;
                    // A row that will be reinserted has not been deleted yet.
                    misses.retain(|miss| part.label(group, miss.index).share != StepKind::Return);
                } else if !group.has_key() && group.phase() == Phase::Delete {
                    for full in keyless.add(&part, group) {
                        self.check_copies(&full, &mut keyless, exclusions).await?;
                    }
                }
                misses.extend(rows_without_zone(&zones(self.session, group).await?));
                misses.extend(taken_values(self.session, &part, group).await?);
                for miss in misses {
                    self.exclude(group, miss, part.label(group, miss.index), exclusions)?;
                }
            }
            show(&mut progress, part.steps.end, self.undo.total, "checked");
        }
        parts.finish().await?;
        for rest in keyless.finish() {
            self.check_copies(&rest, &mut keyless, &mut findings.exclusions).await?;
        }
        Ok(findings)
    }

    async fn check_copies(
        &mut self,
        group: &GuardedGroup,
        keyless: &mut KeylessDeletes,
        exclusions: &mut Exclusions,
    ) -> Result<(), Error> {
        if self.row_ids.has_all(group) {
            for position in group.positions() {
                keyless.labels.remove(position);
            }
            return Ok(());
        }
        let changes = group.changes();
        let is_enough = |index: usize, found: u64| found >= changes[index].copies;
        let rows = group.rows(RowState::Expected);
        let counts = row_counts::count_keyless(self.session, &changes[0].table, &rows, is_enough);
        for (index, found) in counts.await.map_err(failed)?.into_iter().enumerate() {
            let label = keyless.labels.remove(&group.positions()[index]);
            if let Some(label) = label.filter(|_| !is_enough(index, found)) {
                let miss = FailedChange { index, obstacle: Obstacle::Changed { found } };
                self.exclude(group, miss, &label, exclusions)?;
            }
        }
        Ok(())
    }

    fn exclude(
        &self,
        group: &GuardedGroup,
        miss: FailedChange,
        label: &Label,
        exclusions: &mut Exclusions,
    ) -> Result<(), Error> {
        if self.on_conflict == OnConflict::Stop {
            return Err(miss.error(group, &self.report.masks));
        }
        exclusions.add(label, miss.obstacle);
        Ok(())
    }
}

async fn are_as_expected(
    session: &mut Session,
    groups: &[GuardedGroup],
) -> Result<Vec<bool>, Error> {
    let mut answers = Vec::new();
    for packet in packets(groups, |group| group.state_query(RowState::Expected).unwrap_or_default())
    {
        answers.extend(are_in(session, packet, RowState::Expected, ReadMode::Retrying).await?);
    }
    Ok(answers)
}

/// Accumulates keyless deletes across parts, because each lookup is a full table scan.
struct KeylessDeletes {
    groups: GuardedGroups,
    /// Keyed by [`GuardedGroup::positions`].
    labels: HashMap<usize, Label>,
    next_position: usize,
    /// The last delete. A later part may have more copies of its row.
    last: Option<Step>,
}

impl KeylessDeletes {
    fn new(cut: SplitOptions) -> Self {
        KeylessDeletes {
            groups: GuardedGroups::new(cut.server),
            labels: HashMap::new(),
            next_position: 0,
            last: None,
        }
    }

    /// Returns the groups that are full.
    fn add(&mut self, part: &Part, group: &GuardedGroup) -> Vec<GuardedGroup> {
        let mut full = Vec::new();
        for (index, change) in group.changes().iter().enumerate() {
            let label = *part.label(group, index);
            match &mut self.last {
                Some(last) if last.label.row == label.row => last.change.copies += change.copies,
                _ => {
                    full.extend(self.end_row());
                    self.last = Some(Step { label, change: change.clone() });
                }
            }
        }
        full
    }

    fn end_row(&mut self) -> Vec<GuardedGroup> {
        let Some(Step { label, change }) = self.last.take() else { return Vec::new() };
        self.labels.insert(self.next_position, label);
        self.next_position += 1;
        let bytes = change_size(&change);
        self.groups.add(change, bytes)
    }

    fn finish(&mut self) -> Vec<GuardedGroup> {
        let mut rest = self.end_row();
        rest.extend(self.groups.finish());
        rest
    }
}

/// Finds the rows that need a unique value that is held by a row outside the plan.
async fn taken_values(
    session: &mut Session,
    part: &Part,
    group: &GuardedGroup,
) -> Result<Vec<FailedChange>, Error> {
    let mut misses = Vec::new();
    let indexes = group.changes()[0].table.table.indexes.iter().enumerate();
    for (position, index) in indexes.filter(|_| group.phase() != Phase::Delete) {
        let mut needing = part.choose(group, |label| label.outside_values.contains(position));
        needing.retain(|change| group.holders_query(*change, index).is_some());
        if needing.is_empty() {
            continue;
        }
        let holders = count_holders(session, part, &group.subset(&needing), index).await?;
        let obstacle = Obstacle::Taken { index: Some(position) };
        let taken = needing.into_iter().zip(holders).filter(|(_, holders)| *holders > 0);
        misses.extend(taken.map(|(index, _)| FailedChange { index, obstacle }));
    }
    Ok(misses)
}

/// For each change, counts the other rows that hold its desired value in `index`.
async fn count_holders(
    session: &mut Session,
    part: &Part,
    group: &GuardedGroup,
    index: &Index,
) -> Result<Vec<u64>, Error> {
    let rows: Vec<&Row> = group.rows(RowState::Wanted);
    let is_known = |offset: usize| rows.iter().all(|row| matches!(row.get(offset), Some(Some(_))));
    let table = &group.changes()[0].table;
    let is_plain = |offset: usize| is_known(offset) && table.table.columns[offset].is_visible();
    if index.columns.iter().all(|column| column.prefix.is_none() && is_plain(column.offset)) {
        let offsets: Vec<usize> = index.columns.iter().map(|column| column.offset).collect();
        return row_counts::count_by_columns(session, table, &offsets, &rows).await.map_err(failed);
    }
    // A lookup by a prefix or an expression may scan the whole table. Only a large unit needs it,
    // because for other rows the server reports the duplicate before anything is committed.
    let mut counts = vec![0; rows.len()];
    if matches!(part.content, Content::Piece(_)) {
        for (change, holders) in counts.iter_mut().enumerate() {
            if let Some(query) = group.holders_query(change, index) {
                *holders = count(session, &query, ReadMode::Retrying).await?;
            }
        }
    }
    Ok(counts)
}
