//! Commits an undo in parts. Each part is a transaction that also saves the progress, so a part is never lost or
//! repeated.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use binlog_sink::{BEGIN_SQL, GuardedChange, GuardedStatement, render_guarded_change};
use tokio::sync::mpsc::{self, Sender};
use tokio::time::{Instant, sleep};

use super::error::UndoError;
use super::part_plan::{PartPlan, Step};
use super::progress::UndoProgress;
use super::report::UndoReport;
use super::row_result::{VALUE_TAKEN, check_result, is_conflict, is_taken_value, run_statement};
use super::rows::split_copies;
use super::undo_table::UndoTable;
use super::unique_values::unique_value_changes;
use crate::context::Context;
use crate::error::Error;

/// A part ends at this size, even if it has fewer rows than `-batch` allows.
const MAX_PART_BYTES: usize = 16 << 20;
/// The maximum size of a multi-statement query.
const MAX_QUERY_BYTES: usize = 512 << 10;
/// The maximum number of attempts to commit a part. An attempt can fail because of a deadlock, for example.
const MAX_ATTEMPTS: u32 = 5;
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// A change of the plan with its SQL.
#[derive(Debug)]
struct PlannedChange {
    change: GuardedChange,
    /// A delete and an insert if the row is reinserted, otherwise at most one statement. A part runs the first
    /// statement of every change before it runs any second statement.
    statements: Vec<GuardedStatement>,
}

impl PlannedChange {
    fn new(step: Step, change: GuardedChange) -> Self {
        let statements = if step == Step::Exchange {
            let deletion = GuardedChange { wanted: None, ..change.clone() };
            let insertion = GuardedChange { expected: None, ..change.clone() };
            [&deletion, &insertion].into_iter().filter_map(render_guarded_change).collect()
        } else {
            render_guarded_change(&change).into_iter().collect()
        };
        PlannedChange { change, statements }
    }
}

/// Returns the statements of a part in execution order, each with the index of its change in `part`.
fn ordered_statements(part: &[PlannedChange]) -> impl Iterator<Item = (usize, &GuardedStatement)> {
    let of_round = |round| {
        part.iter()
            .enumerate()
            .filter_map(move |(index, planned)| Some((index, planned.statements.get(round)?)))
    };
    of_round(0).chain(of_round(1))
}

fn row_count(part: &[PlannedChange]) -> u64 {
    part.iter().map(|planned| planned.change.copies).sum()
}

/// Sends the changes of the plan after the first `done` rows, in parts.
fn send_parts(
    plan: &mut PartPlan,
    done: u64,
    rows_per_part: usize,
    sender: &Sender<Result<Vec<PlannedChange>, Error>>,
) -> Result<(), Error> {
    let send = |part: &mut Vec<PlannedChange>| {
        sender.blocking_send(Ok(std::mem::take(part))).map_err(|_| Error::ReceiverClosed)
    };
    let rows_per_part = rows_per_part as u64;
    let (mut part, mut part_step, mut part_rows, mut part_bytes) = (Vec::new(), Step::Delete, 0, 0);
    let mut add = |step: Step, change: GuardedChange| -> Result<(), Error> {
        // Rows that exchange unique values must change together.
        let is_full = part_step != Step::Exchange
            && (part_rows + change.copies > rows_per_part || part_bytes >= MAX_PART_BYTES);
        if !part.is_empty() && (is_full || step != part_step) {
            (part_rows, part_bytes) = (0, 0);
            send(&mut part)?;
        }
        part_step = step;
        part_rows += change.copies;
        let planned = PlannedChange::new(step, change);
        part_bytes += planned.statements.iter().map(|statement| statement.sql.len()).sum::<usize>();
        part.push(planned);
        Ok(())
    };
    plan.for_each(done, |step, change| split_copies(change, rows_per_part, |change| add(step, change)))?;
    if part.is_empty() { Ok(()) } else { send(&mut part) }
}

