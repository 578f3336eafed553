//! The fields that our drainer adds to `pb_binlog.Binlog`, so that a reader gets the same events as
//! from a pump. The Go implementation ignores them.
//!
//! Each file defines a table before its first row, and again when the table has changed, so every
//! file is self-contained.

use binlog_catalog::Table;
use prost::Message;

use crate::files::{DdlDetails, TableDetails};

/// Our fields of a payload. The same bytes decode as this message and as `pb_binlog.Binlog`,
/// because each ignores the other's fields.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RecordDetails {
    #[prost(message, optional, tag = "3")]
    pub(crate) dml_data: Option<RowsDetails>,
    #[prost(uint64, tag = "101")]
    pub(crate) start_ts: u64,
    #[prost(int64, tag = "102")]
    pub(crate) schema_version: i64,
    /// Definitions for the rows of this record, and of later ones in the file.
    #[prost(message, repeated, tag = "103")]
    pub(crate) tables: Vec<TableDetails>,
    /// The early index drops before the record, and then the record's own DDL.
    #[prost(message, repeated, tag = "104")]
    pub(crate) ddls: Vec<DdlDetails>,
    /// The next record has more rows of this transaction.
    #[prost(bool, tag = "105")]
    pub(crate) is_continued: bool,
    /// The next record has the same commit_ts.
    #[prost(bool, tag = "106")]
    pub(crate) shares_commit_ts: bool,
    /// A suspect flag as JSON, in a record without rows. This is version 1; another one needs a new
    /// tag.
    #[prost(string, optional, tag = "107")]
    pub(crate) doubt: Option<String>,
    /// The upstream cluster. 0 in the records of 0.4.0 and earlier.
    #[prost(uint64, tag = "108")]
    pub(crate) cluster: u64,
}

/// Our fields of a `pb_binlog.DMLData`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RowsDetails {
    #[prost(message, repeated, tag = "1")]
    pub(crate) events: Vec<RowDetails>,
}

/// Our fields of a `pb_binlog.Event`. They identify the table definition of the row.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct RowDetails {
    #[prost(int64, tag = "100")]
    pub(crate) table_id: i64,
    #[prost(int64, tag = "101")]
    pub(crate) table_version: i64,
}

impl RowDetails {
    pub(crate) fn of(table: &Table) -> Self {
        RowDetails { table_id: table.id.0, table_version: table.version.0 }
    }
}
