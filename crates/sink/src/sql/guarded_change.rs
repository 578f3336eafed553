//! Writes statements that change a row only if it has the expected values.

use std::fmt::Write as _;

use binlog_catalog::{Column, Row, TableRef, Value, flag};
use binlog_database::literal;
use binlog_database::names::backtick;

use crate::dml::statement;
use crate::sql::layout::Layout;

/// A change of one row, with the state that the row must have before it.
#[derive(Clone, Debug, PartialEq)]
pub struct GuardedChange {
    /// Table of the row.
    pub table: TableRef,
    /// The row before the change. `None`: it must not exist.
    pub expected: Option<Row>,
    /// The row after the change. `None`: delete it. Columns without a value keep their old one or get the default.
    pub wanted: Option<Row>,
    /// Number of identical rows to insert or delete in a keyless table. Otherwise 1.
    pub copies: u64,
}

/// The statement of a [`GuardedChange`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GuardedStatement {
    /// The SQL, with a semicolon at the end.
    pub sql: String,
    /// The number of rows that the statement changes if the row is as expected.
    pub changed_rows: u64,
}

/// Writes the change as SQL that MySQL, MariaDB and TiDB all accept. If the row is not as expected, the statement
/// changes nothing, or fails. `None`: there is nothing to change.
pub fn render_guarded_change(change: &GuardedChange) -> Option<GuardedStatement> {
    let layout = Layout::new(&change.table);
    let sql = match (&change.expected, &change.wanted) {
        (None, None) => return None,
        (Some(expected), None) => {
            let condition = expected_row_condition(&layout, expected);
            statement::delete_where(&layout, &condition, change.copies)
        }
        (None, Some(wanted)) => {
            let columns = layout.columns_with_value(wanted);
            let mut sql = statement::insert_head("INSERT", &layout, &columns);
            for copy in 0..change.copies {
                if copy > 0 {
                    sql.push(',');
                }
                statement::push_row(&mut sql, &layout, &columns, wanted);
            }
            sql
        }
        (Some(expected), Some(wanted)) => {
            let changed = |(new, old): (&Option<Value>, _)| new.as_ref().filter(|_| new != old).cloned();
            let changed_values: Row = wanted.iter().zip(expected).map(changed).collect();
            let mut assignments = statement::assignments(&layout, &changed_values);
            if assignments.is_empty() {
                return None;
            }
            // The server sets ON UPDATE CURRENT_TIMESTAMP columns to now, unless the UPDATE assigns them.
            let updates_itself = |c: &Column| c.is_writable() && c.ty.flag & flag::ON_UPDATE_NOW != 0;
            let columns = layout.table.table.columns.iter().zip(&changed_values);
            for (column, _) in columns.filter(|(c, value)| updates_itself(c) && value.is_none()) {
                let name = backtick(&column.name);
                let _ = write!(assignments, ",{name} = {name}");
            }
            let condition = expected_row_condition(&layout, expected);
            statement::update_where(&layout, &assignments, &condition)
        }
    };
    Some(GuardedStatement { sql: sql + ";", changed_rows: change.copies })
}

/// Writes the condition that finds rows by all values of `row`. MySQL and TiDB compare JSON values as JSON, because
/// their text formats differ. MariaDB has no JSON type: it ignores the versioned comments, and compares the text.
fn expected_row_condition(layout: &Layout, row: &Row) -> String {
    let is_json = |v: &Option<Value>| matches!(v, Some(Value::Json(_)));
    let without_json: Row = row.iter().map(|v| if is_json(v) { None } else { v.clone() }).collect();
    let mut out = statement::equal_row_condition(layout, &without_json);
    for (column, value) in layout.table.table.columns.iter().zip(row).filter(|(c, _)| c.is_writable()) {
        let Some(value @ Value::Json(_)) = value else { continue };
        let mut text = String::new();
        literal::push_literal(&mut text, value, column);
        let and = if out.is_empty() { "" } else { " AND " };
        let name = backtick(&column.name);
        let _ = write!(out, "{and}{name} <=> /*!50700 CAST( */{text}/*!50700 AS JSON) */");
    }
    if out.is_empty() { "FALSE".to_owned() } else { out }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::{ColumnType, TableBuilder};
    use binlog_types::{SchemaVersion, TableId};

    use super::*;

    #[test]
    fn statements_name_the_expected_row() {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("id", ColumnType::int())
            .column("v", ColumnType::int())
            .primary_key(&["id"])
            .build();
        let table = TableRef { schema: "d".into(), table: Arc::new(table) };
        let row = |v: i64| Some(vec![Some(Value::Int(1)), Some(Value::Int(v))]);
        let sql = |expected, wanted| {
            render_guarded_change(&GuardedChange { table: table.clone(), expected, wanted, copies: 1 })
                .map(|statement| statement.sql)
                .unwrap_or_default()
        };
        assert_eq!(sql(row(2), row(1)), "UPDATE `d`.`t` SET `v` = 1 WHERE `id` <=> 1 AND `v` <=> 2 LIMIT 1;");
        assert_eq!(sql(row(2), None), "DELETE FROM `d`.`t` WHERE `id` <=> 1 AND `v` <=> 2 LIMIT 1;");
        assert_eq!(sql(None, row(1)), "INSERT INTO `d`.`t` (`id`,`v`) VALUES (1,1);");
        assert_eq!(sql(row(1), row(1)), "");
    }

    #[test]
    fn an_update_keeps_on_update_timestamps() {
        let mut table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("id", ColumnType::int())
            .column("v", ColumnType::int())
            .column("at", ColumnType::timestamp(0))
            .primary_key(&["id"])
            .build();
        table.columns[2].ty.flag |= flag::ON_UPDATE_NOW;
        let table = TableRef { schema: "d".into(), table: Arc::new(table) };
        let row = |v: i64| Some(vec![Some(Value::Int(1)), Some(Value::Int(v)), Some(Value::Null)]);
        let change = GuardedChange { table, expected: row(2), wanted: row(1), copies: 1 };
        let sql = render_guarded_change(&change).unwrap().sql;
        assert!(sql.starts_with("UPDATE `d`.`t` SET `v` = 1,`at` = `at` WHERE "), "{sql}");
    }
}
