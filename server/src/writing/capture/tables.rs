//! Persists a change of the table selection when the pump starts.
//!
//! A change takes effect at the startup timestamp, and capture uses the old selection until it gets
//! there. Switching at the watermark would be incorrect: after a crash, readers and the archive are
//! already past it, and a pump that takes over a table may have started later.

use binlog_catalog::{CapturedTables, TableList};
use binlog_cluster::{Registry, RunningNode};
use binlog_storage::Store;
use binlog_storage::internals::Feature;
use binlog_types::{CommitTs, SchemaVersion};

use crate::context::Context;
use crate::error::Error;
use crate::membership::selections::{OtherCaptures, uncovered};
use crate::settings::checked::Settings;

/// Persists the tables in `settings` as the selection after `now`, and returns the history of all
/// selections. Call this before capture starts.
pub(crate) async fn save(
    settings: &Settings,
    store: &Store,
    node: &RunningNode,
    registry: &Registry,
    now: CommitTs,
) -> Result<CapturedTables, Error> {
    let stored = binlog_archive::captured_tables_of(store)
        .map_err(Error::store("read the store's metadata"))?;
    if settings.capture.is_none() {
        return Ok(stored);
    }
    let tables = &settings.captured_tables;
    let watermark = store.watermark();
    let now = now.max(watermark);
    // The schema is durable before the first row is stored.
    let has_begun = store.schema_version() > SchemaVersion(0);
    let change_at = if has_begun { now } else { watermark };
    let mut captured = stored.clone();
    captured.switch_at(tables, change_at);
    if let Some(through) = settings.abandon_old_tables.filter(|through| *through > watermark) {
        if through > now {
            return Err(Error::Config(format!("abandon-old-tables is in the future: {through}")));
        }
        captured.narrow_after(watermark);
        tracing::warn!(after = %watermark, "because of abandon-old-tables, this pump is missing \
            the later changes of the tables that it no longer selects");
    }
    let others = OtherCaptures::read(registry, node.id()).await?;
    others.mark_if_shared(tables, store, node)?;
    if captured != stored {
        write(&captured, store).map_err(Error::store("store the captured tables"))?;
        tracing::info!(%tables, after = %change_at, "the pump captures these tables from now on");
        if has_begun {
            warn_of_dropped_tables(&stored.list_after(now).tables, tables, &others, now);
        }
    }
    Ok(captured)
}

fn write(captured: &CapturedTables, store: &Store) -> Result<(), binlog_storage::Error> {
    if captured.list_after(store.watermark()).through < CommitTs::MAX {
        store.set_feature(Feature::PendingChange, true)?;
    }
    store.set_captured_tables(&captured.to_bytes())
}

fn warn_of_dropped_tables(old: &TableList, new: &TableList, others: &OtherCaptures, at: CommitTs) {
    let mut selections = others.selections();
    selections.push(new.clone());
    if let Some(dropped) = uncovered(old, &selections) {
        tracing::error!(
            "no pump captures {dropped} any more, so their readers stop at TSO {at}. If this is a \
             mistake, run `binlogctl hold -for 2h` now, and start a new pump for them with \
             -capture-after {at}"
        );
    }
}

/// Allows earlier releases to open the store again. Call this once the watermark has reached the
/// last change of the selection.
pub(super) fn finish_change(store: &Store) -> Result<(), binlog_storage::Error> {
    if store.has_feature(Feature::PendingChange) {
        store.flush()?;
        store.set_feature(Feature::PendingChange, false)?;
        tracing::info!("the capture has reached the change of its tables");
    }
    Ok(())
}

/// Appends a remedy to a capture `problem` that may be caused by tables that are no longer
/// selected.
pub(super) fn with_way_out(context: &Context, problem: String) -> String {
    let old = context.captured_tables.list_after(context.store.watermark());
    let selected = std::slice::from_ref(&context.settings.captured_tables);
    let Some(dropped) = uncovered(&old.tables, selected) else { return problem };
    let through = old.through;
    format!(
        "{problem}. Up to TSO {through}, the pump still captures {dropped}. If it is stuck on \
         them, give up these changes: restart it with -abandon-old-tables {through}"
    )
}
