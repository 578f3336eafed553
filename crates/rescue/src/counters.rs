//! Takes a mistake out of a counter to which the application has added since.

use binlog_catalog::internals::{QualifiedName, SqlName as _};
use binlog_catalog::{Column, Row, Table, Value, tp};
use binlog_database::literal::push_literal;
use binlog_database::names::{backtick, mysql_table};
use binlog_undo::{OpenColumn, OpenRow};

pub(crate) fn literal(value: &Value, column: &Column) -> String {
    let mut text = String::new();
    push_literal(&mut text, value, column);
    text
}

/// The columns of a row that others have written since, as `DB.TABLE.COLUMN`. `None`: one of them
/// cannot be a counter, or there are none.
pub(crate) fn candidates(row: &OpenRow) -> Option<Vec<String>> {
    let name_of = |open: &OpenColumn| {
        let column = &row.table.table.columns[open.offset];
        let is_exact = column.ty.is_integer() || column.ty.tp == tp::NEW_DECIMAL;
        let has_null =
            open.steps.iter().any(|step| step.before == Value::Null || step.after == Value::Null);
        (is_exact && !has_null)
            .then(|| format!("{}.{}", QualifiedName::of(&row.table), column.name))
    };
    let names: Option<Vec<String>> =
        row.columns.iter().filter(|open| open.is_written_later).map(name_of).collect();
    names.filter(|names| !names.is_empty())
}

/// Says by how much the selected updates have moved the row's columns.
pub(crate) fn fingerprint(row: &OpenRow) -> String {
    let terms =
        row.columns.iter().map(|open| difference(open, &row.table.table.columns[open.offset]));
    Vec::from_iter(terms).join(";")
}

fn difference(open: &OpenColumn, column: &Column) -> String {
    let terms = open.steps.iter().map(|step| {
        format!("+ ({}) - ({})", literal(&step.before, column), literal(&step.after, column))
    });
    Vec::from_iter(terms).join(" ")
}

/// The condition that finds the row by its key.
pub(crate) fn key_condition(table: &Table, values: &Row) -> Option<String> {
    let is_equal = |offset: usize| {
        let column = &table.columns[offset];
        Some(format!(
            "{} = {}",
            backtick(&column.name),
            literal(values.get(offset)?.as_ref()?, column)
        ))
    };
    let parts: Option<Vec<String>> = table.key_columns()?.into_iter().map(is_equal).collect();
    Some(parts?.join(" AND "))
}

/// Returns the UPDATE that gives each of `counters` `now + before - after`, and the row's other
/// damaged columns their old values. `None`: that is not enough to bring the row back.
pub(crate) fn correction(row: &OpenRow, counters: &[String]) -> Option<String> {
    let is_counter = |name: &String| counters.iter().any(|counter| counter.is_same_name(name));
    candidates(row).filter(|names| names.iter().all(is_counter))?;
    let table = &row.table.table;
    let mut conditions = vec![key_condition(table, row.now.as_ref()?)?];
    let mut assignments = Vec::new();
    for open in &row.columns {
        let column = &table.columns[open.offset];
        let name = backtick(&column.name);
        if open.is_written_later {
            // As a decimal, no partial sum overflows.
            let scale = column.ty.decimal.max(0);
            assignments.push(format!(
                "{name} = CAST({name} AS DECIMAL(65, {scale})) {}",
                difference(open, column)
            ));
            conditions.push(format!("{name} IS NOT NULL"));
        } else {
            assignments.push(format!("{name} = {}", literal(&open.steps.first()?.before, column)));
            let binary = if column.ty.is_text() { "BINARY " } else { "" };
            conditions
                .push(format!("{binary}{name} <=> {}", literal(&open.steps.last()?.after, column)));
        }
    }
    let times = table.columns.iter().filter(|column| column.updates_itself());
    assignments.extend(times.map(|column| format!("{0} = {0}", backtick(&column.name))));
    Some(format!(
        "UPDATE {} SET {} WHERE {}",
        mysql_table(&row.table.schema, &table.name),
        assignments.join(", "),
        conditions.join(" AND ")
    ))
}
