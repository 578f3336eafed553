//! Decodes transactions that are too large for memory, chunk by chunk.
//!
//! A binlog stores a table's rows in three lists: inserted, updated and deleted rows. A fourth
//! list, the sequence, gives the order in which to read the other three. The decoder reads all four
//! lists in parallel, so it needs random access to the payload, which is kept in a file.

use std::sync::Arc;

use binlog_proto::binlog::MutationType;
use binlog_types::{CommitTs, SchemaVersion, StartTs, TableId};
use bytes::Bytes;

use super::mirrored_writes::{LOOKBACK, MirrorFilter};
use super::payload::{Content, Cursor, PayloadReader};
use super::{Interpreter, Start};
use crate::row::Plan;
use crate::undo_marks::is_undo_mark;
use crate::{ChangeKind, Chunk, Ddl, Error, RowChange, TableRef, Transaction};

/// A chunk ends once its encoded rows reach this size.
const CHUNK_BYTES: usize = 1 << 20;
/// The maximum number of rows in a chunk. Chunk boundaries must never change, because a resumed
/// sink skips the rows that it has already applied by their count.
const CHUNK_ROWS: usize = 8192;

/// The result of [`Interpreter::begin_large`].
#[derive(Debug)]
pub enum InterpretedLarge {
    /// A transaction. Read its rows with [`Interpreter::next_chunk`].
    Rows(Box<LargeTransaction>),
    /// As [`Interpreted::NeedVersion`](super::Interpreted::NeedVersion).
    NeedVersion(SchemaVersion),
    /// As [`Interpreted::EarlyIndexDrop`](super::Interpreted::EarlyIndexDrop).
    EarlyIndexDrop(Ddl),
    /// A DDL, or a transaction without rows. Read the whole payload and use
    /// [`Interpreter::interpret`].
    NoRows,
}

/// A large transaction that is being decoded.
#[derive(Debug)]
pub struct LargeTransaction {
    start_ts: StartTs,
    commit_ts: CommitTs,
    schema_version: SchemaVersion,
    payload: Arc<dyn PayloadReader>,
    /// The tables that were not decoded yet.
    tables: std::vec::IntoIter<RowLists>,
    open: Option<OpenTable>,
    /// Number of row changes decoded so far. `changes` is the total.
    decoded: u64,
    changes: u64,
}

/// The location of a table's rows in the payload.
#[derive(Clone, Copy, Debug, Default)]
struct RowLists {
    table: i64,
    end: u64,
    /// Offset of the first entry of each list: inserted, updated and deleted rows, and the
    /// sequence. 0: the list is empty.
    first_entry: [u64; 4],
    /// Length of each list.
    count: [u64; 4],
}

const INSERTED: usize = 0;
const UPDATED: usize = 1;
const DELETED: usize = 2;
const SEQUENCE: usize = 3;
/// The lists' field numbers in `TableMutation`.
const FIELDS: [u64; 4] = [2, 3, 6, 7];

/// The table that is being decoded.
#[derive(Debug)]
struct OpenTable {
    table: TableRef,
    plan: Arc<Plan>,
    rows: [Cursor; 3],
    kinds: ChangeKinds,
    remaining: u64,
    /// The index of the next change, for error messages.
    at: u64,
    /// The index at which the table's changes begin in the current chunk.
    first_in_chunk: usize,
    /// The table's last changes in the earlier chunks, newest first.
    preceding: Vec<ChangeKind>,
    mirrors: MirrorFilter,
}

/// Reads the sequence: the kinds of the changes, in the order in which they were written.
#[derive(Debug)]
struct ChangeKinds {
    cursor: Cursor,
    /// The end offset of the current packed field, whose varints have no field keys.
    packed_end: u64,
}

impl LargeTransaction {
    /// The IDs of the tables whose rows are not decoded yet.
    pub fn table_ids(&self) -> Vec<TableId> {
        self.tables.as_slice().iter().map(|rows| TableId(rows.table)).collect()
    }
}

impl Interpreter {
    /// Moves an undo's marker row into the first chunk of a large transaction. Capture mode sorts
    /// the tables by ID, so the marker may be anywhere in the record.
    #[doc(hidden)]
    pub fn put_undo_marks_first(&mut self) {
        self.puts_undo_marks_first = true;
    }

    fn has_undo_marks(&mut self, id: TableId, commit_ts: CommitTs, version: SchemaVersion) -> bool {
        // An unknown table is reported when its rows are decoded.
        let Ok(Some(table)) = self.current_table(commit_ts, id, version) else { return false };
        is_undo_mark(&table.schema, &table.table.name)
    }

