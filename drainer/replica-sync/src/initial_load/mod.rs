//! The initial load ("first copy"): copies all tables from one snapshot, at whose timestamp
//! replication then starts. See docs/design/first-copy.md.
//!
//! Nothing reads these tables yet, so they are loaded under their final names. `survey` finds what
//! is missing downstream, `filling` writes the rows, and `hold` protects the snapshot from TiKV's
//! GC. When the load starts over, `leftovers` classifies what remains from the earlier snapshot,
//! and `keeping` rolls its completed tables forward to the new one.

mod filling;
mod hold;
mod keeping;
mod leftovers;
mod survey;

use std::time::Duration;

use binlog_catalog::ddl::creation_order;
use binlog_snapshot::Fill;
use binlog_sql_client::{Destination, Session};
use binlog_types::{Backoff, CommitTs};
use binlog_upstream::{Failure, Schema, expect_no_ddl};
use tokio::time::sleep;

use self::survey::CopyPlan;
use super::access::{Access, POLL_INTERVAL};
use super::journal::first::{Content, FirstCopy};
use super::journal::{Journal, Selection};
use super::{definitions, privileges};
use crate::context::Context;

/// How many snapshots one run may use.
const MAX_SNAPSHOTS: u32 = 3;
/// Creating this many objects counts as progress, and renews the hold on GC.
const OBJECTS_PER_RENEWAL: usize = 500;

/// Checks that `-source` is the right cluster, and that both accounts have the privileges for a
/// copy. Returns the current schema. Writes nothing.
pub(super) async fn check_access(access: &Access) -> Result<Schema, Failure> {
    access.reader().await?.close().await;
    let schema = access.schema(access.now().await?).await?;
    privileges::check(access, &Vec::from_iter(schema.objects.values())).await?;
    Ok(schema)
}

/// Refuses a copy that cannot succeed, before the drainer registers. Writes nothing.
pub(super) async fn prepare(access: &Access, journal: &Journal) -> Result<(), Failure> {
    let schema = check_access(access).await?;
    if journal.first_copy().is_none() {
        CopyPlan::read(access, &schema, &[]).await?;
    }
    Ok(())
}

/// Runs or resumes the initial load, and lets the replication begin at its snapshot.
pub(super) async fn run(access: &Access, journal: &Journal) -> Result<(), Failure> {
    let context = &access.context;
    while context.replication.members().is_empty() {
        context.replication.set_startup_wait("no pump is registered".to_owned());
        sleep(POLL_INTERVAL).await;
    }
    let snapshot = copy_patiently(access, journal).await?;
    // The time of the copy was no time without transactions.
    context.replication.note_applied();
    context.first_copy.snapshot.send_replace(Some(snapshot));
    while context.replication.checkpoint() < snapshot {
        sleep(POLL_INTERVAL).await;
    }
    end(context, journal, &access.destination, snapshot).await
}

/// For a run that makes no initial load: checks that none is unfinished, and cleans up after one.
pub(super) async fn finish_earlier_run(
    context: &Context,
    journal: &Journal,
    destination: &Destination,
    checkpoint: Option<CommitTs>,
) -> Result<(), Failure> {
    match journal.first_copy() {
        Some(copy) if checkpoint.is_some() => {
            context.first_copy.snapshot.send_replace(Some(copy.snapshot));
            end(context, journal, destination, copy.snapshot).await
        }
        Some(_) => Err(Failure::Permanent(
            "the initial load into this downstream is not complete. Continue it with -source and \
             -copy, or add -copy-anew to start it over"
                .to_owned(),
        )),
        None => {
            warn_if_never_copied(context);
            Ok(())
        }
    }
}

fn warn_if_never_copied(context: &Context) {
    let has_sound_table = context.tables.lock().all().any(|table| table.sound_as_of().is_some());
    if context.settings.copies_first() && !has_sound_table {
        tracing::warn!(
            "-copy copies nothing, because the downstream has a checkpoint, but this drainer has \
             no record of an initial load. Older rows may be missing: run `binlogctl compare`. If \
             the checkpoint is another drainer's, set syncer.to.checkpoint.schema"
        );
    }
}

/// Removes the hold, the progress and the journal entry. The checkpoint must be saved.
async fn end(
    context: &Context,
    journal: &Journal,
    destination: &Destination,
    snapshot: CommitTs,
) -> Result<(), Failure> {
    hold::release(context).await;
    let mut session = Session::open_with_retry(destination).await?;
    Fill::forget(&mut session, &context.settings.sink.checkpoint_schema, snapshot).await?;
    session.close().await;
    journal.save_first_copy(None).await?;
    context.first_copy.snapshot.send_replace(None);
    Ok(())
}