pub(super) struct PartWriter {
    pub(super) table: UndoTable,
    pub(super) undo: UndoProgress,
    /// Skip rows that somebody else has changed.
    pub(super) skip_conflicts: bool,
    pub(super) report: UndoReport,
}

impl PartWriter {
    /// Commits the remaining changes. Stops early if the task is stopped. On return, `self.undo` reflects what is
    /// committed, even after an error.
    pub(super) async fn write_all(
        &mut self,
        plan: PartPlan,
        rows_per_part: usize,
        context: &Context,
    ) -> Result<(), Error> {
        let (done, position) = (self.undo.done, self.undo.conflicts_through);
        let (sender, mut parts) = mpsc::channel(1);
        // The thread ends when the receiver is closed.
        tokio::task::spawn_blocking(move || {
            let mut plan = plan;
            if let Err(error) = send_parts(&mut plan, done, rows_per_part, &sender) {
                let _ = sender.blocking_send(Err(error));
            }
        });
        let started_at = Instant::now();
        let mut logged_at = started_at;
        while !self.undo.is_finished() {
            let commit_next = async {
                match parts.recv().await {
                    Some(part) => self.commit(part?).await,
                    None => Err(Error::ReaderPanicked { position }),
                }
            };
            let committed = tokio::select! {
                biased;
                () = context.stopped() => None,
                committed = commit_next => Some(committed),
            };
            match committed {
                Some(result) => result?,
                None => return self.table.settle_after_signal(&mut self.undo).await,
            }
            if logged_at.elapsed() >= LOG_INTERVAL {
                logged_at = Instant::now();
                let UndoProgress { done: now_done, total, .. } = self.undo;
                let left = binlog_cli::time_left(started_at.elapsed(), now_done - done, total - done);
                tracing::info!("{now_done} of {total} changes are undone{left}");
            }
        }
        Ok(())
    }