    /// Starts decoding a record whose payload is too large for memory. Read all its chunks before
    /// the next call to [`Interpreter::interpret`].
    ///
    /// # Errors
    /// When the record cannot be decoded, in which case the state is unchanged.
    pub fn begin_large(
        &mut self,
        start_ts: StartTs,
        commit_ts: CommitTs,
        payload: Arc<dyn PayloadReader>,
    ) -> Result<InterpretedLarge, Error> {
        if let Start::Version(version) = self.start
            && self.history.complete_version() < version
        {
            return Ok(InterpretedLarge::NeedVersion(version));
        }
        let wrap = |source| record_error(commit_ts, "(not known yet)", "finding its rows", source);
        // In a `PrewriteBody`, field 5 is the prewrite value, and field 7 is the DDL job ID.
        let mut value = 0..0;
        let mut is_ddl = false;
        let mut cursor = Cursor::new(Arc::clone(&payload), 0, payload.len());
        while let Some((number, content)) = cursor.field().map_err(wrap)? {
            if let Content::Bytes(bytes) = content {
                if number == 5 {
                    value = cursor.at()..cursor.at() + bytes;
                }
                cursor.skip(bytes).map_err(wrap)?;
            }
            is_ddl |= number == 7 && matches!(content, Content::Number(job) if job != 0);
        }
        if is_ddl || value.is_empty() {
            return Ok(InterpretedLarge::NoRows);
        }
        // In a `PrewriteValue`, field 1 is the schema version, and field 2 is a mutation.
        let mut cursor = Cursor::new(Arc::clone(&payload), value.start, value.end);
        let mut schema_version = SchemaVersion(0);
        let mut tables = Vec::new();
        while let Some((number, content)) = cursor.field().map_err(wrap)? {
            match (number, content) {
                (1, Content::Number(version)) => {
                    schema_version = SchemaVersion(version as i64);
                    if self.history.complete_version() < schema_version {
                        return Ok(InterpretedLarge::NeedVersion(schema_version));
                    }
                }
                (2, Content::Bytes(bytes)) => {
                    let mutation = cursor.at()..cursor.at() + bytes;
                    tables.push(find_row_lists(&payload, mutation).map_err(wrap)?);
                    cursor.skip(bytes).map_err(wrap)?;
                }
                (_, Content::Bytes(bytes)) => cursor.skip(bytes).map_err(wrap)?,
                (_, Content::Number(_) | Content::Other) => {}
            }
        }
        if self.history.complete_version() < schema_version {
            return Ok(InterpretedLarge::NeedVersion(schema_version));
        }
        self.prepare_state(schema_version);
        self.apply_reloads(schema_version, commit_ts);
        let ids = tables.iter().map(|rows| TableId(rows.table));
        ids.clone().for_each(|table| self.flag_tables_of_missing_job(table, commit_ts));
        if let Some(ddl) = self.ddl_before_rows(start_ts, commit_ts, schema_version, ids)? {
            return Ok(InterpretedLarge::EarlyIndexDrop(ddl));
        }
        if self.puts_undo_marks_first {
            tables.sort_by_cached_key(|rows| {
                !self.has_undo_marks(TableId(rows.table), commit_ts, schema_version)
            });
        }
        let changes = tables.iter().map(|rows| rows.count[SEQUENCE]).sum();
        let tables = tables.into_iter();

        let large = LargeTransaction {
            start_ts,
            commit_ts,
            schema_version,
            payload,
            tables,
            open: None,
            decoded: 0,
            changes,
        };
        Ok(InterpretedLarge::Rows(Box::new(large)))
    }

