//! Encodes events as the payloads of binlog files. `pb_binlog.proto` describes them.
//!
//! This writes the protobuf fields directly. Building messages would allocate several times for
//! each value.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::mem;
use std::sync::Arc;

use binlog_catalog::codec::{Datum, PackedTime};
use binlog_catalog::{ChangeKind, Column, Ddl, RowChange, TableRef, TimeKind, Transaction, Value};
use binlog_proto::pb_binlog::{self, BinlogType, ColumnFlag, EventType};
use binlog_types::{ClusterId, CommitTs, Doubt, TableId};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, sint32};

use crate::files::DdlDetails;
use crate::files::record_details::{RecordDetails, RowDetails};

pub(crate) const BINLOG_DML_DATA: u32 = 3;
const DML_DATA_EVENTS: u32 = 1;
const EVENT_SCHEMA_NAME: u32 = 1;
const EVENT_TABLE_NAME: u32 = 2;
const EVENT_TYPE: u32 = 3;
const EVENT_ROW: u32 = 4;
const COLUMN_VALUE: ValueFields = ValueFields { value: 4, utc_offset: 101 };
const COLUMN_CHANGED_VALUE: ValueFields = ValueFields { value: 5, utc_offset: 102 };

/// The protobuf field numbers for one value of a column.
struct ValueFields {
    value: u32,
    utc_offset: u32,
}

/// What the record after the current one contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NextRecord {
    SameTransaction,
    OtherEvent,
}

#[derive(Debug)]
pub(crate) struct Encoder {
    /// The time zone in which TIMESTAMPs are written.
    zone: TimeZone,
    pub(crate) cluster: ClusterId,
    /// The tables whose definitions are already in the current file.
    layouts: HashMap<TableId, Layout>,
    file_index: u64,
    /// The early index drops that the next record will carry. After a restart, the writer skips the
    /// written records by their count. A restarted drainer may drop other indexes early, so these
    /// drops must not be records of their own.
    early_index_drops: Vec<DdlDetails>,
}

/// The fields that are the same in all rows of a table, already encoded.
#[derive(Debug)]
struct Layout {
    table: TableRef,
    names: Vec<u8>,
    columns: Vec<Vec<u8>>,
    details: Vec<u8>,
}

impl Encoder {
    pub(crate) fn new(zone: TimeZone) -> Self {
        Encoder {
            zone,
            cluster: ClusterId(0),
            layouts: HashMap::new(),
            file_index: 0,
            early_index_drops: Vec::new(),
        }
    }

    /// The fields that every record has.
    fn details(&self) -> RecordDetails {
        RecordDetails { cluster: self.cluster.0, ..RecordDetails::default() }
    }

    /// Clears the layouts, so that each table's definition is written again before its next row.
    pub(crate) fn forget_tables(&mut self) {
        self.layouts.clear();
    }

    pub(crate) fn add_early_index_drop(&mut self, ddl: &Ddl) {
        self.early_index_drops.push(ddl.into());
    }

    /// Appends the whole payload of a DDL.
    pub(crate) fn put_ddl(&mut self, ddl: &Ddl, query: String, out: &mut Vec<u8>) {
        let ddl_query = Some(query.into());
        out.extend(
            pb_binlog::Binlog { ddl_query, ..head(BinlogType::Ddl, ddl.commit_ts) }.encode_to_vec(),
        );
        let ddls = self.early_index_drops.drain(..).chain([DdlDetails::from(ddl)]).collect();
        out.extend(
            RecordDetails { start_ts: ddl.start_ts.raw(), ddls, ..self.details() }.encode_to_vec(),
        );
    }

    /// Appends the start of the payload of a transaction, for the file with the number
    /// `file_index`.
    pub(crate) fn put_transaction_start(
        &mut self,
        transaction: &Transaction,
        file_index: u64,
        out: &mut Vec<u8>,
    ) {
        if self.file_index != file_index {
            self.file_index = file_index;
            self.forget_tables();
        }
        let details = RecordDetails {
            start_ts: transaction.start_ts.raw(),
            schema_version: transaction.schema_version.0,
            ddls: mem::take(&mut self.early_index_drops),
            ..self.details()
        };
        out.extend(head(BinlogType::Dml, transaction.commit_ts).encode_to_vec());
        out.extend(details.encode_to_vec());
    }

