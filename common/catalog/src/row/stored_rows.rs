//! Decodes selected columns from the rows that a TiKV scan returns. The pump uses this to save the
//! data that a DDL has removed, and `reparo undo -with-ddl` to read those saved copies.

use std::sync::Arc;

use bytes::Bytes;

use super::{Plan, RowBuffer, RowConverter, RowKind};
use crate::codec::Reader;
use crate::{Error, Row, Table};

/// A decoder for one version of a table. `handle` is the part of a row's key after `_r`.
#[derive(Debug)]
pub struct StoredRows {
    converter: RowConverter,
    buffer: RowBuffer,
    plan: Plan,
}

impl StoredRows {
    /// Creates a decoder for the columns with these IDs.
    ///
    /// # Errors
    /// When the table is invalid.
    pub fn new(table: &Arc<Table>, columns: &[i64]) -> Result<Self, Error> {
        Ok(StoredRows {
            converter: RowConverter::of_columns(table, None, |column| columns.contains(&column.id)),
            buffer: RowBuffer::default(),
            plan: Plan::new(Arc::clone(table), Arc::clone(table))?,
        })
    }

    /// Returns a stored row reduced to the selected columns, in TiDB's old row format.
    ///
    /// # Errors
    /// When the row cannot be decoded.
    pub fn reduce(&mut self, handle: &[u8], value: &[u8]) -> Result<Bytes, Error> {
        let mut reduced = Vec::new();
        if let Some(row) = self.buffer.convert(&self.converter, handle, Some(value), None)? {
            row.encode(RowKind::Delete, &mut reduced);
        }
        Ok(reduced.into())
    }

    /// Returns the selected values, indexed by column position.
    ///
    /// # Errors
    /// When the row cannot be decoded.
    pub fn decode(&mut self, handle: &[u8], value: &[u8]) -> Result<Row, Error> {
        let reduced = self.reduce(handle, value)?;
        self.plan.read_row(&mut Reader::new(reduced))
    }
}
