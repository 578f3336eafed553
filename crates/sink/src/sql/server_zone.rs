//! Stored generated columns that depend on the time zone, such as `DATE(at)` of a TIMESTAMP.
//!
//! Our sessions write in UTC, because only there each TIMESTAMP has a text of its own. Applications
//! mostly write in the server's zone. So an undo lets the server compute these columns again.
//! MariaDB ignores that UPDATE, because it changes no other column.

use binlog_catalog::sql::tokens;
use binlog_catalog::{Column, Row, Table, tp};

use super::guarded_change::{Guard, GuardedChange};
use super::guarded_group::GuardedGroup;
use super::layout::Layout;
use super::pattern::key_of;
use crate::dml::statement::{self, quoted_column};

/// True unless the session's zone is UTC in winter and in summer. Servers compute it before they
/// read any row.
const IS_OTHER_ZONE: &str = "(UNIX_TIMESTAMP('2020-01-01') <> 1577836800 OR \
                             UNIX_TIMESTAMP('2020-07-01') <> 1593561600)";

/// The stored generated columns whose values depend on the time zone of the writer.
pub fn zoned_columns(table: &Table) -> impl Iterator<Item = &Column> {
    table.columns.iter().filter(|column| is_zoned(table, column))
}

/// Whether a column is stored, and is generated from a TIMESTAMP or as one.
pub(crate) fn is_zoned(table: &Table, column: &Column) -> bool {
    column.generated_stored && column.is_visible() && depends_on_zone(table, column)
}

fn depends_on_zone(table: &Table, column: &Column) -> bool {
    // An expression can only use generated columns that come before its own.
    let uses_zone = |used: &Column| {
        used.ty.tp == tp::TIMESTAMP || used.offset < column.offset && depends_on_zone(table, used)
    };
    let mut used = tokens(&column.generated_expr)
        .filter(|token| token.text.starts_with('`'))
        .filter_map(|token| table.column(&token.name()?));
    column.is_generated() && (column.ty.tp == tp::TIMESTAMP || used.any(uses_zone))
}

impl GuardedGroup {
    /// Writes the statements that compute the [`zoned_columns`] of the written rows in the server's
    /// zone. The last one returns to UTC. `None`: there is nothing to compute.
    pub fn server_zone_statements(&self) -> Option<[String; 3]> {
        let layout = &*self.layout;
        zoned_columns(&layout.table.table).next()?;
        let conditions = self.changes().iter().map(|change| stale_row(layout, change));
        let conditions: Vec<String> = conditions.collect::<Option<_>>()?;
        let names = layout.written_columns.iter().map(|offset| quoted_column(layout, *offset));
        let assignments: Vec<String> = names.map(|name| format!("{name} = {name}")).collect();
        let update = format!(
            "UPDATE {} SET {} WHERE {IS_OTHER_ZONE} AND ({})",
            statement::quoted_table(layout),
            assignments.join(","),
            conditions.join(" OR ")
        );
        let set_zone = |zone: &str| format!("SET time_zone = {zone}");
        Some([set_zone("@@GLOBAL.time_zone"), update, set_zone("'+00:00'")])
    }
}

/// Writes a condition that finds a written row in any zone, unless its zoned columns are known to
/// be right.
fn stale_row(layout: &Layout, change: &GuardedChange) -> Option<String> {
    let wanted = change.wanted.as_ref()?;
    let is_sure = |offset: usize| {
        change.guard == Guard::Row
            || key_of(layout).contains(&offset)
            || change.expected.as_ref().is_some_and(|row| row.get(offset) != wanted.get(offset))
    };
    let mut plain_values: Row = vec![None; wanted.len()];
    let mut conditions = Vec::new();
    for offset in layout.columns_with_value(wanted).into_iter().filter(|offset| is_sure(*offset)) {
        if layout.column(offset)?.ty.tp == tp::TIMESTAMP {
            conditions.push(has_value(layout, offset, wanted));
        } else {
            plain_values[offset].clone_from(&wanted[offset]);
        }
    }
    conditions.push(statement::equal_row_condition(layout, &plain_values));
    conditions.retain(|condition| !condition.is_empty());

    let zoned = || zoned_columns(&layout.table.table).map(|column| column.offset);
    let is_known = |offset: usize| wanted.get(offset).is_some_and(Option::is_some);
    if change.guard == Guard::Row && zoned().all(is_known) {
        let right: Vec<String> = zoned().map(|offset| has_value(layout, offset, wanted)).collect();
        conditions.push(format!("NOT ({})", right.join(" AND ")));
    }
    Some(conditions.join(" AND "))
}

/// Writes the condition that a column has its value in `row`, whatever the session's zone.
fn has_value(layout: &Layout, offset: usize, row: &Row) -> String {
    let name = quoted_column(layout, offset);
    let mut value = String::new();
    statement::push_value(&mut value, layout, offset, row);
    let is_timestamp = layout.column(offset).is_some_and(|column| column.ty.tp == tp::TIMESTAMP);
    if is_timestamp && !value.contains("0000-00-00") {
        let microseconds = format!("TIMESTAMPDIFF(MICROSECOND, '1970-01-01', {value})");
        format!("UNIX_TIMESTAMP({name}) * 1000000 <=> {microseconds}")
    } else {
        format!("{name} <=> {value}")
    }
}
