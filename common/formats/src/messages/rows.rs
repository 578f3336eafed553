//! Encodes a row message incrementally, so that only its encoded bytes are held in memory.

use binlog_catalog::{Row, RowChange, TableRef};
use binlog_types::CommitTs;
use jiff::tz::TimeZone;
use prost::Message as _;
use prost::encoding::{self, WireType};

use crate::messages::encode::{images, is_same_table};
use crate::messages::field::Field;
use crate::messages::message::{self, Binlog, BinlogType, MutationType};
use crate::messages::table;

// The numbers of the fields in `message`.
const BINLOG_DML_DATA: u32 = 3;
const DML_DATA_TABLES: u32 = 1;
const TABLE_MUTATIONS: u32 = 4;
const TABLE_UNIQUE_KEYS: u32 = 5;
const MUTATION_TP: u32 = 1;
const MUTATION_ROW: u32 = 2;
const MUTATION_CHANGE_ROW: u32 = 3;
const ROW_COLUMNS: u32 = 1;

#[derive(Debug)]
pub(crate) struct RowsMessage {
    bytes: Vec<u8>,
    max_bytes: usize,
    /// How many bytes were thrown away because the message is too large. The error names the size.
    dropped_bytes: usize,
    data_start: usize,
    table: Option<OpenTable>,
}

/// The table whose rows are being written.
#[derive(Debug)]
struct OpenTable {
    table: TableRef,
    start: usize,
    /// The unique keys, which are encoded after the rows.
    keys: Vec<message::Key>,
}

impl RowsMessage {
    pub(crate) fn new(commit_ts: CommitTs, max_bytes: usize) -> Self {
        let head = Binlog {
            tp: BinlogType::Dml.into(),
            commit_ts: commit_ts.as_i64(),
            ..Binlog::default()
        };
        let mut bytes = head.encode_to_vec();
        encoding::encode_key(BINLOG_DML_DATA, WireType::LengthDelimited, &mut bytes);
        RowsMessage { data_start: bytes.len(), bytes, max_bytes, dropped_bytes: 0, table: None }
    }

    pub(crate) fn add(&mut self, changes: &[RowChange], zone: &TimeZone) {
        let mut fields = Vec::new();
        for change in changes {
            if !self.table.as_ref().is_some_and(|open| is_same_table(&open.table, &change.table)) {
                self.begin_table(&change.table);
            }
            let (tp, first, second) = images(&change.kind);
            fields.clear();
            fields.extend(fields_of(first, &change.table, tp, zone));
            let first_count = fields.len();
            if let Some(second) = second {
                fields.extend(fields_of(second, &change.table, tp, zone));
            }
            let (first, rest) = fields.split_at(first_count);
            write_mutation(tp, first, second.map(|_| rest), &mut self.bytes);
            if self.dropped_bytes + self.bytes.len() > self.max_bytes {
                self.dropped_bytes += self.bytes.len();
                self.bytes.clear();
            }
        }
    }

    /// Returns the message, or its approximate size if it is too large.
    pub(crate) fn finish(mut self) -> Result<Vec<u8>, usize> {
        self.end_table();
        self.insert_length(self.data_start);
        let size = self.dropped_bytes + self.bytes.len();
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

    /// Inserts a varint length prefix for `bytes[start..]` at `start`.
    fn insert_length(&mut self, start: usize) {
        if self.dropped_bytes == 0 {
            let mut length = Vec::new();
            encoding::encode_varint((self.bytes.len() - start) as u64, &mut length);
            self.bytes.splice(start..start, length);
        }
    }
}

fn fields_of<'a>(
    row: &'a Row,
    table: &TableRef,
    tp: MutationType,
    zone: &TimeZone,
) -> impl Iterator<Item = Field<'a>> {
    row.iter().zip(&table.table.columns).map(move |(value, column)| match tp {
        // In an update, the Go implementation reads only the columns that a statement can set.
        MutationType::Update if !column.is_writable() => Field::Null,
        _ => Field::of(value.as_ref(), column, zone),
    })
}

/// Writes a [`message::Mutation`] as a field of its table.
fn write_mutation(
    tp: MutationType,
    row: &[Field<'_>],
    old_row: Option<&[Field<'_>]>,
    out: &mut Vec<u8>,
) {
    let sized = |row| (row, size_of_row(row));
    let rows = [(MUTATION_ROW, Some(sized(row))), (MUTATION_CHANGE_ROW, old_row.map(sized))];
    let size: usize =
        rows.iter().filter_map(|(_, row)| row.map(|(_, size)| nested_size(size))).sum();
    begin_nested(
        TABLE_MUTATIONS,
        encoding::int32::encoded_len(MUTATION_TP, &tp.into()) + size,
        out,
    );
    encoding::int32::encode(MUTATION_TP, &tp.into(), out);
    for (tag, row) in rows {
        let Some((fields, size)) = row else { continue };
        begin_nested(tag, size, out);
        for field in fields {
            begin_nested(ROW_COLUMNS, field.size(), out);
            field.write(out);
        }
    }
}

fn size_of_row(fields: &[Field<'_>]) -> usize {
    fields.iter().map(|field| nested_size(field.size())).sum()
}

/// The size of a message of `size` bytes as a field of another one.
fn nested_size(size: usize) -> usize {
    1 + encoding::encoded_len_varint(size as u64) + size
}

fn begin_nested(tag: u32, size: usize, out: &mut Vec<u8>) {
    encoding::encode_key(tag, WireType::LengthDelimited, out);
    encoding::encode_varint(size as u64, out);
}
