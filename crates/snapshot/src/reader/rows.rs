//! Reads all rows of a table in one query.

use binlog_catalog::{Column, Row, TableRef, Value};
use binlog_database::names::{backtick, mysql_table};

use super::SnapshotReader;
use crate::error::Error;
use crate::text_rows::{TextRows, parse_row, parse_value, print_expression, read_expression, text};

impl SnapshotReader {
    /// Starts to read all rows of a table. Leaves out generated columns.
    pub fn rows(&mut self, table: &TableRef) -> SnapshotRows<'_> {
        self.rows_in(table, &[])
    }

    /// Like [`SnapshotReader::rows`], but only in `partitions`, unless that list is empty.
    pub fn rows_in(&mut self, table: &TableRef, partitions: &[String]) -> SnapshotRows<'_> {
        let kind = self.kind;
        self.select_all(table, partitions, |column| read_expression(column, kind))
    }

    /// Like [`SnapshotReader::rows`], for [`SnapshotRows::next_texts`]: an ENUM or SET comes as its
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
        let list: Vec<String> = columns.iter().map(|offset| expression(&all[*offset])).collect();
        let mut name = mysql_table(&table.schema, &table.table.name);
        if !partitions.is_empty() {
            let quoted: Vec<String> = partitions.iter().map(|name| backtick(name)).collect();
            name += &format!(" PARTITION ({})", quoted.join(", "));
        }
        let rows = self.stream(format!("SELECT {} FROM {name}", list.join(", ")));
        SnapshotRows { rows, columns, table: table.clone() }
    }
}

/// The rows of a table.
pub struct SnapshotRows<'a> {
    rows: TextRows<'a>,
    /// Positions of the columns that are read.
    columns: Vec<usize>,
    table: TableRef,
}

impl SnapshotRows<'_> {
    /// Returns the positions of the columns that are read.
    pub fn columns(&self) -> &[usize] {
        &self.columns
    }

    /// Returns the next row as the server sends it: one text for each column in
    /// [`SnapshotRows::columns`].
    ///
    /// # Errors
    /// If the connection is lost, or TiDB deletes old versions that the snapshot needs.
    pub async fn next_texts(&mut self) -> Result<Option<Vec<Option<Vec<u8>>>>, Error> {
        let texts = |row| {
            (0..self.columns.len()).map(|index| text(&row, index).map(<[u8]>::to_vec)).collect()
        };
        Ok(self.rows.next().await?.map(texts))
    }

    /// Returns the next row, with one element for each column of the table. Generated columns have
    /// no value.
    ///
    /// # Errors
    /// As [`SnapshotRows::next_texts`], and if a value does not fit its column's type.
    pub async fn next(&mut self) -> Result<Option<Row>, Error> {
        let Some(row) = self.rows.next().await? else { return Ok(None) };
        let value = |place, column: &Column| {
            text(&row, place).map_or(Ok(Value::Null), |text| parse_value(text, column))
        };
        parse_row(&self.table, &self.columns, value).map(Some)
    }
}