    /// Writes the payload of a transaction that has a suspect flag instead of rows.
    pub(crate) fn put_doubt(&self, commit_ts: CommitTs, doubt: &Doubt, out: &mut Vec<u8>) {
        let details = RecordDetails {
            dml_data: Some(Default::default()),
            start_ts: commit_ts.raw(),
            doubt: Some(serde_json::json!(doubt).to_string()),
            ..self.details()
        };
        out.extend(head(BinlogType::Dml, commit_ts).encode_to_vec());
        out.extend(details.encode_to_vec());
    }

    /// Appends row changes to the payload of a transaction. Protobuf merges the results of several
    /// calls.
    ///
    /// Returns the size of the rows alone. It does not depend on which definitions the file already
    /// has.
    pub(crate) fn put_changes(&mut self, changes: &[RowChange], out: &mut Vec<u8>) -> u64 {
        let mut row_bytes = 0;
        for changes in changes.chunk_by(|a, b| is_same_table(&a.table, &b.table)) {
            let Some(RowChange { table, .. }) = changes.first() else { continue };
            binlog_catalog::packed::limit_cache(&mut self.layouts);
            let layout = match self.layouts.entry(table.table.id) {
                Entry::Occupied(known) if is_same_table(&known.get().table, table) => {
                    known.into_mut()
                }
                entry => {
                    let details =
                        RecordDetails { tables: vec![table.into()], ..RecordDetails::default() };
                    out.extend(details.encode_to_vec());
                    entry.insert_entry(Layout::new(table)).into_mut()
                }
            };
            let start = out.len();
            put_nested(BINLOG_DML_DATA, out, |out| {
                for RowChange { kind, .. } in changes {
                    put_nested(DML_DATA_EVENTS, out, |out| layout.put_event(kind, &self.zone, out));
                }
            });
            row_bytes += (out.len() - start) as u64;
        }
        row_bytes
    }

    /// Appends the flag that the next record has the same commit_ts. A second flag says whether
    /// that record continues this transaction.
    pub(crate) fn put_continuation(next: NextRecord, out: &mut Vec<u8>) {
        let is_continued = next == NextRecord::SameTransaction;
        let details =
            RecordDetails { is_continued, shares_commit_ts: true, ..RecordDetails::default() };
        out.extend(details.encode_to_vec());
    }
}

fn is_same_table(a: &TableRef, b: &TableRef) -> bool {
    a.schema == b.schema && (Arc::ptr_eq(&a.table, &b.table) || a.table == b.table)
}

fn head(tp: BinlogType, commit_ts: CommitTs) -> pb_binlog::Binlog {
    let tp = tp as i32;
    let commit_ts = commit_ts.as_i64();
    pb_binlog::Binlog { tp, commit_ts, has_details: Some(true), ..pb_binlog::Binlog::default() }
}

