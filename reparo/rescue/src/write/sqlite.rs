//! Writes targets into the SQLite replica of the playground, in one transaction.

use anyhow::{Result, ensure};
use binlog_catalog::{Row, TableRef};
use binlog_row_history::{Fate, Target, Targets};
use binlog_runner::producer::Producer;
use binlog_sink::bulk::{replicated_columns, write_row};
use binlog_sql_client::names::double_quote;
use binlog_sql_client::{DbKind, Session};
use binlog_types::CommitTs;

/// Returns the number of changed rows.
pub(super) async fn write(session: &mut Session, mut targets: Targets) -> Result<u64> {
    let mut rows = Producer::start(CommitTs::ZERO, move |send| {
        targets.for_each(|target| if target.fate == Fate::Write { send(target) } else { Ok(()) })
    });
    session.execute("BEGIN IMMEDIATE").await?;
    let writing = async {
        let mut changed = 0;
        while let Some(target) = rows.next().await {
            changed += replace(session, &target).await?;
        }
        rows.finish().await?;
        anyhow::Ok(changed)
    };
    let result = writing.await;
    session.execute(if result.is_ok() { "COMMIT" } else { "ROLLBACK" }).await?;
    result
}

/// Returns 0 if the row is already at its target. Fails if it matches neither its target nor its
/// expected state.
async fn replace(session: &mut Session, target: &Target) -> Result<u64> {
    let table = &target.table;
    let name = session.quoted_table_name(&table.schema, &table.table.name);
    // These writes appear in no binlog, so only a key makes a second run idempotent.
    let key = table.table.key_columns().unwrap_or_default();
    ensure!(!key.is_empty(), "{name} has no key");
    let all = replicated_columns(&table.table, DbKind::Sqlite);
    let delete =
        |names: &str| format!("DELETE FROM {name} WHERE ({names}) IS (SELECT * FROM given)");
    let insert = |names: &str| {
        format!(
            "INSERT INTO {name} ({names}) SELECT * FROM given WHERE NOT EXISTS (SELECT 1 FROM \
             {name} WHERE ({names}) IS (SELECT * FROM given))"
        )
    };
    let mut deleted = 0;
    if let Some(now) = &target.now {
        deleted = execute(session, table, &all, now, delete).await?;
        let is_other =
            target.wanted.is_none() && execute(session, table, &key, now, delete).await? > 0;
        ensure!(!is_other, "a row of {name} is not as the binlogs say");
    }
    match &target.wanted {
        Some(wanted) => execute(session, table, &all, wanted, insert).await,
        None => Ok(deleted),
    }
}

/// `statement` gets the names of `columns`, and finds their values in the table `given`.
async fn execute(
    session: &mut Session,
    table: &TableRef,
    columns: &[usize],
    row: &Row,
    statement: impl Fn(&str) -> String,
) -> Result<u64> {
    let names = columns.iter().map(|at| double_quote(&table.table.columns[*at].name));
    let names = Vec::from_iter(names).join(", ");
    let sql = |values: Vec<String>| {
        format!("WITH given AS (VALUES ({})) {}", values.join(", "), statement(&names))
    };
    write_row(session, table, columns, row, sql).await?;
    Ok(session.fetch_number("SELECT changes()").await?)
}
