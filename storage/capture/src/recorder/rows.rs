//! Collects the rows of one transaction, and encodes them as TiDB's `PrewriteValue`.
//!
//! The change feed does not preserve statement order, so each table's rows are put in an order that
//! the downstream can apply: deletes, then updates, then inserts.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use binlog_catalog::row::{BufferedRow, RowKind};
use binlog_fs::{Span, Spool};
use binlog_proto::binlog::MutationType;
use binlog_types::{SchemaVersion, TableId};
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, int64, key_len};

use super::payload::Payload;

/// Above this many bytes, the rows are spilled to a temporary file.
const MEMORY_BYTES: usize = 8 << 20;
/// The kinds of changes, in the order in which they are applied.
const KINDS: [(RowKind, MutationType); 3] = [
    (RowKind::Delete, MutationType::DeleteRow),
    (RowKind::Update, MutationType::Update),
    (RowKind::Insert, MutationType::Insert),
];
/// What an update becomes when it is split.
const SPLIT: [RowKind; 2] = [RowKind::Delete, RowKind::Insert];
/// `ddl_job_id` and `ddl_schema_state` of a `PrewriteBody`, both 0.
const NO_DDL: &[u8] = &[7 << 3, 0, 8 << 3, 0];

#[derive(Debug, Default)]
pub(super) struct TransactionRows {
    tables: BTreeMap<TableId, TableRows>,
    /// The bytes in all `TableRows::in_memory`.
    memory: usize,
    spool: Option<Spool>,
}

/// The fields of a `TableMutation`. Protocol buffers allow the three lists of rows to be mixed.
#[derive(Debug, Default)]
struct TableRows {
    in_file: Vec<Span>,
    in_memory: Vec<u8>,
    /// The number of rows by their [`RowKind`].
    counts: [usize; 3],
    unique_updates: UniqueUpdates,
}

/// The updates of a table that change a unique value.
///
/// One such row may take over the value of another, or two rows may even swap values, in which case
/// no order of updates avoids a duplicate key. If there are several such updates, each is therefore
/// split into a delete and an insert.
#[derive(Debug, Default)]
enum UniqueUpdates {
    #[default]
    None,
    /// The row in both forms, as encoded fields.
    One {
        update: Vec<u8>,
        split: Vec<u8>,
    },
    Several,
}

impl TransactionRows {
    pub(super) fn add(
        &mut self,
        table: TableId,
        row: &BufferedRow<'_>,
        directory: &Path,
    ) -> io::Result<()> {
        let rows = self.tables.entry(table).or_default();
        let before = rows.in_memory.len();
        if row.changes_unique_value {
            rows.push_unique_update(row);
        } else {
            rows.push(row, row.kind);
        }
        self.memory += rows.in_memory.len() - before;
        if self.memory > MEMORY_BYTES { self.spool(directory) } else { Ok(()) }
    }

    fn spool(&mut self, directory: &Path) -> io::Result<()> {
        let spool = self.spool.get_or_insert_with(|| Spool::new(directory));
        for rows in self.tables.values_mut().filter(|rows| !rows.in_memory.is_empty()) {
            rows.in_file.push(spool.append(&std::mem::take(&mut rows.in_memory))?);
        }
        self.memory = 0;
        Ok(())
    }

    /// Returns the record's payload, an encoded `PrewriteBody`, or `None` if there are no rows.
    pub(super) fn finish(mut self, version: SchemaVersion) -> Option<Payload> {
        if self.tables.is_empty() {
            return None;
        }
        let mut value_len = int64::encoded_len(1, &version.0) as u64;
        for (id, rows) in &mut self.tables {
            rows.finish();
            value_len += field_len(2, rows.encoded_len(*id));
        }
        let len = field_len(5, value_len) as usize + NO_DDL.len();
        let mut body =
            Payload::from(Vec::with_capacity(if self.spool.is_none() { len } else { 0 }));
        put_field_head(5, value_len, &mut body.tail);
        int64::encode(1, &version.0, &mut body.tail);
        for (id, rows) in self.tables {
            put_field_head(2, rows.encoded_len(id), &mut body.tail);
            int64::encode(1, &id.0, &mut body.tail);
            rows.in_file.into_iter().for_each(|span| body.push_span(span));
            body.tail.extend_from_slice(&rows.in_memory);
        }
        body.tail.extend_from_slice(NO_DDL);
        Some(body)
    }
}

impl TableRows {
    fn push(&mut self, row: &BufferedRow<'_>, kind: RowKind) {
        self.counts[kind as usize] += 1;
        // Reserve enough for a small transaction, so that the buffer does not grow row by row.
        if self.in_memory.is_empty() {
            self.in_memory.reserve((16 * row.encoded_len(kind)).min(8 << 10));
        }
        put_row(row, kind, &mut self.in_memory);
    }

    fn push_unique_update(&mut self, row: &BufferedRow<'_>) {
        match std::mem::replace(&mut self.unique_updates, UniqueUpdates::Several) {
            UniqueUpdates::None => {
                let mut update = Vec::new();
                let mut split = Vec::new();
                put_row(row, RowKind::Update, &mut update);
                SPLIT.into_iter().for_each(|kind| put_row(row, kind, &mut split));
                self.unique_updates = UniqueUpdates::One { update, split };
                return;
            }
            UniqueUpdates::One { split, .. } => self.push_encoded(&split, &SPLIT),
            UniqueUpdates::Several => {}
        }
        SPLIT.into_iter().for_each(|kind| self.push(row, kind));
    }

    fn push_encoded(&mut self, fields: &[u8], kinds: &[RowKind]) {
        kinds.iter().for_each(|kind| self.counts[*kind as usize] += 1);
        self.in_memory.extend_from_slice(fields);
    }

    /// Adds the fields that had to wait for the last row.
    fn finish(&mut self) {
        if let UniqueUpdates::One { update, .. } = std::mem::take(&mut self.unique_updates) {
            self.push_encoded(&update, &[RowKind::Update]);
        }
        // The field `sequence` has the kind of each change.
        for (kind, number) in KINDS {
            let count = self.counts[kind as usize];
            self.in_memory.extend(std::iter::repeat_n([7 << 3, number as u8], count).flatten());
        }
    }

    fn encoded_len(&self, id: TableId) -> u64 {
        let in_file: u64 = self.in_file.iter().map(Span::len).sum();
        in_file + (int64::encoded_len(1, &id.0) + self.in_memory.len()) as u64
    }
}

/// Appends a row as a field of `TableMutation`.
fn put_row(row: &BufferedRow<'_>, kind: RowKind, out: &mut Vec<u8>) {
    let field = match kind {
        RowKind::Insert => 2,
        RowKind::Update => 3,
        RowKind::Delete => 6,
    };
    let len = row.encoded_len(kind) as u64;
    out.reserve(field_len(field, len) as usize);
    put_field_head(field, len, out);
    row.encode(kind, out);
}

/// Writes the tag and length of a field whose content has `len` bytes.
fn put_field_head(field: u32, len: u64, out: &mut Vec<u8>) {
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(len, out);
}

/// The encoded length of such a field, including its tag and length.
fn field_len(field: u32, len: u64) -> u64 {
    (key_len(field) + encoded_len_varint(len)) as u64 + len
}
