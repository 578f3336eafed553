//! Cleans up downstream after a table copy: before the swap it removes the copy, and after the swap
//! the old table.

use std::time::Duration;

use binlog_catalog::names::QualifiedName;
use binlog_snapshot::{Fill, Swap, SwapError, SwapReport, SwapSession};
use binlog_sql_client::{Destination, Session};
use binlog_types::{Backoff, Doubt, DoubtCause};
use binlog_upstream::Failure;
use tokio::time::sleep;

use super::entry::{Stage, TableCopy};
use crate::catch_up;
use crate::context::Context;
use crate::table_states::CompareRequest;

/// Returns what does not work as before the swap. May be repeated.
pub(super) async fn run(
    context: &Context,
    destination: &Destination,
    copy: &TableCopy,
) -> Result<Vec<String>, Failure> {
    let mut report = SwapReport::default();
    if let Stage::Swapped { position, swap, problems, is_confirmed, is_lossy } = &copy.stage {
        context.tables.with(&copy.table, |state| {
            state.copied_as_of = Some(*position);
            state.progress = None;
            state.is_lossy = *is_lossy;
        });
        report = finish_swap(context, destination, &copy.table, swap).await?;
        report.problems.extend_from_slice(problems);
        if let Some(saved_in) = &report.saved_in {
            let note =
                |what| format!("only {saved_in} has the {what}, for the time of -repair-keep");
            report.notes.extend(copy.blueprint.lost.iter().map(note));
        }
        publish(context, copy, &report).await?;
        if !is_confirmed {
            // A TiDB server that learned of the rename late may have written to the old table.
            let request =
                CompareRequest { at: context.replication.applied_through(), repairs: true };
            context.tables.with(&copy.table, |state| state.request_comparison(request));
            context.tables.save()?;
        }
    }
    drop_tables(context, destination, copy).await?;
    Ok(report.problems)
}

/// Waits for readers without a limit, because there is no way back.
async fn finish_swap(
    context: &Context,
    destination: &Destination,
    name: &QualifiedName,
    swap: &Swap,
) -> Result<SwapReport, Failure> {
    let mut session = SwapSession::open(destination).await?;
    let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(10));
    let activity = "it is copied, and the old table goes once its readers have ended";
    context.tables.with(name, |state| state.activity = Some(activity.to_owned()));
    loop {
        match swap.finish(&mut session).await {
            Err(SwapError::Busy(what)) => {
                tracing::warn!(table = %name, "the end of a swap waits for {what}");
                sleep(backoff.next_pause()).await;
            }
            result => {
                session.close().await;
                context.tables.with(name, |state| state.activity = None);
                return Ok(result?);
            }
        }
    }
}

async fn publish(context: &Context, copy: &TableCopy, report: &SwapReport) -> Result<(), Failure> {
    if let Some(saved_in) = &report.saved_in {
        tracing::info!(table = %copy.table, %saved_in, "the replaced table is kept");
    }
    for note in &report.notes {
        tracing::warn!(table = %copy.table, "{note}");
    }
    context.tables.with(&copy.table, |state| state.notes.clone_from(&report.notes));
    if !report.problems.is_empty() {
        let doubts = context.replication.doubts();
        let QualifiedName { database, table } = &copy.target;
        let reason =
            format!("its copy is missing a key or a trigger: {}", report.problems.join("; "));
        let since = context.replication.applied_through();
        doubts.add(Doubt::new((database, table), since, DoubtCause::Other, reason));
        doubts.save().await?;
    }
    Ok(())
}

/// Drops the copy first: a copy that has outlived its progress must not resume.
async fn drop_tables(
    context: &Context,
    destination: &Destination,
    copy: &TableCopy,
) -> Result<(), Failure> {
    let own_schema = &context.settings.sink.checkpoint_schema;
    let mut session = Session::open(destination).await?;
    let QualifiedName { database, table } = copy.temporary_name();
    if session.has_table(&database, &table).await? {
        let table = session.quoted_table_name(&database, &table);
        session.execute_with_retry(&format!("DROP TABLE IF EXISTS {table}")).await?;
    }
    Fill::forget(&mut session, own_schema, copy.id).await?;
    catch_up::forget(&mut session, own_schema, copy.id).await?;
    session.close().await;
    Ok(())
}
