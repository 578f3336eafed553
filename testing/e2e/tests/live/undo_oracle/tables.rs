//! Writes to the real tables what the model has written, and compares the two.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use binlog_e2e::Connection;

use super::model::{Change, Definition, History, Prediction, Row, RowId, Write, literal};

/// The sorted rows of each table.
pub(super) type Contents = BTreeMap<String, Vec<Row>>;

/// The SQL of a statement that has made these changes in the model. The server itself decides which
/// rows an INSERT or a REPLACE collides with.
pub(super) fn sql_of(name: &str, table: &Definition, write: &Write, changes: &[Change]) -> String {
    let condition = |row: &Row| {
        let columns = table.columns.iter().zip(row);
        let parts = columns.map(|(column, value)| {
            format!("CAST(CONCAT({}) AS BINARY) <=> {}", column.name, literal(value))
        });
        parts.collect::<Vec<_>>().join(" AND ")
    };
    match (write, changes.first().and_then(|change| change.before.as_ref())) {
        (Write::Insert(row), _) => format!("INSERT IGNORE INTO {name} VALUES {};", tuple(row)),
        (Write::Replace(row), _) => format!("REPLACE INTO {name} VALUES {};", tuple(row)),
        (Write::Delete { .. }, Some(row)) => {
            format!("DELETE FROM {name} WHERE {} LIMIT 1;", condition(row))
        }
        (Write::Update { assignments, .. }, Some(row)) => {
            let list = assignments.iter().map(|(name, new)| format!("{name} = {}", literal(new)));
            let list = list.collect::<Vec<_>>().join(", ");
            format!("UPDATE {name} SET {list} WHERE {} LIMIT 1;", condition(row))
        }
        (_, None) => String::new(),
    }
}

fn tuple(row: &Row) -> String {
    format!("({})", row.iter().map(literal).collect::<Vec<_>>().join(", "))
}

pub(super) fn in_model(history: &History) -> Contents {
    history.tables.iter().map(|(name, table)| (name.clone(), table.rows.clone())).collect()
}

fn read(connection: &mut Connection, table: &str) -> Result<Vec<Row>> {
    let mut rows = connection.rows(&format!("SELECT * FROM {table}"))?;
    rows.sort();
    Ok(rows)
}

pub(super) fn compare(connection: &mut Connection, expected: &Contents) -> Result<()> {
    let text = |rows: &[Row]| rows.iter().map(tuple).collect::<Vec<_>>().join(" ");
    for (table, rows) in expected {
        let found = read(connection, table)?;
        ensure!(found == *rows, "{table}\nexpected {}\nfound    {}", text(rows), text(&found));
    }
    Ok(())
}

/// After a kill, each unit must be as `before` or as `after` the undo, unless it has more rows than
/// fit into a transaction.
pub(super) fn check_whole_units(
    connection: &mut Connection,
    before: &History,
    after: &History,
    prediction: &Prediction,
    max_rows: usize,
) -> Result<()> {
    let mut found = before.clone();
    for (name, table) in &mut found.tables {
        table.rows = read(connection, name)?;
    }
    for unit in &prediction.undone {
        let ids: Vec<RowId> = before.effects(unit).into_keys().collect();
        let is_as_in = |other| ids.iter().all(|id| copies(&found, id) == copies(other, id));
        let is_large = unit.values().map(Vec::len).sum::<usize>() > max_rows;
        ensure!(is_large || is_as_in(before) || is_as_in(after), "a kill splits a unit: {ids:?}");
    }
    Ok(())
}

fn copies<'a>(history: &'a History, id: &RowId) -> Vec<&'a Row> {
    let rows = history.tables[&id.table].rows.iter();
    rows.filter(|row| history.id(&id.table, row) == *id).collect()
}
