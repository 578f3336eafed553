//! Loads the rows of the initial load, reports its progress, and records the result.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use binlog_catalog::names::QualifiedName;
use binlog_snapshot::{Fill, Pace, TablePair};
use binlog_status_page::FirstCopyProgress;
use binlog_types::Doubt;
use binlog_upstream::{Failure, Schema};
use tokio::time::Instant;

use super::{hold, survey};
use crate::access::Access;
use crate::journal::first::FirstCopy;
use crate::progress::Progress;

pub(super) async fn run(access: &Access, schema: &Schema, copy: &FirstCopy) -> Result<(), Failure> {
    let started_at = Instant::now();
    let mut tables = Vec::new();
    for table in schema.tables().into_iter().filter(|table| survey::gets_rows(access, table)) {
        tables.push(access.context.settings.routes.pair(table)?);
    }
    // No replication runs yet to which the fill could give way.
    let fill = Fill { pace: Pace::new(access.settings.copy_rate), ..access.fill(schema.at) };
    let kept = BTreeMap::from_iter(
        copy.claims.iter().filter_map(|claim| Some((&claim.table, claim.finished()?))),
    );
    let mut doubts = Vec::new();
    let mut open = Vec::new();
    for table in &tables {
        match kept.get(&QualifiedName::of(&table.source)).map(|finished| &finished.warning) {
            Some(Some(warning)) => doubts.push(fill.doubt_about_value(&table.target, warning)),
            Some(None) => {}
            None => open.push(table.clone()),
        }
    }
    let kept_rows = kept.values().map(|finished| finished.rows).sum();
    doubts.extend(fill_tables(access, &fill, open, kept_rows).await?);
    record(access, &fill, &tables, doubts)?;
    survey::check_existing_tables(access, &tables, copy).await?;
    tracing::info!(
        tables = tables.len(),
        rows = kept_rows + fill.rows.load(Ordering::Relaxed),
        seconds = started_at.elapsed().as_secs(),
        snapshot = %schema.at,
        "the initial load is complete"
    );
    Ok(())
}

async fn fill_tables(
    access: &Access,
    fill: &Fill,
    mut tables: Vec<TablePair>,
    kept_rows: u64,
) -> Result<Vec<Doubt>, Failure> {
    let expected_rows = sort_by_size(access, fill, &mut tables).await?;
    let mut session = access.session().await?;
    let earlier = Fill::written_rows(&mut session, &fill.own_schema, fill.id).await?;
    session.close().await;
    let earlier_rows = earlier.values().sum();
    fill.rows.store(earlier_rows, Ordering::Relaxed);
    let holding = hold::renew_with_progress(access, fill.snapshot, &fill.rows, earlier_rows);
    let progress =
        Progress { title: "the initial load".to_owned(), rows: &fill.rows, expected_rows };
    let show = |text| {
        access.context.replication.set_startup_wait(text);
        *access.context.first_copy.progress.lock() = FirstCopyProgress {
            snapshot: Some(fill.snapshot),
            rows: kept_rows + fill.rows.load(Ordering::Relaxed),
            expected_rows: kept_rows + expected_rows,
        };
        Ok(())
    };
    tokio::select! {
        doubts = progress.watch(fill.run(&tables), show) => doubts,
        failure = holding => Err(failure),
    }
}

/// Puts the largest tables last: a fill begins there, and they take longest. Returns TiDB's
/// estimate of all rows.
async fn sort_by_size(
    access: &Access,
    fill: &Fill,
    tables: &mut [TablePair],
) -> Result<u64, Failure> {
    let mut reader = access.reader_at(fill.snapshot).await?;
    let mut rows = BTreeMap::new();
    for TablePair { source, .. } in &*tables {
        let size = reader.table_size(&source.schema, &source.table.name).await?;
        rows.insert(source.table.id, size.rows);
    }
    reader.close().await;
    tables.sort_by_key(|table| rows.get(&table.source.table.id));
    Ok(rows.values().sum())
}

fn record(
    access: &Access,
    fill: &Fill,
    tables: &[TablePair],
    doubts: Vec<Doubt>,
) -> Result<(), Failure> {
    for table in tables {
        let mut states = access.context.tables.lock();
        let state = states.entry(&QualifiedName::of(&table.source));
        state.copied_as_of = Some(fill.snapshot);
        state.is_lossy =
            doubts.iter().any(|doubt| QualifiedName::of(&table.target).is_affected_by(doubt));
    }
    access.context.tables.save()?;
    for doubt in doubts {
        access.doubts.add(doubt);
    }
    Ok(())
}
