//! Flags tables as suspect for the physical imports that the pumps have recorded in the registry.
//!
//! Imports are reported out of band, a few seconds behind the stream. The drainer waits for them in
//! three cases: a flag must precede the rename of its table, a reader of binlog files looks only 30
//! seconds ahead for flags, and a restarted drainer looks only a few seconds back.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::{Event, Remarks};
use binlog_cluster::{Import, ImportTask};
use binlog_pump_client::EventBatch;
use binlog_sink::Doubts;
use binlog_types::{CommitTs, Doubt, Range};
use tokio::time::{sleep, timeout};

use crate::Error;
use crate::context::Context;
use crate::settings::destination::Output;
use crate::table_moves::{TableMove, moves_of};

/// The time allowed for a pump to record an import, and for the registry to respond.
const REGISTRY_DELAY_MILLIS: u64 = 10_000;
/// How far the stream may advance past an import whose tables are unknown, and how far files may
/// advance past the registry's last response. A restarted drainer must look back at least this far.
const MAX_UNCHECKED_MILLIS: u64 = REGISTRY_DELAY_MILLIS;
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// How long a rename waits for an unresponsive registry.
const RENAME_PATIENCE: Duration = Duration::from_secs(2);

/// Starts to watch the imports after the position `after`, and reads them once.
pub(crate) async fn watch(context: &Context, mut after: CommitTs) {
    if context.reader_state.has_run_before() || writes_binlog_files(context) {
        // The last run may have passed a short import and exited before learning of it.
        let interval_millis = context.settings.detect_interval.as_millis() as u64;
        after = after.ts().minus_millis(interval_millis + REGISTRY_DELAY_MILLIS).into();
    }
    context.imports.lock().after = after;
    context.imports.lock().is_watched = true;
    refresh(context).await;
}

/// Reads the imports periodically, once [`watch`] has been called.
pub(crate) async fn keep_refreshing(context: Arc<Context>) {
    loop {
        sleep(context.settings.detect_interval).await;
        if context.imports.lock().is_watched {
            refresh(&context).await;
        }
    }
}

/// Returns whether the registry responded. Errors are not logged here, because pump discovery also
/// reads the registry and reports them.
async fn refresh(context: &Context) -> bool {
    let Ok(mut imports) = context.cluster.registry.imports().await else { return false };
    let mut known = context.imports.lock();
    imports.retain(|_, import| import.last_seen() > known.after);
    known.imports = imports;
    true
}

fn writes_binlog_files(context: &Context) -> bool {
    matches!(context.settings.destination, Output::Files(_)) && context.settings.binlog.is_none()
}

/// Merges the known imports into the stream.
#[derive(Debug, Default)]
pub(super) struct ImportCursor {
    /// The checkpoint from which this run has resumed.
    resumed_at: CommitTs,
    /// The position at which the file output last waited for the registry.
    checked_through: CommitTs,
    /// The end of each closed import whose suspect flags have all been raised.
    finished: BTreeMap<ImportTask, CommitTs>,
    /// The suspect flags raised so far, each with the last known end of its import.
    raised: BTreeMap<(String, CommitTs), CommitTs>,
    /// The position up to which this or an earlier run has submitted events.
    submitted_through: CommitTs,
}

impl ImportCursor {
    pub(super) fn resuming_at(checkpoint: CommitTs) -> Self {
        ImportCursor {
            resumed_at: checkpoint,
            submitted_through: checkpoint,
            ..ImportCursor::default()
        }
    }

    /// Waits until all imports that must precede the events of `batches` are known. Returns false
    /// if the drainer stops first.
    pub(super) async fn wait(&mut self, context: &Context, batches: &[EventBatch]) -> bool {
        let reached = end_of(batches);
        let overdue: CommitTs = reached.ts().minus_millis(MAX_UNCHECKED_MILLIS).into();
        let is_files = matches!(context.settings.destination, Output::Files(_));
        let needs_answer = writes_binlog_files(context) && overdue > self.checked_through;
        let renames = table_moves(batches).next().is_some();
        let is_awaited = |(task, import): (&ImportTask, &Import)| {
            // The stream itself flags the tables of a restore, so a rename need not wait for these.
            import.is_pending(context.approximate_now())
                && (is_overdue(import, overdue, is_files)
                    || (renames && !task.is_restore() && import.first_seen() <= reached))
        };
        if needs_answer {
            while !refresh(context).await {
                if context.stop.run_until_cancelled(sleep(RETRY_INTERVAL)).await.is_none() {
                    return false;
                }
            }
            self.checked_through = reached;
        } else if renames {
            let _ = timeout(RENAME_PATIENCE, refresh(context)).await;
        }
        while context.imports.lock().imports.iter().any(is_awaited) {
            if context.stop.run_until_cancelled(sleep(RETRY_INTERVAL)).await.is_none() {
                return false;
            }
            refresh(context).await;
        }
        true
    }

