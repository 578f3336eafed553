//! Writes a message with rows piece by piece, so that only its bytes are in memory.

use binlog_catalog::{ChangeKind, Row, RowChange, TableRef};
use binlog_types::CommitTs;
use jiff::tz::TimeZone;
use prost::Message as _;
use prost::encoding::{self, WireType};

use crate::encode::{is_same, mutation};
use crate::message::{self, Binlog, BinlogType};
use crate::{table, value};

// The numbers of the fields in `message`.
const BINLOG_DML_DATA: u32 = 3;
const DML_DATA_TABLES: u32 = 1;
const TABLE_MUTATIONS: u32 = 4;
const TABLE_UNIQUE_KEYS: u32 = 5;

#[derive(Debug)]
pub(crate) struct RowsMessage {
    bytes: Vec<u8>,
    max_bytes: usize,
    /// How many bytes were thrown away because the message is too large. The error names the size.
    dropped: usize,
    data_start: usize,
    table: Option<OpenTable>,
}

/// The table whose rows are being written.
#[derive(Debug)]
struct OpenTable {
    table: TableRef,
    start: usize,
    /// These follow the rows.
    keys: Vec<message::Key>,
}

impl RowsMessage {
    pub(crate) fn new(commit_ts: CommitTs, max_bytes: usize) -> Self {
        let head = Binlog { tp: BinlogType::Dml.into(), commit_ts: commit_ts.as_i64(), ..Binlog::default() };
        let mut bytes = head.encode_to_vec();
        encoding::encode_key(BINLOG_DML_DATA, WireType::LengthDelimited, &mut bytes);
        RowsMessage { data_start: bytes.len(), bytes, max_bytes, dropped: 0, table: None }
    }

    pub(crate) fn add(&mut self, changes: &[RowChange], zone: &TimeZone) {
        for change in changes {
            if !self.table.as_ref().is_some_and(|open| is_same(&open.table, &change.table)) {
                self.begin_table(&change.table);
            }
            let is_update = matches!(change.kind, ChangeKind::Update { .. });
            let row = |row: &Row| {
                let values = row.iter().zip(&change.table.table.columns);
                let columns = values.map(|(value, column)| {
                    // In an update, the original reads only the columns that a statement can set.
                    if is_update && !column.is_writable() {
                        return message::Column { is_null: Some(true), ..message::Column::default() };
                    }
                    value::encode_plain(value.as_ref(), column, zone)
                });
                message::Row { columns: columns.collect() }
            };
            encoding::message::encode(TABLE_MUTATIONS, &mutation(&change.kind, row), &mut self.bytes);
            if self.dropped + self.bytes.len() > self.max_bytes {
                self.dropped += self.bytes.len();
                self.bytes.clear();
            }
        }
    }

    /// Returns the message, or its approximate size if it is too large.
    pub(crate) fn finish(mut self) -> Result<Vec<u8>, usize> {
        self.end_table();
        self.insert_length(self.data_start);
        let size = self.dropped + self.bytes.len();
        if size > self.max_bytes { Err(size) } else { Ok(self.bytes) }
    }

    fn begin_table(&mut self, table: &TableRef) {
        self.end_table();
        encoding::encode_key(DML_DATA_TABLES, WireType::LengthDelimited, &mut self.bytes);
        let mut head = table::encode_plain(table);
        let keys = std::mem::take(&mut head.unique_keys);
        self.table = Some(OpenTable { table: table.clone(), start: self.bytes.len(), keys });
        self.bytes.extend(head.encode_to_vec());
    }

    fn end_table(&mut self) {
        if let Some(OpenTable { start, keys, .. }) = self.table.take() {
            encoding::message::encode_repeated(TABLE_UNIQUE_KEYS, &keys, &mut self.bytes);
            self.insert_length(start);
        }
    }

    /// Puts the length of the bytes from `start` on in front of them.
    fn insert_length(&mut self, start: usize) {
        if self.dropped == 0 {
            let mut length = Vec::new();
            encoding::encode_varint((self.bytes.len() - start) as u64, &mut length);
            self.bytes.splice(start..start, length);
        }
    }
}