    /// Returns the next chunk of a large transaction, and the encoded size of its rows; `None` at
    /// the end.
    ///
    /// # Errors
    /// When the chunk cannot be decoded, or the schema history lacks a table.
    pub fn next_chunk(
        &mut self,
        large: &mut LargeTransaction,
    ) -> Result<Option<(Transaction, usize)>, Error> {
        if large.decoded >= large.changes {
            return Ok(None);
        }
        let before = large.decoded;
        let mut changes = Vec::new();
        let mut bytes = 0;
        while changes.len() < CHUNK_ROWS && bytes < CHUNK_BYTES {
            let Some(open) = &mut large.open else {
                if !self.open_table(large, changes.len())? {
                    break;
                }
                continue;
            };
            if open.remaining == 0 {
                large.open = None;
                continue;
            }
            let commit_ts = large.commit_ts;
            let at = open.at;
            let wrap = |table: &TableRef, source| {
                let name = format!("{} ({}.{})", table.table.id, table.schema, table.table.name);
                record_error(commit_ts, &name, &format!("change {at}"), source)
            };
            let (kind, row) = open.next().map_err(|e| wrap(&open.table, e))?;
            bytes += row.len();
            let decoded = match kind {
                INSERTED => open.plan.insert(&row),
                UPDATED => open.plan.update(&row),
                _ => open.plan.delete(&row),
            };
            let kind = match decoded {
                Ok(kind) => kind,
                Err(error) => {
                    self.pass_rows(open.table.table.id, wrap(&open.table, error))?;
                    large.decoded += std::mem::take(&mut open.remaining);
                    continue;
                }
            };
            let preceding = newest_first(&changes[open.first_in_chunk..], &open.preceding);
            if let Some(kind) = open.mirrors.apply(&open.plan, kind, Some(&row), preceding) {
                self.report_lost_values(&open.table, &open.plan, commit_ts, &kind);
                let kind = self.discard_lost_rows(&open.table, &open.plan, commit_ts, kind);
                changes.extend(kind.map(|kind| RowChange { table: open.table.clone(), kind }));
            }
            open.remaining -= 1;
            open.at += 1;
            large.decoded += 1;
        }
        if let Some(open) = &mut large.open {
            let preceding = newest_first(&changes[open.first_in_chunk..], &open.preceding);
            open.preceding = preceding.take(LOOKBACK).cloned().collect();
            open.first_in_chunk = 0;
        }
        let chunk =
            Chunk { before, through: (large.decoded < large.changes).then_some(large.decoded) };
        let LargeTransaction { start_ts, commit_ts, schema_version, .. } = *large;
        Ok(Some((Transaction { start_ts, commit_ts, schema_version, chunk, changes }, bytes)))
    }

    /// The tables that the rest of a large transaction changes.
    pub fn tables_of(&self, large: &LargeTransaction) -> Vec<TableRef> {
        let ids = large.tables.as_slice().iter().map(|rows| TableId(rows.table));
        ids.filter_map(|id| self.state.as_ref()?.table(id)).collect()
    }

    /// Opens the next table. Returns false if there is none.
    fn open_table(
        &mut self,
        large: &mut LargeTransaction,
        first_in_chunk: usize,
    ) -> Result<bool, Error> {
        let Some(rows) = large.tables.next() else { return Ok(false) };
        let id = TableId(rows.table);
        let changes = rows.count[SEQUENCE];
        let Some((table, plan)) = self.plan(large.commit_ts, id, large.schema_version, changes)?
        else {
            large.decoded += changes;
            return Ok(true);
        };
        let cursor = |kind: usize| {
            let start = if rows.first_entry[kind] == 0 { rows.end } else { rows.first_entry[kind] };
            Cursor::new(Arc::clone(&large.payload), start, rows.end)
        };
        large.open = Some(OpenTable {
            mirrors: self.mirror_filter(&table.table, &plan, large.commit_ts),
            table,
            plan,
            rows: [cursor(INSERTED), cursor(UPDATED), cursor(DELETED)],
            kinds: ChangeKinds { cursor: cursor(SEQUENCE), packed_end: 0 },
            remaining: changes,
            at: 0,
            first_in_chunk,
            preceding: Vec::new(),
        });
        Ok(true)
    }
}

/// Iterates backward over a table's changes in the current chunk, and then over its last ones in
/// the `earlier` chunks.
fn newest_first<'a>(
    chunk: &'a [RowChange],
    earlier: &'a [ChangeKind],
) -> impl Iterator<Item = &'a ChangeKind> {
    chunk.iter().rev().map(|change| &change.kind).chain(earlier)
}

impl OpenTable {
    /// Reads the next change's kind and row.
    fn next(&mut self) -> Result<(usize, Bytes), Error> {
        let kind = match MutationType::try_from(self.kinds.next()?) {
            Ok(MutationType::Insert) => INSERTED,
            Ok(MutationType::Update) => UPDATED,
            Ok(MutationType::DeleteRow) => DELETED,
            // `find_row_lists` has already rejected records with these kinds.
            Ok(MutationType::DeleteId | MutationType::DeletePk) | Err(_) => {
                return Err(changed_while_reading());
            }
        };
        let cursor = self.rows.get_mut(kind).ok_or_else(changed_while_reading)?;
        while let Some((number, content)) = cursor.field()? {
            let Content::Bytes(bytes) = content else { continue };
            if FIELDS.get(kind) == Some(&number) {
                return Ok((kind, cursor.take(bytes)?));
            }
            cursor.skip(bytes)?;
        }
        Err(changed_while_reading())
    }
}

