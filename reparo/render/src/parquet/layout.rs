//! Defines the columns of a Parquet file, and encodes a row change as one cell per column.

use std::collections::BTreeMap;

use binlog_catalog::{ChangeKind, Column, Row, RowChange, Transaction};
use binlog_types::StartTs;

use crate::parquet::cell;
use crate::parquet::kind::Kind;
use crate::parquet::names::ColumnNames;

/// The metadata columns at the start of each file.
const HEAD: [(&str, Kind); 5] = [
    ("operation", Kind::Text),
    ("time", Kind::Timestamp),
    ("commit_ts", Kind::Integer),
    ("start_ts", Kind::Integer),
    ("sequence", Kind::Integer),
];
/// The last column of each file: a JSON object with the values that do not fit their Parquet types.
pub(crate) const OTHER_VALUES: &str = "other_values";
const PREFIXES: [&str; 2] = ["old_", "new_"];

/// The table columns that one file stores.
#[derive(Debug)]
pub(crate) struct Layout(Vec<LayoutColumn>);

#[derive(Debug)]
struct LayoutColumn {
    /// The name in the table.
    column: String,
    kind: Kind,
    /// The name in the file, without a prefix.
    name: String,
}

impl Layout {
    /// Returns the layout for `change`. `table` is used only in log messages.
    pub(crate) fn new(table: &str, change: &RowChange, names: &mut ColumnNames) -> Self {
        let column = |(_, column): (usize, &Column)| {
            let kind = Kind::of(&column.ty);
            LayoutColumn {
                column: column.name.clone(),
                kind,
                name: names.get_or_assign(table, &column.name, kind),
            }
        };
        Layout(columns_with_values(change).map(column).collect())
    }

    /// Whether `change` has exactly these columns.
    pub(crate) fn fits(&self, change: &RowChange) -> bool {
        let columns =
            columns_with_values(change).map(|(_, column)| (&column.name, Kind::of(&column.ty)));
        columns.eq(self.0.iter().map(|own| (&own.column, own.kind)))
    }

    /// Returns the names and types of the file's columns, in the order of the cells.
    pub(crate) fn file_columns(&self) -> impl Iterator<Item = (String, Kind)> {
        let values = self
            .0
            .iter()
            .flat_map(|own| PREFIXES.map(|prefix| (format!("{prefix}{}", own.name), own.kind)));
        let head = HEAD.into_iter().map(|(name, kind)| (name.to_owned(), kind));
        head.chain(values).chain([(OTHER_VALUES.to_owned(), Kind::Text)])
    }

    /// Appends the cells of a change that fits this layout. Returns how many of its values went
    /// into the column [`OTHER_VALUES`].
    pub(crate) fn push_cells(
        &self,
        out: &mut Vec<u8>,
        txn: &Transaction,
        sequence: u64,
        change: &RowChange,
    ) -> u64 {
        let (operation, images) = images(change);
        cell::push(out, operation.as_bytes());
        cell::push(out, &(txn.commit_ts.ts().physical() * 1000).to_be_bytes());
        cell::push(out, &txn.commit_ts.raw().to_be_bytes());
        match txn.start_ts {
            StartTs::ZERO => cell::push_null(out),
            start_ts => cell::push(out, &start_ts.raw().to_be_bytes()),
        }
        cell::push(out, &sequence.to_be_bytes());
        let mut other_values = BTreeMap::new();
        for (own, (index, column)) in self.0.iter().zip(columns_with_values(change)) {
            for (prefix, image) in PREFIXES.into_iter().zip(images) {
                let Some(value) = image.and_then(|row| row.get(index)?.as_ref()) else {
                    cell::push_null(out);
                    continue;
                };
                if cell::push_value(out, own.kind, value, column).is_none() {
                    cell::push_null(out);
                    other_values.insert(format!("{prefix}{}", own.name), cell::text(value, column));
                }
            }
        }
        let count = other_values.len() as u64;
        match count {
            0 => cell::push_null(out),
            _ => cell::push(out, serde_json::Value::from_iter(other_values).to_string().as_bytes()),
        }
        count
    }
}

/// Returns the operation, and the row before and after it.
fn images(change: &RowChange) -> (&'static str, [Option<&Row>; 2]) {
    match &change.kind {
        ChangeKind::Insert(row) => ("insert", [None, Some(row)]),
        ChangeKind::Update { before, after } => ("update", [Some(before), Some(after)]),
        ChangeKind::Delete(row) => ("delete", [Some(row), None]),
    }
}

/// Returns the columns for which `change` has a value, with their positions. This excludes virtual
/// columns, for example.
fn columns_with_values(change: &RowChange) -> impl Iterator<Item = (usize, &Column)> {
    let (_, images) = images(change);
    change.table.table.columns.iter().enumerate().filter(move |(index, column)| {
        !column.hidden
            && images.iter().flatten().any(|row| matches!(row.get(*index), Some(Some(_))))
    })
}
