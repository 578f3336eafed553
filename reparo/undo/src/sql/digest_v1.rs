//! The frozen SQL text that version 1 of an undo's digest hashes.

use std::fmt::Write as _;

use binlog_catalog::{Row, Value};
use binlog_row_changes::guarded_change::GuardedChange;
use binlog_sink::row_sql::{self, Layout};
use binlog_sql_client::literal;
use binlog_sql_client::names::backtick;

/// Returns the text of a change in version 1 of an undo's digest. Interrupted undos have stored
/// that digest, so this text must not change. It is never executed.
pub(crate) fn digest_v1_text(change: &GuardedChange) -> Option<String> {
    let layout = Layout::new(&change.table);
    let sql = match (&change.expected, &change.wanted) {
        (None, None) => return None,
        (Some(expected), None) => {
            let condition = expected_row_condition(&layout, expected);
            row_sql::delete_where(&layout, &condition, 1)
        }
        (None, Some(wanted)) => row_sql::insert_row("INSERT", &layout, wanted),
        (Some(expected), Some(wanted)) => {
            let changed =
                |(new, old): (&Option<Value>, _)| new.as_ref().filter(|_| new != old).cloned();
            let changed_values: Row = wanted.iter().zip(expected).map(changed).collect();
            let mut assignments = row_sql::assignments(&layout, &changed_values);
            if assignments.is_empty() {
                return None;
            }
            let columns = layout.table.table.columns.iter().zip(&changed_values);
            for (column, _) in columns.filter(|(c, value)| c.updates_itself() && value.is_none()) {
                let name = backtick(&column.name);
                let _ = write!(assignments, ",{name} = {name}");
            }
            let condition = expected_row_condition(&layout, expected);
            row_sql::update_where(&layout, &assignments, &condition)
        }
    };
    Some(sql + ";")
}

fn expected_row_condition(layout: &Layout, row: &Row) -> String {
    let is_json = |v: &Option<Value>| matches!(v, Some(Value::Json(_)));
    let without_json: Row = row.iter().map(|v| if is_json(v) { None } else { v.clone() }).collect();
    let mut out = row_sql::equal_row_condition(layout, &without_json);
    for (column, value) in
        layout.table.table.columns.iter().zip(row).filter(|(c, _)| c.is_writable())
    {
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

    use binlog_catalog::{ColumnType, TableBuilder, TableRef, flag};
    use binlog_row_changes::guarded_change::Guard;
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
            digest_v1_text(&GuardedChange {
                table: table.clone(),
                expected,
                wanted,
                copies: 1,
                guard: Guard::Row,
            })
            .unwrap_or_default()
        };
        assert_eq!(
            sql(row(2), row(1)),
            "UPDATE `d`.`t` SET `v` = 1 WHERE `id` <=> 1 AND `v` <=> 2 LIMIT 1;"
        );
        assert_eq!(
            sql(row(2), None),
            "DELETE FROM `d`.`t` WHERE `id` <=> 1 AND `v` <=> 2 LIMIT 1;"
        );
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
        let change =
            GuardedChange { table, expected: row(2), wanted: row(1), copies: 1, guard: Guard::Row };
        let sql = digest_v1_text(&change).unwrap();
        assert!(sql.starts_with("UPDATE `d`.`t` SET `v` = 1,`at` = `at` WHERE "), "{sql}");
    }
}
