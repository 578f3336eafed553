//! Restores the old type or the NOT NULL constraint of an existing column.

use binlog_anomaly::narrows;
use binlog_catalog::sql::{backtick, tokens};
use binlog_catalog::{Column, ColumnType, Table, tp};
use binlog_error::Error;
use binlog_sink::tidb_column_definition;

use crate::definition::{Definition, split_after_type, with_column_names};
use crate::join::{ColumnPair, is_required};
use crate::run::{Run, TableUndo};
use crate::server::quoted;

/// Returns the column's old definition, or `None` if its expression uses a column that no longer
/// exists.
pub(crate) fn definition_of(table: &TableUndo, old: &Column) -> Result<Option<String>, Error> {
    let lineage = &table.lineage;
    let mut text = Definition::parse(&table.entry.definition)?.column(&old.name)?.to_owned();
    if old.is_generated() {
        let Some(renamed) = with_column_names(&text, |name| lineage.present_name(name)) else {
            return Ok(None);
        };
        text = renamed;
    }
    if lineage.table.table.collate != table.before.table.collate {
        text = with_collation(&text, &old.ty);
    }
    Ok(Some(text))
}

/// Adds the collation explicitly, because SHOW CREATE TABLE omits it if it is the table's default.
fn with_collation(column: &str, ty: &ColumnType) -> String {
    let (name_and_type, attributes) = split_after_type(column);
    if ty.charset == "binary" || tokens(attributes).any(|word| word.is_word("collate")) {
        return column.to_owned();
    }
    format!("{name_and_type} COLLATE {}{attributes}", ty.collate)
}

/// Returns the clause that gives the live column `name` the definition of `old`. A wider type is
/// kept, because newer values may need it.
fn modify_clause(table: &TableUndo, old: &Column, name: &str) -> Result<String, Error> {
    let text = definition_of(table, old)?.unwrap_or_default();
    if let Some(now) = table.lineage.column(&old.name).map(|column| &column.now)
        && is_wider(&now.ty, &old.ty)
    {
        let present = tidb_column_definition(now);
        let (name_and_type, _) = split_after_type(&present);
        return Ok(format!("MODIFY COLUMN {name_and_type}{}", split_after_type(&text).1));
    }
    let after_name = tokens(&text).next().map_or("", |old_name| &text[old_name.end()..]);
    Ok(format!("MODIFY COLUMN {}{after_name}", backtick(name)))
}

/// Whether `now` can hold more values than `old`, and compares them in the same way.
fn is_wider(now: &ColumnType, old: &ColumnType) -> bool {
    now.collate == old.collate && narrows(now, old) && !narrows(old, now)
}

/// Whether `now` differs from `old` only in having a wider type.
pub(crate) fn is_only_wider(now: &Column, old: &Column) -> bool {
    let [present, earlier] = [now, old].map(tidb_column_definition);
    is_wider(&now.ty, &old.ty) && split_after_type(&present).1 == split_after_type(&earlier).1
}

/// Restores the old type of a narrowed column. Blocks the table if that would alter a newer value.
pub(super) async fn widen(
    run: &mut Run<'_>,
    table: &mut TableUndo,
    old: &Column,
    live: &Table,
) -> Result<(), Error> {
    let Some(known) = table.lineage.column(&old.name).map(|column| &column.now) else {
        return Ok(());
    };
    let Some(present) = live.column(&known.name).filter(|_| narrows(&old.ty, &known.ty)) else {
        return Ok(());
    };
    let way_back = ColumnPair { side: present.clone(), live: old.clone() };
    if let Some(changes) = way_back.would_change() {
        let sql =
            format!("SELECT COUNT(*) FROM {} s WHERE {changes}", quoted(&table.lineage.table));
        if let rows @ 1.. = run.server.number(&sql).await? {
            table.block(format!("{rows} newer values of {} do not fit its old type", present.name));
            return Ok(());
        }
    }
    if let Some(refusal) = run.alter(table, &modify_clause(table, old, &present.name)?).await? {
        table.block(format!("the column {} keeps its narrow type: {refusal}", present.name));
    } else if present.ty.tp == tp::TIMESTAMP && old.ty.tp != tp::TIMESTAMP {
        run.report.warn(format!(
            "NOTE: the times that {}.{} got since the DDL are now in UTC",
            table.name(),
            present.name
        ));
    }
    Ok(())
}

/// Whether a required column is first re-added as nullable, because a version of the application
/// that no longer writes it may be running.
pub(super) fn returns_as_nullable(table: &TableUndo, old: &Column) -> bool {
    table.lineage.adopts && is_required(old) && !table.is_narrowed(old)
}

/// Restores the NOT NULL constraint of a column, unless the application has inserted rows without a
/// value for it.
pub(super) async fn require_values(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    let live = run.server.describe(&table.lineage.table).await?;
    let name = quoted(&table.lineage.table);
    let mut required = table.damage.columns().to_vec();
    required.retain(|old| returns_as_nullable(table, old));
    for old in &required {
        let present = table.lineage.present_name(&old.name).and_then(|name| live.column(name));
        let Some(present) = present.filter(|present| !present.ty.is_not_null()) else { continue };
        let clause = modify_clause(table, old, &present.name)?;
        let sql = format!("SELECT COUNT(*) FROM {name} WHERE {} IS NULL", backtick(&present.name));
        if run.server.number(&sql).await? > 0 || run.alter(table, &clause).await?.is_some() {
            table.problems.push(format!(
                "the column {} allows NULL, because newer rows have no value for it. Once your \
                 application writes it again, fill these rows, and run ALTER TABLE {name} {clause}",
                present.name
            ));
        }
    }
    Ok(())
}
