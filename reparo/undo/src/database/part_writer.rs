//! Commits an undo, in one transaction or in parts. Each transaction also saves the progress, so
//! every part is applied exactly once.

use std::collections::HashSet;
use std::num::NonZeroU32;
use std::time::Duration;

use binlog_cli::Progress;
use binlog_error::Error;
use binlog_error::undo::UndoError;
use binlog_runner::Context;
use binlog_types::{Backoff, TableId};
use tokio::time::{Instant, sleep, sleep_until};

use super::group_writer::GroupWriter;
use super::obstacles::{Exclusions, OnConflict};
use super::part_stream::{Purpose, SharedPlan, parts};
use super::progress::{UndoProgress, show};
use super::row_ids::RowIds;
use super::side_table::SideTable;
use super::undo_table::UndoTable;
use super::unit_writer::UnitWriter;
use crate::planning::parts::{Content, Part, Piece, SplitOptions};
use crate::report::UndoReport;

/// The maximum number of attempts to commit a transaction. An attempt can fail because of a
/// deadlock, for example.
const MAX_ATTEMPTS: u32 = 10;
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_millis(500);

pub(super) struct PartWriter {
    pub(super) table: UndoTable,
    pub(super) undo: UndoProgress,
    pub(super) on_conflict: OnConflict,
    pub(super) report: UndoReport,
    pub(super) plan: SharedPlan,
    pub(super) cut: SplitOptions,
    pub(super) exclusions: Exclusions,
    /// See [`GroupWriter::sampled_tables`].
    pub(super) sampled_tables: HashSet<TableId>,
    pub(super) saves_lost_rows: bool,
}

impl PartWriter {
    /// Commits the remaining changes. Stops early if the task is stopped. On return, `self.undo`
    /// reflects what is committed, even after an error.
    pub(super) async fn write_all(
        &mut self,
        has_parts: bool,
        row_ids: &RowIds,
        context: &Context,
    ) -> Result<(), Error> {
        let written = async {
            if has_parts {
                let rows_per_second = self.plan.lock().rules.options.rows_per_second;
                self.commit_parts(rows_per_second, row_ids).await
            } else {
                self.commit(None, row_ids).await
            }
        };
        tokio::select! {
            biased;
            () = context.stopped() => self.table.settle_after_signal(&mut self.undo).await,
            written = written => written,
        }
    }

    async fn commit_parts(
        &mut self,
        rows_per_second: Option<NonZeroU32>,
        row_ids: &RowIds,
    ) -> Result<(), Error> {
        let UndoProgress { done, total, .. } = self.undo;
        let mut parts = parts(&self.plan, self.cut, Purpose::Write);
        let mut progress = Progress::start(done, total);
        let mut next_start = None;
        while let Some(part) = parts.next().await {
            if let Some(start) = next_start {
                sleep_until(start).await;
            }
            let steps = part.steps.end - part.steps.start;
            next_start = rows_per_second
                .map(|rate| Instant::now() + Duration::from_secs(steps) / rate.get());
            match part.content {
                Content::Piece(piece) => self.commit_piece(&part, piece, row_ids).await?,
                _ => self.commit(Some(&part), row_ids).await?,
            }
            show(&mut progress, self.undo.done, total, "undone");
        }
        parts.finish().await
    }

    async fn commit_piece(
        &mut self,
        part: &Part,
        piece: Piece,
        row_ids: &RowIds,
    ) -> Result<(), Error> {
        let mut side = SideTable { session: &mut self.table.session, undo_id: &self.undo.id };
        side.prepare(part, piece, &mut self.exclusions).await?;
        self.commit(Some(part), row_ids).await?;
        let is_written = !self.exclusions.has_unit(piece.unit);
        self.exclusions.begun_unit = (is_written && !piece.is_last).then_some(piece.unit);
        if is_written && piece.is_last {
            let mut side = SideTable { session: &mut self.table.session, undo_id: &self.undo.id };
            if let Err(error) = side.clean_up(piece.unit_start..part.steps.end).await {
                tracing::warn!(%error, "cannot delete the saved copies of rows that came back");
            }
        }
        Ok(())
    }