    /// Flags the selected tables of the imports up to the end of `batches`. Returns the flags that
    /// are new to this run, even if an earlier run has raised them: the MySQL binlog must halt.
    pub(super) fn advance(
        &mut self,
        context: &Context,
        batches: &[EventBatch],
        doubts: &Doubts,
    ) -> Result<Vec<Doubt>, Error> {
        let settings = &context.settings;
        let known = context.imports.lock();
        let range = Range { after: known.after, through: end_of(batches) };
        let mut new = Vec::new();
        self.finished.retain(|task, _| known.imports.contains_key(task));
        for (task, import) in &known.imports {
            let end = import.last_seen();
            if self.finished.get(task) == Some(&end) || import.is_pending(context.approximate_now())
            {
                continue;
            }
            let mut remarks = Remarks::default();
            remarks.doubts = import.doubts_in(range, &settings.event_filter.table_filter);
            let has_moved =
                |doubt| context.reader_state.may_have_moved(doubt, self.submitted_through);
            let has_missed_move = !task.is_restore() && remarks.doubts.iter().any(has_moved);
            for doubt in settings.routes.apply_to_remarks(remarks)?.doubts {
                let known_end = self.raised.insert((doubt.name(), doubt.since), end);
                if known_end != Some(end) && writes_binlog_files(context) {
                    doubts.add_period(doubt.clone(), end);
                }
                // Raise each flag only once, so that it does not reappear after an operator has
                // cleared it.
                if known_end.is_none() {
                    // The same goes for a flag of an earlier run, unless the import has continued
                    // beyond that run's checkpoint.
                    let is_due = end > self.resumed_at || !doubts.has_raised_import(&doubt);
                    let flag =
                        if is_due && has_missed_move { widened(&doubt) } else { doubt.clone() };
                    if is_due {
                        doubts.add(flag.clone());
                        doubts.note_raised_import(&doubt);
                    }
                    new.push(flag);
                }
            }
            if !import.is_open() && end <= range.through {
                self.finished.insert(task.clone(), end);
            }
        }
        drop(known);
        context.reader_state.add_table_moves(table_moves(batches).collect())?;
        self.submitted_through = self.submitted_through.max(range.through);
        Ok(new)
    }
}

/// Whether the stream must wait for the flags of `import` before advancing further. Downstreams
/// other than files continue while the import runs, because a restarted drainer finds an import by
/// its end.
fn is_overdue(import: &Import, overdue: CommitTs, is_files: bool) -> bool {
    (if is_files { import.first_seen() } else { import.last_seen() }) <= overdue
}

/// Widens a flag to all tables, because the imported table may have been renamed before the drainer
/// learned of the import.
fn widened(doubt: &Doubt) -> Doubt {
    let reason = format!(
        "an import has loaded rows that no binlog has into {}, which may have been renamed since",
        doubt.name()
    );
    Doubt::about_all(doubt.since, doubt.cause, reason)
}

fn end_of(batches: &[EventBatch]) -> CommitTs {
    let last_events = batches.iter().filter_map(|batch| batch.events.last().map(Event::commit_ts));
    last_events.chain(batches.last().map(|batch| batch.complete_through)).max().unwrap_or_default()
}

fn table_moves(batches: &[EventBatch]) -> impl Iterator<Item = TableMove> {
    batches.iter().flat_map(|batch| &batch.events).flat_map(moves_of)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_destination_passes_the_end_of_an_import_without_its_flags() {
        let import: Import = serde_json::from_str(r#"{"first_seen":10,"last_seen":20}"#).unwrap();
        let waits =
            |is_files| [9, 10, 19, 20].map(|at| is_overdue(&import, CommitTs::new(at), is_files));
        assert_eq!(waits(true), [false, true, true, true]);
        assert_eq!(waits(false), [false, false, false, true]);
    }
}
