//! Commits an undo, in one transaction or in parts. Each transaction also saves the progress, so it
//! is never lost or repeated.

use std::num::NonZeroU32;
use std::time::Duration;

use binlog_cli::Progress;
use binlog_types::Backoff;
use tokio::time::{Instant, sleep, sleep_until};

use super::parts::{Part, Purpose, SharedPlan, parts};
use super::progress::UndoProgress;
use super::report::UndoReport;
use super::row_ids::RowIds;
use super::row_writer::{OnConflict, RowWriter};
use super::undo_table::UndoTable;
use crate::context::Context;
use crate::error::Error;
use crate::error::undo::UndoError;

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
}

impl PartWriter {
    /// Commits the remaining changes. Stops early if the task is stopped. On return, `self.undo`
    /// reflects what is committed, even after an error.
    pub(super) async fn write_all(
        &mut self,
        rows_per_part: Option<usize>,
        context: &Context,
    ) -> Result<(), Error> {
        let written = async {
            let row_ids = RowIds::read(&self.plan, &mut self.table.session, self.undo.done).await;
            match rows_per_part {
                Some(rows) => {
                    self.commit_parts(rows as u64, context.undo.rows_per_second, &row_ids).await
                }
                None => self.commit(None, &row_ids).await,
            }
        };
        tokio::select! {
            biased;
            () = context.stopped() => self.table.settle_after_signal(&mut self.undo).await,
            written = Box::pin(written) => written,
        }
    }

    async fn commit_parts(
        &mut self,
        rows: u64,
        rows_per_second: Option<NonZeroU32>,
        row_ids: &RowIds,
    ) -> Result<(), Error> {
        let UndoProgress { done, total, .. } = self.undo;
        let mut parts =
            parts(&self.plan, self.table.session.kind(), Purpose::Commit { done, rows });
        let mut progress = Progress::start(done, total);
        let mut next_start = None;
        while let Some(part) = parts.next().await {
            if let Some(start) = next_start {
                sleep_until(start).await;
            }
            next_start = rows_per_second
                .map(|rate| Instant::now() + Duration::from_secs(part.rows) / rate.get());
            self.commit(Some(&part), row_ids).await?;
            show(&mut progress, self.undo.done, total, "undone");
        }
        parts.finish().await
    }

    /// Commits a part, or else the whole plan. Tries again after errors such as a deadlock. This is
    /// safe, because the same transaction saves the progress.
    async fn commit(&mut self, part: Option<&Part>, row_ids: &RowIds) -> Result<(), Error> {
        let before = self.undo.done;
        let done = part.map_or(self.undo.total, |part| before + part.rows);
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
                // Only the answer to COMMIT was lost.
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
        let mut writer =
            RowWriter { session: &mut self.table.session, row_ids, report: &mut self.report };
        if let Some(part) = part {
            writer.write(part, self.on_conflict).await?;
        } else {
            let mut parts = parts(&self.plan, writer.session.kind(), Purpose::OneTransaction);
            let mut progress = Progress::start(0, done);
            let mut written = 0;
            while let Some(part) = parts.next().await {
                writer.write(&part, self.on_conflict).await?;
                written += part.rows;
                show(&mut progress, written.min(done), done, "written");
            }
            parts.finish().await?;
        }
        after.skipped += self.report.conflict_count - conflicts_before;
        self.table.commit_part(&mut self.undo, &after).await
    }
}

pub(super) fn show(progress: &mut Progress, done: u64, total: u64, verb: &str) {
    let text = || format!("{done} of {total} changes are {verb}");
    if let Some(left) = progress.update(done, text) {
        tracing::info!("{}{left}", text());
    }
}

fn may_succeed_later(error: &Error) -> bool {
    matches!(error, Error::Undo(UndoError::StatementFailed { source } | UndoError::Table { source }) if source.is_retryable())
}
