//! Tables of integers, and changes of their rows, for tests that write binlogs by hand.

use std::ops::RangeInclusive;

use binlog_catalog::encode::{Mutation, delete_row, insert_row, update_row};
use binlog_catalog::meta::table_json;
use binlog_catalog::{ColumnType, Row, Table, TableBuilder, Value};
use binlog_types::{SchemaVersion, TableId};

/// The changes of one table in a transaction.
pub(crate) type Changes = (TableId, Vec<Mutation>);

/// A table of integers. Its key is `id`, and `columns` follow.
pub(crate) fn table(id: i64, name: &str, columns: &[&str]) -> Table {
    let mut builder = TableBuilder::new(TableId(id), name, SchemaVersion(0));
    for column in ["id"].iter().chain(columns) {
        builder = builder.column(*column, ColumnType::bigint());
    }
    with_json(builder.primary_key(&["id"]).build())
}

pub(crate) fn with_json(table: Table) -> Table {
    Table { json: table_json(&table).into(), ..table }
}

/// Changes the columns after the key. Empty values stand for a row that does not exist.
pub(crate) fn changes(
    table: &Table,
    ids: RangeInclusive<i64>,
    old: &[i64],
    new: &[i64],
) -> Changes {
    let row = |id: i64, values: &[i64]| -> Row {
        [id].iter().chain(values).map(|value| Some(Value::Int(*value))).collect()
    };
    let mutations = ids.map(|id| match (old, new) {
        ([], _) => insert_row(table, id, &row(id, new)),
        (_, []) => delete_row(table, id, &row(id, old)),
        _ => update_row(table, id, &row(id, old), &row(id, new)),
    });
    (table.id, mutations.map(Result::unwrap).collect())
}