    /// Commits a part. Tries again after errors such as a deadlock. This is safe, because the same transaction saves
    /// the progress.
    async fn commit(&mut self, mut part: Vec<PlannedChange>) -> Result<(), Error> {
        let (before, mut skipped) = (self.undo.done, self.undo.skipped);
        let done = before + row_count(&part);
        let mut attempts = 0;
        loop {
            let after = UndoProgress { done, skipped, ..self.undo.clone() };
            let Err(mut error) = self.try_commit(&part, &after).await else { return Ok(()) };
            if let Err(settle_error) = self.table.settle(&mut self.undo).await {
                tracing::warn!(error = %settle_error, "cannot find out how far the undo has come");
                return Err(error);
            }
            if self.undo.done == done {
                // Only the answer to COMMIT was lost.
                return Ok(());
            }
            if self.undo.done != before || matches!(error, Error::Undo(UndoError::TakenOver)) {
                return Err(UndoError::TakenOver.into());
            }
            // If the connection was lost, the lock is lost, too.
            self.table.lock().await?;
            if is_conflict(&error) {
                match self.find_conflicts(&part).await {
                    Ok(mut conflicts) if !self.skip_conflicts => {
                        if let Some((_, conflict)) = conflicts.pop_first() {
                            return Err(conflict);
                        }
                    }
                    Ok(conflicts) if !conflicts.is_empty() => {
                        skipped += self.skip(&mut part, &conflicts);
                        continue;
                    }
                    Ok(_) => {}
                    Err(trial_error) => error = trial_error,
                }
            }
            attempts += 1;
            if attempts >= MAX_ATTEMPTS || !may_succeed_later(&error) {
                return Err(error);
            }
            tracing::warn!(%error, "trying to commit a part of the undo again");
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Commits a part, and saves `after` as the new progress in the same transaction.
    async fn try_commit(&mut self, part: &[PlannedChange], after: &UndoProgress) -> Result<(), Error> {
        self.table.begin_part(&self.undo, after).await?;
        let (mut query, mut expected) = (String::new(), 0);
        let mut statements = ordered_statements(part).map(|(_, statement)| statement).peekable();
        while let Some(GuardedStatement { sql, changed_rows }) = statements.next() {
            query.push_str(sql);
            expected += changed_rows;
            if statements.peek().is_some_and(|next| query.len() + next.sql.len() <= MAX_QUERY_BYTES) {
                continue;
            }
            // No statement can change more rows than expected. So if the total matches, every statement matched.
            let result = self.table.session.execute(&query).await;
            check_result(result, expected, &query, || format!("one of {expected} rows"))?;
            (query, expected) = (String::new(), 0);
        }
        self.table.commit_part(&mut self.undo, after).await
    }

    /// Tries the changes of a part one by one, and rolls back. Returns an error for each change that conflicts with
    /// somebody else's write, by its index in `part`.
    async fn find_conflicts(&mut self, part: &[PlannedChange]) -> Result<BTreeMap<usize, Error>, Error> {
        let session = &mut self.table.session;
        session
            .execute(BEGIN_SQL)
            .await
            .map_err(|source| UndoError::StatementFailed { source: source.into() })?;
        let mut conflicts = BTreeMap::new();
        let mut result = Ok(());
        for (index, statement) in ordered_statements(part) {
            let Some(planned) = part.get(index).filter(|_| !conflicts.contains_key(&index)) else {
                continue;
            };
            match run_statement(session, &planned.change, statement).await {
                Ok(()) => {}
                Err(error) if is_conflict(&error) => drop(conflicts.insert(index, error)),
                Err(error) => {
                    result = Err(error);
                    break;
                }
            }
        }
        // An error here does no harm: if the connection is lost, the server rolls back.
        let _ = session.execute("ROLLBACK").await;
        result.map(|()| conflicts)
    }

    /// Removes the changes with conflicts from the part, and reports them. Returns the number of their rows.
    fn skip(&mut self, part: &mut Vec<PlannedChange>, conflicts: &BTreeMap<usize, Error>) -> u64 {
        let blocked = conflicts.iter().filter(|(_, error)| is_taken_value(error)).map(|(index, _)| *index);
        let blocked = with_rows_that_wait(part, blocked.collect());
        let (mut index, rows_before) = (0, row_count(part));
        part.retain(|planned| {
            let reason = if blocked.contains(&index) {
                Some(VALUE_TAKEN)
            } else {
                conflicts.get(&index).map(|_| "somebody else has changed it")
            };
            index += 1;
            if let Some(reason) = reason {
                self.report.skip(&planned.change, reason);
            }
            reason.is_none()
        });
        rows_before - row_count(part)
    }
}

/// Whether a part may succeed if it is tried again.
fn may_succeed_later(error: &Error) -> bool {
    match error {
        Error::Undo(UndoError::StatementFailed { source } | UndoError::Table { source }) => {
            source.is_retryable()
        }
        // The conflict disappeared when the rows were tried one by one, so somebody is changing the row right now.
        error => is_conflict(error),
    }
}

/// Extends `blocked` with all rows that need a unique value of a blocked row, transitively. A blocked row is not
/// changed, so it never frees its values.
fn with_rows_that_wait(part: &[PlannedChange], mut blocked: HashSet<usize>) -> HashSet<usize> {
    let values: Vec<_> = part.iter().map(|planned| unique_value_changes(&planned.change)).collect();
    let mut waiting_rows: HashMap<u64, usize> = HashMap::new();
    for (index, values) in values.iter().enumerate() {
        waiting_rows.extend(values.iter().filter_map(|value| Some((value.gained?, index))));
    }
    let mut unvisited: Vec<usize> = blocked.iter().copied().collect();
    while let Some(index) = unvisited.pop() {
        for kept_value in values.get(index).into_iter().flatten().filter_map(|value| value.lost) {
            if let Some(waiting) = waiting_rows.remove(&kept_value)
                && blocked.insert(waiting)
            {
                unvisited.push(waiting);
            }
        }
    }
    blocked
}