/// Returns the snapshot of the complete copy. Keeps trying while a server is down or full.
async fn copy_patiently(access: &Access, journal: &Journal) -> Result<CommitTs, Failure> {
    let saved_snapshot = || journal.first_copy().map(|copy| copy.snapshot);
    let mut given_up = saved_snapshot().filter(|_| access.settings.copy_anew);
    let mut snapshots = 1;
    let mut backoff = Backoff::new(POLL_INTERVAL, Duration::from_secs(10));
    loop {
        match attempt(access, journal, given_up).await {
            Ok(snapshot) => return Ok(snapshot),
            Err(Failure::Transient(why) | Failure::Full(why)) => {
                tracing::warn!(why, "the initial load is waiting");
                access.context.replication.set_startup_wait(format!("the initial load: {why}"));
                sleep(backoff.next_pause()).await;
            }
            Err(Failure::Outdated(why)) if snapshots < MAX_SNAPSHOTS => {
                tracing::warn!(why, "the initial load begins again");
                snapshots += 1;
                given_up = saved_snapshot();
            }
            Err(why) => {
                return Err(Failure::Permanent(format!(
                    "the initial load has stopped, and the same command resumes it: {why}. If you \
                     correct the upstream, add -copy-anew once, so that the copy sees the change"
                )));
            }
        }
    }
}

async fn attempt(
    access: &Access,
    journal: &Journal,
    given_up: Option<CommitTs>,
) -> Result<CommitTs, Failure> {
    let mut copy = journal.first_copy().unwrap_or_default();
    let has_same_selection =
        journal.selection() == Some(Selection::from_settings(&access.context.settings));
    let schema = if copy.has_tables && has_same_selection && Some(copy.snapshot) != given_up {
        hold::expect_snapshot(access, copy.snapshot).await?;
        let schema = access.schema(copy.snapshot).await?;
        survey::expect_unchanged(access, &schema, &copy).await?;
        tracing::info!(snapshot = %copy.snapshot, "continuing the initial load");
        schema
    } else {
        begin(access, journal, &mut copy).await?
    };
    filling::run(access, &schema, &copy).await?;
    Ok(copy.snapshot)
}

/// Takes a new snapshot. Afterwards each of its tables exists, and is empty or finished.
async fn begin(
    access: &Access,
    journal: &Journal,
    copy: &mut FirstCopy,
) -> Result<Schema, Failure> {
    journal.discard_copies().await?;
    if journal.first_copy().is_some() {
        leftovers::take_stock(access, journal, copy).await?;
        leftovers::remove(access, journal, copy, |content| *content == Content::Obsolete).await?;
    }
    let snapshot = access.now().await?;
    hold::renew(access, snapshot).await?;
    let schema = access.schema(snapshot).await?;
    let mut reader = access.reader_at(snapshot).await?;
    expect_no_ddl(&mut reader, &Vec::from_iter(schema.objects.values())).await?;
    keeping::advance_all(access, journal, &schema, copy).await?;
    // Sequences go only now, because the default of a finished table may name one.
    leftovers::remove(access, journal, copy, |content| !matches!(content, Content::Finished(_)))
        .await?;

    let CopyPlan { missing, claims } = CopyPlan::read(access, &schema, &copy.claims).await?;
    copy.snapshot = snapshot;
    copy.claims.extend(claims);
    journal.save_first_copy(Some(copy.clone())).await?;
    journal.save_selection(Selection::from_settings(&access.context.settings)).await?;
    tracing::info!(%snapshot, tables = missing.len(), "the initial load creates the tables");
    access.context.replication.set_startup_wait("the initial load: creating the tables".to_owned());
    let missing = creation_order(&missing);
    let mut groups = Vec::from_iter(missing.chunks(OBJECTS_PER_RENEWAL));
    if groups.is_empty() {
        // The databases are needed all the same.
        groups.push(&[]);
    }
    for objects in groups {
        definitions::create_all(access, &mut reader, &schema, objects).await?;
        hold::renew(access, snapshot).await?;
    }
    reader.close().await;
    copy.has_tables = true;
    journal.save_first_copy(Some(copy.clone())).await?;
    Ok(schema)
}