    /// Commits a part, or the whole plan if `part` is `None`. Retries after errors such as a
    /// deadlock, which is safe because the progress is saved in the same transaction.
    async fn commit(&mut self, part: Option<&Part>, row_ids: &RowIds) -> Result<(), Error> {
        let before = self.undo.done;
        let done = part.map_or(self.undo.total, |part| part.steps.end);
        let mut attempts = 0;
        let mut backoff = Backoff::new(FIRST_PAUSE, MAX_PAUSE);
        loop {
            let report_before = self.report.clone();
            let Err(error) = self.try_commit(part, done, row_ids).await else { return Ok(()) };
            if let Err(settle_error) = self.table.settle(&mut self.undo).await {
                tracing::warn!(error = %settle_error, "cannot find out how far the undo has come");
                return Err(error);
            }
            let is_taken_over = matches!(error, Error::Undo(UndoError::TakenOver));
            if self.undo.done == done && !is_taken_over {
                // The COMMIT succeeded, and only its response was lost.
                return Ok(());
            }
            if self.undo.done != before || is_taken_over {
                return Err(UndoError::TakenOver.into());
            }
            self.report = report_before;
            attempts += 1;
            if attempts >= MAX_ATTEMPTS || !may_succeed_later(&error) {
                return Err(error);
            }
            if matches!(error, Error::Undo(UndoError::ConflictsKeepComing)) {
                tracing::info!("repeating a transaction without the rows that it must leave");
                continue;
            }
            // If the connection was lost, the lock is lost, too.
            self.table.lock().await?;
            tracing::warn!(%error, "trying to commit a transaction of the undo again");
            sleep(backoff.next_pause()).await;
        }
    }

    async fn try_commit(
        &mut self,
        part: Option<&Part>,
        done: u64,
        row_ids: &RowIds,
    ) -> Result<(), Error> {
        let mut after = UndoProgress { done, ..self.undo.clone() };
        let conflicts_before = self.report.conflict_count;
        self.table.begin_part(&self.undo, &after).await?;
        let session = &mut self.table.session;
        let mut writer = UnitWriter {
            groups: GroupWriter { session, row_ids, sampled_tables: &mut self.sampled_tables },
            on_conflict: self.on_conflict,
            exclusions: &mut self.exclusions,
            report: &mut self.report,
            must_repeat: false,
        };
        if let Some(part) = part {
            writer.write(part).await?;
        } else {
            let mut parts = parts(&self.plan, self.cut, Purpose::Write);
            let mut progress = Progress::start(0, done);
            while let Some(part) = parts.next().await {
                writer.write(&part).await?;
                show(&mut progress, part.steps.end, done, "written");
            }
            parts.finish().await?;
        }
        if writer.must_repeat {
            return Err(UndoError::ConflictsKeepComing.into());
        }
        if let Some(part) = part.filter(|_| self.saves_lost_rows) {
            SideTable { session, undo_id: &self.undo.id }
                .save_lost_rows(part, &self.exclusions)
                .await?;
        }
        if let Some(part) = part
            && let Content::Piece(piece) = part.content
        {
            SideTable { session, undo_id: &self.undo.id }
                .save(part, piece, &self.exclusions)
                .await?;
        }
        after.skipped += self.report.conflict_count - conflicts_before;
        self.table.commit_part(&mut self.undo, &after).await
    }
}

fn may_succeed_later(error: &Error) -> bool {
    match error {
        Error::Undo(UndoError::StatementFailed { source } | UndoError::Table { source }) => {
            source.is_retryable()
        }
        Error::Undo(UndoError::ConflictsKeepComing) => true,
        _ => false,
    }
}