impl Layout {
    fn new(table: &TableRef) -> Self {
        let key = table.table.key_columns().unwrap_or_default();
        let column = |(offset, column): (usize, &Column)| {
            let flags = [
                (key.contains(&offset), ColumnFlag::Key),
                (column.is_generated(), ColumnFlag::Generated),
                (column.ty.is_unsigned() && column.ty.is_integer(), ColumnFlag::Unsigned),
            ];
            let flags: u32 =
                flags.iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| *flag as u32).sum();
            let fields = pb_binlog::Column {
                name: column.name.clone(),
                tp: Some(vec![column.ty.tp].into()),
                mysql_type: column.ty.name().to_owned(),
                flags: (flags != 0).then_some(flags),
                ..pb_binlog::Column::default()
            };
            fields.encode_to_vec()
        };
        let mut names = Vec::new();
        put_nested(EVENT_SCHEMA_NAME, &mut names, |out| out.extend(table.schema.as_bytes()));
        put_nested(EVENT_TABLE_NAME, &mut names, |out| out.extend(table.table.name.as_bytes()));
        let columns = table.table.columns.iter().enumerate().map(column).collect();
        Layout {
            table: table.clone(),
            names,
            columns,
            details: RowDetails::of(&table.table).encode_to_vec(),
        }
    }

    fn put_event(&self, kind: &ChangeKind, zone: &TimeZone, out: &mut Vec<u8>) {
        let (tp, row, changed_row) = match kind {
            ChangeKind::Insert(row) => (EventType::Insert, row, None),
            ChangeKind::Update { before, after } => (EventType::Update, before, Some(after)),
            ChangeKind::Delete(row) => (EventType::Delete, row, None),
        };
        out.extend(&self.names);
        out.extend(&self.details);
        encode_key(EVENT_TYPE, WireType::Varint, out);
        encode_varint(tp as u64, out);
        let columns = self.table.table.columns.iter().zip(&self.columns).zip(row);
        for (offset, ((column, fields), value)) in columns.enumerate() {
            // These are the columns that the Go version writes.
            let (value, changed_value) = match (value, changed_row) {
                (Some(value), None) => (value, None),
                (None, None) if tp == EventType::Insert && column.is_generated() => {
                    (&Value::Null, None)
                }
                (Some(value), Some(changed)) if column.is_writable() => match changed.get(offset) {
                    Some(Some(changed_value)) => (value, Some(changed_value)),
                    _ => continue,
                },
                _ => continue,
            };
            put_nested(EVENT_ROW, out, |out| {
                out.extend(fields);
                put_value(COLUMN_VALUE, value, column, zone, out);
                if let Some(value) = changed_value {
                    put_value(COLUMN_CHANGED_VALUE, value, column, zone, out);
                }
            });
        }
    }
}

fn put_value(
    fields: ValueFields,
    value: &Value,
    column: &Column,
    zone: &TimeZone,
    out: &mut Vec<u8>,
) {
    let datum = match value {
        Value::Null => Datum::Null,
        Value::Int(number) | Value::Year(number) => Datum::Int(*number),
        Value::UInt(number) | Value::Enum(number) | Value::Set(number) | Value::Bit(number) => {
            Datum::UInt(*number)
        }
        Value::Float(number) => Datum::Float(f64::from(*number)),
        Value::Double(number) => Datum::Float(*number),
        Value::Text(bytes) | Value::Bytes(bytes) => Datum::Bytes(bytes.clone()),
        Value::Time { kind: TimeKind::Timestamp, packed, fsp }
            if let Some((time, offset)) = in_zone(*packed, zone) =>
        {
            sint32::encode(fields.utc_offset, &offset, out);
            Datum::Bytes(time.text(TimeKind::Timestamp, *fsp).into())
        }
        Value::Time { .. } | Value::Duration { .. } | Value::Decimal(_) | Value::Json(_) => {
            Datum::Bytes(value.to_text(column).unwrap_or_default().into())
        }
    };
    put_nested(fields.value, out, |out| datum.encode(out));
}

/// Converts a TIMESTAMP from UTC to `zone`. Returns the local time and the zone's offset in
/// seconds. Returns `None` if the offset is 0 or the value cannot be converted.
pub fn in_zone(packed: u64, zone: &TimeZone) -> Option<(PackedTime, i32)> {
    let utc = PackedTime::unpack(packed).ok()?;
    let seconds = utc.seconds()?;
    let offset = zone.to_offset(Timestamp::from_second(seconds).ok()?).seconds();
    if offset == 0 {
        return None;
    }
    Some((PackedTime::of_seconds(seconds + i64::from(offset), utc.micros)?, offset))
}

/// Appends a field with the bytes that `put_contents` appends.
fn put_nested(field: u32, out: &mut Vec<u8>, put_contents: impl FnOnce(&mut Vec<u8>)) {
    encode_key(field, WireType::LengthDelimited, out);
    // Most lengths take one byte. For a longer one, the contents must move.
    let length_at = out.len();
    out.push(0);
    put_contents(out);
    let end = out.len();
    let length = (out.len() - length_at - 1) as u64;
    let length_bytes = encoded_len_varint(length);
    if length_bytes > 1 {
        out.resize(end + length_bytes - 1, 0);
        out.copy_within(length_at + 1..end, length_at + length_bytes);
    }
    encode_varint(length, &mut &mut out[length_at..]);
}
