//! Undoes DROP COLUMN or a narrowing MODIFY COLUMN: re-adds or widens the columns, backfills their
//! values, and then recreates their indexes.
//!
//! The application keeps updating, deleting and rekeying rows in the meantime. `key_events` derives
//! from the later binlogs what happened to each row, `follow` records that in the side table, and
//! `values` writes the old values into the rows that have not changed since.

mod follow;
mod key_events;
mod reshaping;
mod values;

use binlog_catalog::sql::backtick;
use binlog_catalog::{Column, Table};
use binlog_error::Error;

pub(crate) use self::reshaping::{definition_of, is_only_wider};
use super::definition::{Definition, uses_column, with_column_names};
use super::described;
use super::journal::Stage;
use super::run::{Run, TableUndo};
use crate::definition::{split_after_type, without_default};
use crate::join::is_required;

/// Returns the reason why the columns cannot be restored, if there is one.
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
        let continues = has_returned && (lineage.adopts || table.is_narrowed(old));
        let is_ours = continues || table.entry.stage == Stage::Returning && !is_name_taken;
        if live.column(name).is_some() && !is_ours {
            return Ok(Some(format!(
                "the name of the column {name} is taken again. `reparo rescue` fills that column"
            )));
        }
    }
    Ok(None)
}

/// Warns about columns whose restoration breaks an application that no longer writes them.
pub(super) fn warnings(table: &TableUndo) -> impl Iterator<Item = String> {
    let returns_unchanged = !table.lineage.adopts;
    let required = table
        .dropped_columns()
        .into_iter()
        .filter(move |old| returns_unchanged && is_required(old));
    required.map(|old| {
        format!(
            "{} returns to {} as NOT NULL without a default, so inserts that leave it out will \
             fail. `reparo rescue` lets them go on",
            old.name,
            table.name()
        )
    })
}

/// Returns the reason, if any, why dropped columns are re-added without their values.
pub(super) fn why_values_stay(table: &TableUndo) -> Option<String> {
    if table.damage.columns().is_empty() || !table.has_side_table() {
        return None;
    }
    let lineage = &table.lineage;
    let why = if lineage.key.is_empty() { "it has no key" } else { lineage.lost_track.as_ref()? };
    Some(format!("the old values cannot find their rows: {why}"))
}

/// Adds the columns that are missing from the live table, and widens the narrowed ones.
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
            reshaping::widen(run, table, old, &live).await?;
            add_default(run, table, old).await?;
            continue;
        }
        let refusal = match add_column_clause(run, table, old, &live)? {
            Some(clause) => run.alter(table, &clause).await?,
            None => Some("it uses a column that was dropped later".to_owned()),
        };
        if let Some(refusal) = refusal {
            table.problems.push(format!("the column {} is missing: {refusal}", old.name));
            table.is_blocked |= old.is_writable();
        } else {
            add_default(run, table, old).await?;
        }
    }
    Ok(())
}

/// Restores an expression default. ADD COLUMN rejects a default such as `UUID()`, but MODIFY COLUMN
/// accepts it: see `CreateNewColumn` in
/// <https://github.com/pingcap/tidb/blob/v8.5.0/pkg/ddl/add_column.go>.
async fn add_default(run: &mut Run<'_>, table: &mut TableUndo, old: &Column) -> Result<(), Error> {
    if !gets_default_later(run, old) || table.is_narrowed(old) || table.entry.returned_rows > 0 {
        return Ok(());
    }
    let Some(text) = definition_of(table, old)? else { return Ok(()) };
    match run.alter(table, &format!("MODIFY COLUMN {text}")).await? {
        Some(refusal) => table
            .problems
            .push(format!("the column {} is missing its default: {refusal}", old.name)),
        None => run.report.warn(format!(
            "NOTE: rows that {} got since the DDL have no value in {}, because TiDB cannot \
             compute its default for them",
            table.name(),
            old.name
        )),
    }
    Ok(())
}

fn gets_default_later(run: &Run<'_>, old: &Column) -> bool {
    old.default_is_expr && run.server.session.is_tidb()
}

fn add_column_clause(
    run: &Run<'_>,
    table: &TableUndo,
    old: &Column,
    live: &Table,
) -> Result<Option<String>, Error> {
    let Some(mut text) = definition_of(table, old)? else { return Ok(None) };
    if gets_default_later(run, old) {
        text = without_default(&text);
    }
    if reshaping::returns_as_nullable(table, old) {
        let (name_and_type, attributes) = split_after_type(&text);
        text = [name_and_type, &attributes.replacen(" NOT NULL", " NULL", 1)].concat();
    }
    let lineage = &table.lineage;
    let earlier = lineage.columns.iter().rev().filter(|column| column.old.offset < old.offset);
    let mut names = earlier.filter_map(|column| lineage.present_name(&column.old.name));
    Ok(Some(match names.find(|name| live.column(name).is_some()) {
        Some(name) => format!("ADD COLUMN {text} AFTER {}", backtick(name)),
        None => format!("ADD COLUMN {text} FIRST"),
    }))
}

pub(super) async fn put_back(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    if table.entry.side.count(&mut run.server).await? > 0 {
        if why_values_stay(table).is_none() {
            values::put_back(run, table).await?;
        }
        if let Some(why) = why_values_stay(table) {
            table.block(why);
        }
    }
    if table.dropped_columns().is_empty() {
        return Ok(());
    }
    reshaping::require_values(run, table).await?;
    add_indexes(run, table).await
}

/// Recreates the indexes and constraints that were dropped with the columns.
async fn add_indexes(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    let live = run.server.show_create(&table.lineage.table).await?;
    let live = Definition::parse(&live)?;
    let present = live.indexes();
    let old = table.entry.definition.clone();
    for index in Definition::parse(&old)?.indexes() {
        if !table.dropped_columns().iter().any(|column| uses_column(index, &column.name)) {
            continue;
        }
        let refusal = match with_column_names(index, |name| table.lineage.present_name(name)) {
            Some(index) if present.contains(&index.as_str()) => None,
            Some(index) if described::has_part(&table.lineage.table, &index) => None,
            Some(index) => run.alter(table, &format!("ADD {index}")).await?,
            None => Some("it uses a column that was dropped later".to_owned()),
        };
        table.problems.extend(refusal.map(|why| format!("{index} is missing: {why}")));
    }
    Ok(())
}
