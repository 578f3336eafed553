//! Brings deleted rows back into the SQLite replica of the playground, in one transaction. The
//! guarded statements of an undo need a server.

use anyhow::{Context as _, Result, ensure};
use binlog_database::names::double_quote;
use binlog_database::{DbKind, Session};
use binlog_sink::bulk::{replicated_columns, write_row};
use binlog_task::Context;
use binlog_task::reading::producer::Producer;
use binlog_undo::{GuardedChange, plan_undo};

use crate::cluster::Cluster;
use crate::plan::Plan;
use crate::verdict::Verdict;

pub(crate) async fn run(cluster: &mut Cluster, plan: &Plan, context: &Context) -> Result<Verdict> {
    let undo = plan.undo_of_run(cluster, &plan.incident.run, context).await?;
    let mut rows = Box::pin(plan_undo(&undo.settings, &undo.context)).await?;
    ensure!(rows.report().is_complete(), "only {}", rows.report().outcome());
    let mut changes =
        Producer::start(plan.first, move |send| rows.for_each_change(|_, change| send(change)));
    let session = &mut cluster.session;
    let mut verdict = Verdict::default();
    session.execute("BEGIN IMMEDIATE").await?;
    let inserting = async {
        while let Some(change) = changes.next().await {
            verdict.returned_rows += insert(session, change).await?;
        }
        anyhow::Ok(changes.finish().await?)
    };
    let result = inserting.await;
    session.execute(if result.is_ok() { "COMMIT" } else { "ROLLBACK" }).await?;
    result.map(|_| verdict)
}

/// Returns 0 if the row is back already. Fails if another row has its key.
async fn insert(session: &mut Session, change: GuardedChange) -> Result<u64> {
    let table = &change.table.table;
    let name = session.quoted_table_name(&change.table.schema, &table.name);
    let row = change.wanted.filter(|_| table.key_columns().is_some());
    let row = row.with_context(|| format!("{name} has no key"))?;
    let columns = replicated_columns(table, DbKind::Sqlite);
    let names = Vec::from_iter(columns.iter().map(|at| double_quote(&table.columns[*at].name)));
    let is_equal = names.iter().map(|name| format!("live.{name} IS old.{name}"));
    let is_equal = Vec::from_iter(is_equal).join(" AND ");
    let names = names.join(", ");
    let statement = |values: Vec<String>| {
        format!(
            "WITH old ({names}) AS (VALUES ({})) INSERT INTO {name} ({names}) SELECT * FROM old \
             WHERE NOT EXISTS (SELECT 1 FROM {name} live WHERE {is_equal})",
            values.join(", ")
        )
    };
    write_row(session, &change.table, &columns, &row, statement).await?;
    Ok(session.fetch_number("SELECT changes()").await?)
}
