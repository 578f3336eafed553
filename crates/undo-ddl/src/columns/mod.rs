//! Takes back DROP COLUMN: adds the columns, then their values, and then their indexes.
//!
//! `key_events` reads from the later binlogs what became of each row, `follow` records that in the
//! side table, and `values` writes the old values into the rows that are still the same.

mod follow;
mod key_events;
mod values;

use binlog_catalog::sql::{backtick, tokens};
use binlog_catalog::{Column, ColumnType, Table};
use binlog_task::Error;

use super::definition::{Definition, split_after_type, uses_column, with_column_names};
use super::journal::Stage;
use super::run::{Run, TableUndo};

/// Returns the reason why the columns cannot return.
pub(super) async fn obstacle(
    run: &mut Run<'_>,
    table: &TableUndo,
) -> Result<Option<String>, Error> {
    let lineage = &table.lineage;
    let live = run.server.describe(&lineage.table).await?;
    for old in table.damage.columns() {
        let Some(name) = lineage.present_name(&old.name) else {
            return Ok(Some(format!("a later DDL has dropped the column {} again", old.name)));
        };
        let has_returned = lineage.column(&old.name).is_some_and(|c| c.dropped_by.is_none());
        let is_name_taken = !has_returned && lineage.table.table.column(name).is_some();
        let is_ours = table.entry.stage == Stage::Returning && !is_name_taken;
        if live.column(name).is_some() && !is_ours {
            return Ok(Some(format!(
                "the name of the column {name} is taken again. Rename that column, and run this \
                 command again"
            )));
        }
    }
    Ok(None)
}

/// Returns the reason why dropped columns return without their values.
pub(super) fn why_values_stay(table: &TableUndo) -> Option<String> {
    if table.damage.columns().is_empty() || !table.has_side_table() {
        return None;
    }
    let lineage = &table.lineage;
    let why = if lineage.key.is_empty() { "it has no key" } else { lineage.lost_track.as_ref()? };
    Some(format!("the old values cannot find their rows: {why}"))
}

/// Adds the columns that the live table lacks.
pub(super) async fn create(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    for old in table.lineage.dropped_later() {
        run.report.say(format!(
            "{}: a later DDL has dropped the column {}. If you undo that one afterwards, check the \
             order of the columns",
            table.name(),
            old.name
        ));
    }
    let mut dropped = table.damage.columns().to_vec();
    dropped.sort_by_key(Column::is_generated);
    for old in &dropped {
        let live = run.server.describe(&table.lineage.table).await?;
        if table.lineage.present_name(&old.name).is_some_and(|name| live.column(name).is_some()) {
            continue;
        }
        let refusal = match add_column_clause(table, old, &live)? {
            Some(clause) => run.alter(table, &clause).await?,
            None => Some("it uses a column that was dropped later".to_owned()),
        };
        if let Some(refusal) = refusal {
            table.problems.push(format!("the column {} is missing: {refusal}", old.name));
            table.is_blocked |= old.is_writable();
        }
    }
    Ok(())
}

/// Returns `None` if the column's expression uses a column that no longer exists.
fn add_column_clause(
    table: &TableUndo,
    old: &Column,
    live: &Table,
) -> Result<Option<String>, Error> {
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
    let earlier = lineage.columns.iter().rev().filter(|column| column.old.offset < old.offset);
    let mut names = earlier.filter_map(|column| lineage.present_name(&column.old.name));
    Ok(Some(match names.find(|name| live.column(name).is_some()) {
        Some(name) => format!("ADD COLUMN {text} AFTER {}", backtick(name)),
        None => format!("ADD COLUMN {text} FIRST"),
    }))
}

/// Spells out the collation, which SHOW CREATE TABLE omits if it is the table's.
fn with_collation(column: &str, ty: &ColumnType) -> String {
    let (name_and_type, attributes) = split_after_type(column);
    if ty.charset == "binary" || tokens(attributes).any(|word| word.is_word("collate")) {
        return column.to_owned();
    }
    format!("{name_and_type} COLLATE {}{attributes}", ty.collate)
}

pub(super) async fn put_back(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    if table.entry.side.count(&mut run.server).await? > 0 {
        if why_values_stay(table).is_none() {
            Box::pin(values::put_back(run, table)).await?;
        }
        if let Some(why) = why_values_stay(table) {
            table.block(why);
        }
    }
    add_indexes(run, table).await
}

/// Adds the indexes and constraints that went with the columns.
async fn add_indexes(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    let live = run.server.show_create(&table.lineage.table).await?;
    let live = Definition::parse(&live)?;
    let present = live.indexes();
    let old = table.entry.definition.clone();
    for index in Definition::parse(&old)?.indexes() {
        if !table.damage.columns().iter().any(|column| uses_column(index, &column.name)) {
            continue;
        }
        let refusal = match with_column_names(index, |name| table.lineage.present_name(name)) {
            Some(index) if present.contains(&index.as_str()) => None,
            Some(index) => run.alter(table, &format!("ADD {index}")).await?,
            None => Some("it uses a column that was dropped later".to_owned()),
        };
        table.problems.extend(refusal.map(|why| format!("{index} is missing: {why}")));
    }
    Ok(())
}
