//! Collects the rows of one transaction, and encodes them as TiDB's `PrewriteValue`.
//!
//! The change feed does not tell the order of the statements. So the rows of each table get an
//! order in which a destination accepts them: deletes, then updates, then inserts.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use binlog_catalog::ConvertedRow;
use binlog_catalog::encode::Mutation;
use binlog_disk::Spool;
use binlog_proto::binlog::MutationType;
use binlog_types::{SchemaVersion, TableId};
use prost::encoding::{WireType, encode_key, encode_varint};

use super::payload::Payload;

/// Above this many bytes, the rows move to a temporary file.
const MEMORY_BYTES: usize = 8 << 20;
/// The kinds of changes, in the order in which they are applied, and the fields of `TableMutation`
/// that have their rows.
const KINDS: [(MutationType, u32); 3] =
    [(MutationType::DeleteRow, 6), (MutationType::Update, 3), (MutationType::Insert, 2)];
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
    in_file: Payload,
    in_memory: Vec<u8>,
    /// The number of rows of each of the [`KINDS`].
    counts: [usize; 3],
    unique_updates: UniqueUpdates,
}

/// The updates of a table that change a unique value.
///
/// One of two such rows may take the value of the other, and they may even swap their values. Then
/// no order of updates works. So if there are several, each becomes a delete and an insert.
#[derive(Debug, Default)]
enum UniqueUpdates {
    #[default]
    None,
    One {
        update: Mutation,
        split: [Mutation; 2],
    },
    Several,
}

impl TransactionRows {
    pub(super) fn add(
        &mut self,
        table: TableId,
        row: ConvertedRow,
        directory: &Path,
    ) -> io::Result<()> {
        let rows = self.tables.entry(table).or_default();
        let before = rows.in_memory.len();
        match row.split {
            None => rows.push(&row.mutation),
            Some(split) => {
                match std::mem::replace(&mut rows.unique_updates, UniqueUpdates::Several) {
                    UniqueUpdates::None => {
                        rows.unique_updates = UniqueUpdates::One { update: row.mutation, split }
                    }
                    UniqueUpdates::One { split: first, .. } => {
                        first.iter().chain(&split).for_each(|row| rows.push(row))
                    }
                    UniqueUpdates::Several => split.iter().for_each(|row| rows.push(row)),
                }
            }
        }
        self.memory += rows.in_memory.len() - before;
        if self.memory > MEMORY_BYTES { self.spool(directory) } else { Ok(()) }
    }

    fn spool(&mut self, directory: &Path) -> io::Result<()> {
        let spool = self.spool.get_or_insert_with(|| Spool::new(directory));
        for rows in self.tables.values_mut().filter(|rows| !rows.in_memory.is_empty()) {
            rows.in_file.push_span(spool.append(&std::mem::take(&mut rows.in_memory))?);
        }
        self.memory = 0;
        Ok(())
    }

    /// Returns the record's payload, an encoded `PrewriteBody`. `None`: there are no rows.
    pub(super) fn finish(self, version: SchemaVersion) -> Option<Payload> {
        if self.tables.is_empty() {
            return None;
        }
        let mut value = Payload::from(number_field(1, version.0));
        for (id, rows) in self.tables {
            append_message(&mut value, 2, rows.finish(id));
        }
        let mut body = Payload::default();
        append_message(&mut body, 5, value);
        body.push(NO_DDL);
        Some(body)
    }
}

impl TableRows {
    fn push(&mut self, mutation: &Mutation) {
        let (kind, row) = match mutation {
            Mutation::Delete(row) => (0, row),
            Mutation::Update(row) => (1, row),
            Mutation::Insert(row) => (2, row),
        };
        self.counts[kind] += 1;
        // Room for a small transaction, so that the buffer need not grow row by row.
        if self.in_memory.is_empty() {
            self.in_memory.reserve((16 * row.len()).min(8 << 10));
        }
        prost::encoding::bytes::encode(KINDS[kind].1, row, &mut self.in_memory);
    }

    fn finish(mut self, id: TableId) -> Payload {
        if let UniqueUpdates::One { update, .. } = std::mem::take(&mut self.unique_updates) {
            self.push(&update);
        }
        // The field `sequence` has the kind of each change.
        for ((kind, _), count) in KINDS.into_iter().zip(self.counts) {
            self.in_memory.extend(std::iter::repeat_n([7 << 3, kind as u8], count).flatten());
        }
        let mut mutation = Payload::from(number_field(1, id.0));
        mutation.append(self.in_file);
        mutation.push(self.in_memory);
        mutation
    }
}

fn number_field(field: u32, number: i64) -> Vec<u8> {
    let mut out = Vec::with_capacity(11);
    prost::encoding::int64::encode(field, &number, &mut out);
    out
}

fn append_message(out: &mut Payload, field: u32, message: Payload) {
    let mut head = Vec::with_capacity(11);
    encode_key(field, WireType::LengthDelimited, &mut head);
    encode_varint(message.len(), &mut head);
    out.push(head);
    out.append(message);
}
