//! Creates dropped databases, tables, views and sequences.

use std::collections::BTreeMap;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{backtick, tokens};
use binlog_catalog::undo_marks::marker;
use binlog_catalog::{Database, SchemaChange, TableKind};
use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_snapshot::{dead_foreign_key_note, make_executable};

use super::counters;
use crate::definition::Definition;
use crate::journal::Stage;
use crate::run::{Run, TableUndo};
use crate::server::{failed, quoted};

/// A temporary column without a default, which makes the application's inserts fail until the
/// table's counter is set. TiDB makes a new table visible before it sets the counter: see
/// `createTableWithInfoPost` in <https://github.com/pingcap/tidb/blob/ad01574a71b3/ddl/ddl_api.go>.
const GATE: &str = "_reparo_gate";

/// Creates the dropped database, and the databases of the side tables, unless they exist.
pub(crate) async fn create_databases(run: &mut Run<'_>, tables: &[TableUndo]) -> Result<(), Error> {
    for change in &run.ddl.changes {
        if let SchemaChange::DropDatabase { database, tables: dropped } = change
            && (dropped.is_empty() || !tables.is_empty())
        {
            run.server.execute(&create_database(database)).await?;
        }
    }
    for table in tables {
        let creation = run.server.session.create_database(&table.entry.side.schema);
        creation.await.map_err(failed)?;
    }
    Ok(())
}

pub(crate) fn create_database(database: &Database) -> String {
    let mut sql = format!("CREATE DATABASE IF NOT EXISTS {}", backtick(&database.name));
    for (option, value) in [("CHARACTER SET", &database.charset), ("COLLATE", &database.collate)] {
        if !value.is_empty() {
            sql += &format!(" {option} {}", backtick(value));
        }
    }
    sql
}

/// Orders sequences before tables, and each view after everything that its definition references.
pub(crate) fn sort_for_creation(tables: &mut [TableUndo]) {
    let name_of = |table: &TableUndo| table.before.table.name.folded();
    let views = tables.iter().filter(|table| table.before.table.kind == TableKind::View);
    let mut unranked: BTreeMap<String, String> =
        views.map(|view| (name_of(view), view.entry.definition.folded())).collect();
    let mut ranks = BTreeMap::new();
    for table in tables.iter() {
        rank_view(name_of(table), &mut unranked, &mut ranks);
    }
    tables.sort_by_cached_key(|table| {
        (table.before.table.kind != TableKind::Sequence, ranks.get(&name_of(table)))
    });
}

/// Ranks the views that the view `name` uses, and then that view. `unranked` has the definitions.
fn rank_view(
    name: String,
    unranked: &mut BTreeMap<String, String>,
    ranks: &mut BTreeMap<String, usize>,
) {
    let Some(definition) = unranked.remove(&name) else { return };
    for used in tokens(&definition).filter_map(|word| word.name()) {
        rank_view(used, unranked, ranks);
    }
    ranks.insert(name, ranks.len());
}

/// Creates the object directly under its own name. A rename would hide its rows from a replica that
/// filters out the temporary name.
pub(super) async fn create(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    let live = table.lineage.table.clone();
    if run.server.has_table(&live.schema, &live.table.name).await? {
        // An interrupted run may have ended before TiDB set the counter.
        return open_gate(run, table, true).await;
    }
    let mut statement = table.entry.definition.clone();
    if statement.is_empty() {
        table.block("the backup does not contain its definition".to_owned());
        return table.entry.set_stage(&mut run.server, Stage::Copying).await;
    }
    for key in make_executable(&mut statement) {
        run.report.warn(dead_foreign_key_note(&table.name(), &key));
    }
    if let Some(counter) = counters::above_old_rows(run, table).await? {
        statement = Definition::parse(&statement)?.with_option(&counter.to_string());
        if run.server.session.is_tidb() {
            statement = Definition::parse(&statement)?.with_part(&format!("{GATE} INT NOT NULL"));
        }
    }
    let marked = statement.replacen(" `", &format!(" {} `", marker(run.ddl.job_id)), 1);
    if let Some(refusal) = run.server.try_ddl(&live.schema, &marked).await? {
        table.block(format!("the database does not create it: {refusal}"));
        return table.entry.set_stage(&mut run.server, Stage::Copied).await;
    }
    run.report.say(format!("{}: created", table.name()));
    if live.table.kind == TableKind::View && run.server.show_create(&live).await? != statement {
        run.report
            .warn(format!("{}: check its definer and text. It was: {statement}", table.name()));
    }
    open_gate(run, table, false).await
}

/// Lets the application insert again, once the counter is above the old rows.
async fn open_gate(
    run: &mut Run<'_>,
    table: &mut TableUndo,
    is_resumed: bool,
) -> Result<(), Error> {
    let live = table.lineage.table.clone();
    if !table.has_side_table() || run.server.describe(&live).await?.column(GATE).is_none() {
        return Ok(());
    }
    let early_rows = run.server.number(&format!("SELECT COUNT(*) FROM {}", quoted(&live))).await?;
    if early_rows > 0 {
        run.report.warn(format!(
            "NOTE: {} got into {} without strict mode, and may have old ids",
            counted(early_rows, "row"),
            table.name()
        ));
    }
    if early_rows > 0 || is_resumed {
        counters::raise(run, table).await?;
    }
    if let Some(refusal) = run.alter(table, &format!("DROP COLUMN {GATE}")).await? {
        table.block(format!("inserts fail while it has the column {GATE}: {refusal}"));
    }
    Ok(())
}
