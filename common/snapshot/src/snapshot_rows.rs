//! Streams all rows of a table at a snapshot, for reparo's backups, table copies and DDL undos.

use binlog_catalog::{Column, Row, TableRef, Value};

use crate::error::Error;
use crate::ranges::{AllRows, RawRow, Selection, json_columns};
use crate::reader::SnapshotReader;
use crate::text_rows::{parse_row, parse_value, print_expression, select_item};

impl SnapshotReader {
    /// Starts to read all rows of a table. Leaves out generated columns.
    pub fn rows(&mut self, table: &TableRef) -> SnapshotRows<'_> {
        self.rows_in(table, &[])
    }

    /// Like [`SnapshotReader::rows`], but only in `partitions`, unless that list is empty.
    pub fn rows_in(&mut self, table: &TableRef, partitions: &[String]) -> SnapshotRows<'_> {
        let kind = self.kind();
        self.select_all(table, partitions, |column| select_item(column, kind))
    }

    /// Like [`SnapshotReader::rows`], for [`SnapshotRows::next_raw`]: an ENUM or SET comes as its
    /// names.
    pub(crate) fn printed_rows(&mut self, table: &TableRef) -> SnapshotRows<'_> {
        self.select_all(table, &[], print_expression)
    }

    fn select_all(
        &mut self,
        table: &TableRef,
        partitions: &[String],
        expression: impl Fn(&Column) -> String,
    ) -> SnapshotRows<'_> {
        let all = &table.table.columns;
        let columns: Vec<usize> =
            (0..all.len()).filter(|offset| all[*offset].is_writable()).collect();
        let selection = Selection {
            table: table.clone(),
            columns: columns.clone(),
            select_list: columns.iter().map(|offset| expression(&all[*offset])).collect(),
            typed_json: json_columns(&table.table, Column::is_writable),
            partitions: partitions.to_vec(),
        };
        let rows = AllRows::in_server(self, selection);
        SnapshotRows { rows, columns, table: table.clone() }
    }
}

/// The rows of a table.
pub struct SnapshotRows<'a> {
    rows: AllRows<'a>,
    /// Positions of the columns that are read.
    columns: Vec<usize>,
    table: TableRef,
}

impl SnapshotRows<'_> {
    /// Returns the positions of the columns that are read.
    pub fn columns(&self) -> &[usize] {
        &self.columns
    }

    /// Returns the next row as the server sends it, with a value for each of
    /// [`SnapshotRows::columns`].
    pub(crate) async fn next_raw(&mut self) -> Result<Option<RawRow>, Error> {
        self.rows.next().await
    }

    /// Returns the next row, with one element for each column of the table. Generated columns have
    /// no value.
    ///
    /// # Errors
    /// If the connection is lost, TiDB deletes old versions that the snapshot needs, or a value
    /// does not fit its column's type.
    pub async fn next(&mut self) -> Result<Option<Row>, Error> {
        let Some(row) = self.rows.next().await? else { return Ok(None) };
        let value = |place, column: &Column| match (row.typed_json(place), row.text(place, column))
        {
            (Some(json), _) => Ok(Value::Json(json.clone())),
            (None, Some(text)) => parse_value(&text, column),
            (None, None) => Ok(Value::Null),
        };
        parse_row(&self.table, &self.columns, value).map(Some)
    }
}