impl ChangeKinds {
    fn next(&mut self) -> Result<i32, Error> {
        loop {
            if self.cursor.at() < self.packed_end {
                return Ok(self.cursor.varint()? as i32);
            }
            match self.cursor.field()? {
                Some((number, Content::Number(kind))) if number == FIELDS[SEQUENCE] => {
                    return Ok(kind as i32);
                }
                Some((number, Content::Bytes(bytes))) if number == FIELDS[SEQUENCE] => {
                    self.packed_end = self.cursor.at() + bytes;
                }
                Some((_, Content::Bytes(bytes))) => self.cursor.skip(bytes)?,
                Some((_, Content::Number(_) | Content::Other)) => {}
                None => return Err(changed_while_reading()),
            }
        }
    }
}

/// The error for a payload that differs from what [`find_row_lists`] found.
fn changed_while_reading() -> Error {
    Error::Row("the record was changed while it was read".to_owned())
}

/// Finds a table's rows in the payload, and checks that the sequence lists each of them once.
fn find_row_lists(
    payload: &Arc<dyn PayloadReader>,
    mutation: std::ops::Range<u64>,
) -> Result<RowLists, Error> {
    let mut rows = RowLists { end: mutation.end, ..RowLists::default() };
    let mut cursor = Cursor::new(Arc::clone(payload), mutation.start, mutation.end);
    let mut listed = [0u64; 3];
    let mut unlisted = 0u64;
    let mut count_change = |rows: &mut RowLists, kind: u64| {
        rows.count[SEQUENCE] += 1;
        let slot = match MutationType::try_from(kind as i32) {
            Ok(MutationType::Insert) => INSERTED,
            Ok(MutationType::Update) => UPDATED,
            Ok(MutationType::DeleteRow) => DELETED,
            Ok(MutationType::DeleteId | MutationType::DeletePk) | Err(_) => {
                return Err(Error::row(format!("unsupported kind of change: {kind}")));
            }
        };
        listed[slot] += 1;
        Ok(())
    };
    loop {
        let at = cursor.at();
        let Some((number, content)) = cursor.field()? else { break };
        let slot = FIELDS.iter().position(|field| *field == number);
        if let Some(slot) = slot
            && rows.first_entry[slot] == 0
        {
            rows.first_entry[slot] = at;
        }
        match (slot, content) {
            (Some(SEQUENCE), Content::Number(kind)) => count_change(&mut rows, kind)?,
            (Some(SEQUENCE), Content::Bytes(bytes)) => {
                let end = cursor.at() + bytes;
                while cursor.at() < end {
                    let kind = cursor.varint()?;
                    count_change(&mut rows, kind)?;
                }
            }
            (Some(slot), Content::Bytes(bytes)) => {
                rows.count[slot] += 1;
                cursor.skip(bytes)?;
            }
            (None, Content::Number(id)) if number == 1 => rows.table = id as i64,
            (None, Content::Bytes(bytes)) => {
                unlisted += u64::from(number == 5);
                cursor.skip(bytes)?;
            }
            (_, Content::Number(_)) => unlisted += u64::from(number == 4),
            (_, Content::Other) => {}
        }
    }
    for (name, slot) in [("inserted", INSERTED), ("updated", UPDATED), ("deleted", DELETED)] {
        if listed[slot] > rows.count[slot] {
            return Err(Error::row(format!(
                "the sequence lists more {name} rows than the record has"
            )));
        }
        unlisted += rows.count[slot] - listed[slot];
    }
    if unlisted > 0 {
        return Err(Error::row(format!("{unlisted} rows are missing in the sequence")));
    }
    Ok(rows)
}

fn record_error(commit_ts: CommitTs, table: &str, what: &str, source: Error) -> Error {
    // An unreadable file does not mean that the record is corrupt.
    if let Error::SpoolFailed(_) = source {
        return source;
    }
    Error::Record {
        commit_ts,
        table: table.to_owned(),
        what: what.to_owned(),
        source: Box::new(source),
    }
}
