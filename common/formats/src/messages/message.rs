//! The Go implementation's protobuf package `slave.binlog`. Fields numbered 100 and above are our
//! extensions.
//!
//! Fields that the Go implementation always writes are `required` here, so that both produce the
//! same bytes.

#![allow(missing_docs, reason = "the names say it")]

use bytes::Bytes;
use prost::{Enumeration, Message};

use crate::files::DdlDetails;

/// A transaction, a chunk of one, or a DDL.
#[derive(Clone, PartialEq, Message)]
pub struct Binlog {
    #[prost(enumeration = "BinlogType", required, tag = "1")]
    pub tp: i32,
    #[prost(int64, required, tag = "2")]
    pub commit_ts: i64,
    #[prost(message, optional, tag = "3")]
    pub dml_data: Option<DmlData>,
    #[prost(message, optional, tag = "4")]
    pub ddl_data: Option<DdlData>,
    #[prost(message, optional, tag = "100")]
    pub transaction_details: Option<TransactionDetails>,
    #[prost(message, optional, tag = "101")]
    pub ddl_details: Option<DdlDetails>,
    /// The next record has the same commit_ts. See [`Binlog::CONTINUED`].
    #[prost(bool, tag = "102")]
    pub is_continued: bool,
}

impl Binlog {
    /// Append these bytes to an encoded message to set `is_continued`.
    pub const CONTINUED: [u8; 3] = [0xb0, 0x06, 1];

    /// Whether the message has our extension fields, which the Go implementation does not write.
    pub fn has_details(&self) -> bool {
        self.transaction_details.is_some() || self.ddl_details.is_some()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum BinlogType {
    Dml = 0,
    Ddl = 1,
}

#[derive(Clone, PartialEq, Message)]
pub struct DdlData {
    #[prost(string, optional, tag = "1")]
    pub schema_name: Option<String>,
    #[prost(string, optional, tag = "2")]
    pub table_name: Option<String>,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub ddl_query: Option<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub struct DmlData {
    #[prost(message, repeated, tag = "1")]
    pub tables: Vec<Table>,
}

/// The fields of a [`binlog_catalog::Transaction`] that the Go implementation does not write.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct TransactionDetails {
    #[prost(uint64, tag = "1")]
    pub start_ts: u64,
    #[prost(int64, tag = "2")]
    pub schema_version: i64,
    #[prost(uint64, tag = "3")]
    pub chunk_before: u64,
    #[prost(uint64, optional, tag = "4")]
    pub chunk_through: Option<u64>,
}

/// Consecutive row changes of one table.
#[derive(Clone, PartialEq, Message)]
pub struct Table {
    #[prost(string, optional, tag = "1")]
    pub schema_name: Option<String>,
    #[prost(string, optional, tag = "2")]
    pub table_name: Option<String>,
    #[prost(message, repeated, tag = "3")]
    pub column_info: Vec<ColumnInfo>,
    #[prost(message, repeated, tag = "4")]
    pub mutations: Vec<Mutation>,
    #[prost(message, repeated, tag = "5")]
    pub unique_keys: Vec<Key>,
    /// A [`crate::files::TableDetails`], compressed with deflate. Each message has it, so that a
    /// reader can begin at any message.
    #[prost(bytes = "bytes", optional, tag = "100")]
    pub definition: Option<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub struct ColumnInfo {
    #[prost(string, required, tag = "1")]
    pub name: String,
    #[prost(string, required, tag = "2")]
    pub mysql_type: String,
    #[prost(bool, required, tag = "3")]
    pub is_primary_key: bool,
    #[prost(int32, required, tag = "4")]
    pub flen: i32,
    #[prost(int32, required, tag = "5")]
    pub decimal: i32,
}

#[derive(Clone, PartialEq, Message)]
pub struct Key {
    #[prost(string, optional, tag = "1")]
    pub name: Option<String>,
    #[prost(string, repeated, tag = "2")]
    pub column_names: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Mutation {
    #[prost(enumeration = "MutationType", required, tag = "1")]
    pub tp: i32,
    /// The new row, or the deleted one.
    #[prost(message, required, tag = "2")]
    pub row: Row,
    /// The old row of an update.
    #[prost(message, optional, tag = "3")]
    pub change_row: Option<Row>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum MutationType {
    Insert = 0,
    Update = 1,
    Delete = 2,
}

#[derive(Clone, PartialEq, Message)]
pub struct Row {
    #[prost(message, repeated, tag = "1")]
    pub columns: Vec<Column>,
}

/// A value. One of the fields 1 to 6 is set.
#[derive(Clone, PartialEq, Message)]
pub struct Column {
    #[prost(bool, optional, tag = "1")]
    pub is_null: Option<bool>,
    #[prost(int64, optional, tag = "2")]
    pub int64_value: Option<i64>,
    #[prost(uint64, optional, tag = "3")]
    pub uint64_value: Option<u64>,
    #[prost(double, optional, tag = "4")]
    pub double_value: Option<f64>,
    #[prost(bytes = "bytes", optional, tag = "5")]
    pub bytes_value: Option<Bytes>,
    /// Not always UTF-8. A TIMESTAMP is in the writer's time zone.
    #[prost(bytes = "bytes", optional, tag = "6")]
    pub string_value: Option<Bytes>,
    /// The row has no value for this column. The fields 1 to 6 then hold the substitute that the Go
    /// implementation would write.
    #[prost(bool, tag = "100")]
    pub is_absent: bool,
    /// A TIMESTAMP in UTC, packed as TiDB does.
    #[prost(fixed64, optional, tag = "101")]
    pub utc_time: Option<u64>,
    /// JSON in TiDB's binary form, which keeps the types of its values.
    #[prost(bytes = "bytes", optional, tag = "102")]
    pub binary_json: Option<Bytes>,
}
