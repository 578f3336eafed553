//! Copies all tables at one snapshot, before the replication begins there.
//!
//! Nobody reads these tables yet, so they are filled under their final names. The replication
//! applies the DDLs after the snapshot.

use std::sync::atomic::Ordering;
use std::time::Duration;

use binlog_catalog::{TableKind, TableRef};
use binlog_types::{Backoff, CommitTs};
use tokio::time::{Instant, sleep};

use super::access::{Access, POLL_INTERVAL};
use super::journal::{Journal, Selection, Work};
use super::progress::Progress;
use super::{definitions, privileges};
use crate::selection::table_name::Name;
use crate::source::expect_no_ddl;
use crate::source::failure::Failure;
use crate::source::schema::{Schema, stores_rows};

/// How often the first copy may start from scratch.
const MAX_SNAPSHOTS: u32 = 3;

/// Checks that `-source` is the right cluster, and that both accounts have the privileges for a
/// copy. Returns the current schema. Writes nothing.
pub(super) async fn check_access(access: &Access) -> Result<Schema, Failure> {
    access.reader().await?.close().await;
    let schema = access.schema(access.now().await?).await?;
    privileges::check(access, &Vec::from_iter(schema.objects.values())).await?;
    Ok(schema)
}

/// Fails if a table of `schema` already has rows in the destination. Writes nothing.
pub(super) async fn check_empty(access: &Access, schema: &Schema) -> Result<(), Failure> {
    survey(access, schema).await.map(drop)
}

/// Runs or resumes the first copy, and returns its snapshot. Keeps retrying while a server is down
/// or full.
pub(super) async fn run(access: &Access, journal: &mut Journal) -> Result<CommitTs, Failure> {
    let context = &access.context;
    while context.members.lock().is_empty() {
        context.set_startup_wait("no pump is registered");
        sleep(POLL_INTERVAL).await;
    }
    let mut snapshots = 1;
    let mut backoff = Backoff::new(POLL_INTERVAL, Duration::from_secs(10));
    loop {
        match Box::pin(attempt(access, journal)).await {
            Ok(snapshot) => return Ok(snapshot),
            Err(Failure::Transient(why) | Failure::Full(why)) => {
                tracing::warn!(why, "the first copy waits");
                context.set_startup_wait(format!("the first copy: {why}"));
                sleep(backoff.next_pause()).await;
            }
            Err(Failure::Outdated(why)) if snapshots < MAX_SNAPSHOTS => {
                tracing::warn!(why, "the first copy begins again");
                snapshots += 1;
                journal.discard(context).await?;
            }
            Err(why) => {
                return Err(Failure::Permanent(format!(
                    "the first copy has stopped, and the same command continues it: {why}"
                )));
            }
        }
    }
}

async fn attempt(access: &Access, journal: &mut Journal) -> Result<CommitTs, Failure> {
    let context = &access.context;
    let started_at = Instant::now();
    let selection = Some(Selection::of(&context.settings));
    let schema = match journal.work {
        Some(Work::First { snapshot, has_tables: true, .. }) if journal.selection == selection => {
            if access.hold_gc(snapshot).await? > snapshot {
                return Err(Failure::snapshot_collected());
            }
            tracing::info!(%snapshot, "continuing the first copy");
            access.schema(snapshot).await?
        }
        _ => {
            journal.discard(context).await?;
            journal.selection = selection;
            begin(access, journal).await?
        }
    };
    context.set_start_position(schema.at);
    let mut reader = access.reader_at(schema.at).await?;
    let mut tables = Vec::new();
    for table in schema.tables() {
        let size = reader.table_size(&table.schema, &table.table.name).await?;
        tables.push((size.rows, context.settings.routes.pair(table)?));
    }
    reader.close().await;
    // A fill takes its tables from the end of the list. Let it start with the largest, which take
    // longest.
    tables.sort_by_key(|(rows, _)| *rows);
    let (sizes, tables): (Vec<u64>, Vec<_>) = tables.into_iter().unzip();
    let fill = access.fill(schema.at);
    let progress = Progress {
        title: "the first copy".to_owned(),
        rows: &fill.rows,
        expected_rows: sizes.iter().sum(),
    };
    let show = |text| {
        context.set_startup_wait(text);
        Ok(())
    };
    let doubts = progress.watch(Box::pin(fill.run(&tables)), show).await?;
    for table in &tables {
        let mut states = context.tables.lock();
        let state = states.entry(&Name::of(&table.source));
        state.copied_as_of = Some(schema.at);
        state.is_lossy = doubts.iter().any(|doubt| Name::of(&table.target).is_affected_by(doubt));
    }
    context.tables.save()?;
    for doubt in doubts {
        access.doubts.add(doubt);
    }
    let rows = fill.rows.load(Ordering::Relaxed);
    let seconds = started_at.elapsed().as_secs();
    tracing::info!(
        tables = tables.len(),
        rows,
        seconds,
        snapshot = %schema.at,
        "the first copy is complete"
    );
    Ok(schema.at)
}

/// Takes a snapshot, and creates its tables.
async fn begin(access: &Access, journal: &mut Journal) -> Result<Schema, Failure> {
    let snapshot = access.hold_gc(access.now().await?).await?;
    let schema = access.schema(snapshot).await?;
    let mut reader = access.reader_at(snapshot).await?;
    expect_no_ddl(&mut reader, &Vec::from_iter(schema.objects.values())).await?;
    let Survey { missing, undo } = survey(access, &schema).await?;
    let work = |has_tables| Some(Work::First { snapshot, undo: undo.clone(), has_tables });
    journal.save(&access.context, work(false)).await?;
    tracing::info!(%snapshot, tables = missing.len(), "the first copy creates the tables");
    access.context.set_startup_wait("the first copy: it creates the tables");
    Box::pin(definitions::create_all(access, &mut reader, &schema, &missing)).await?;
    reader.close().await;
    journal.save(&access.context, work(true)).await?;
    Ok(schema)
}

/// What a first copy finds in the destination.
struct Survey<'a> {
    /// The objects that the copy must create.
    missing: Vec<&'a TableRef>,
    /// The statements that roll the copy back.
    undo: Vec<String>,
}

/// Looks for the objects of `schema` in the destination. Fails if a table already has rows.
async fn survey<'a>(access: &Access, schema: &'a Schema) -> Result<Survey<'a>, Failure> {
    let mut session = access.session().await?;
    let mut missing = Vec::new();
    let mut undo = Vec::new();
    let mut filled = Vec::new();
    for object in schema.objects.values() {
        let name = Name::of(&access.context.settings.routes.pair(object)?.target);
        let quoted = session.quoted_table_name(&name.database, &name.table);
        if !session.has_table(&name.database, &name.table).await? {
            let kind = match object.table.kind {
                TableKind::View => "VIEW",
                TableKind::Sequence if session.has_sequences() => "SEQUENCE",
                TableKind::Table | TableKind::Sequence => "TABLE",
            };
            undo.push(format!("DROP {kind} IF EXISTS {quoted}"));
            missing.push(object);
        } else if stores_rows(&object) {
            let clear = if session.is_sqlite() { "DELETE FROM" } else { "TRUNCATE TABLE" };
            undo.push(format!("{clear} {quoted}"));
            if session.has_rows(&name.database, &name.table).await? {
                filled.push(name.to_string());
            }
        }
    }
    session.close().await;
    if !filled.is_empty() {
        let names = filled.join(", ");
        return Err(Failure::Permanent(format!(
            "these tables already have rows in the destination: {names}. Empty them or filter them \
             out, or start without -copy"
        )));
    }
    Ok(Survey { missing, undo })
}
