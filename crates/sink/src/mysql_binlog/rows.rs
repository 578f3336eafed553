//! Writes the row changes of a transaction as row events.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::io;
use std::sync::Arc;

use binlog_catalog::{ChangeKind, Column, Row, RowChange, TableRef, Transaction, Value};
use binlog_database::literal::{decode_text, is_latin1};
use binlog_formats::mysql_binlog::event::kind;
use binlog_formats::mysql_binlog::{TableMap, Writer};
use binlog_types::{RecordId, TableId};

use crate::ddl::dialect::Dialect;
use crate::ddl::stored_type;
use crate::dml::placeholder::with_placeholders;
use crate::position::RowProgress;
use crate::sql::layout::Layout;

/// A row event is finished once it reaches this size.
const EVENT_BYTES: usize = 64 << 10;

/// Encodes row events, and caches the table map of each table.
#[derive(Debug, Default)]
pub(super) struct RowEncoder {
    tables: HashMap<TableId, MappedTable>,
    /// The body of the unfinished event.
    body: Vec<u8>,
    /// The table id and column bitmaps that an event needs for the current row.
    header: Vec<u8>,
}

/// Which image of a change a row is.
#[derive(Clone, Copy)]
enum Side {
    Before,
    /// The progress identifies the change, and seeds its placeholders.
    After(RowProgress),
}

#[derive(Debug)]
struct MappedTable {
    layout: Layout,
    map: TableMap,
    has_latin1: bool,
}

fn is_same_table(a: &TableRef, b: &TableRef) -> bool {
    Arc::ptr_eq(&a.table, &b.table) && a.schema == b.schema
}

impl RowEncoder {
    pub(super) fn forget(&mut self, table: &TableRef) {
        self.tables.remove(&table.table.id);
    }

    /// Appends the changes of `transaction` to the open group. Consecutive rows share an event if
    /// they have the same table, kind of change and columns.
    pub(super) fn write(
        &mut self,
        writer: &mut Writer,
        dialect: &Dialect,
        transaction: &Transaction,
        replace_unstorable_chars: bool,
    ) -> io::Result<()> {
        let record = RecordId { commit_ts: transaction.commit_ts, start_ts: transaction.start_ts };
        let mut progress = RowProgress { record, applied_changes: transaction.chunk.before };
        for changes in transaction.changes.chunk_by(|a, b| is_same_table(&a.table, &b.table)) {
            let Some(RowChange { table, .. }) = changes.first() else { continue };
            binlog_catalog::packed::limit_cache(&mut self.tables);
            let mapped = self
                .tables
                .entry(table.table.id)
                .or_insert_with(|| MappedTable::new(dialect, table));
            if !is_same_table(&mapped.layout.table, table) {
                *mapped = MappedTable::new(dialect, table);
            }
            let body = &mut self.body;
            let header = &mut self.header;
            let mut open_kind = 0;
            // The after images of the keyless updates in the unfinished event.
            let mut updated_rows = HashSet::new();
            for change in changes {
                progress.applied_changes += 1;
                let (kind, before, after) = match &change.kind {
                    ChangeKind::Insert(row) => (kind::WRITE_ROWS, None, Some(row)),
                    ChangeKind::Update { before, after } => {
                        (kind::UPDATE_ROWS, Some(before), Some(after))
                    }
                    ChangeKind::Delete(row) => (kind::DELETE_ROWS, Some(row), None),
                };
                let images = [
                    before.map(|row| mapped.full_image(row, Side::Before)),
                    after.map(|row| mapped.full_image(row, Side::After(progress))),
                ];
                header.clear();
                mapped.map.put_rows_start(header, images.iter().flatten().map(AsRef::as_ref));
                // A replica looks up all keyless rows of an event in one pass, so it would miss a
                // second update of a row. Such an update must start a new event.
                let is_keyless = mapped.layout.key_offsets.is_none();
                let keyless_update = if is_keyless { before.zip(after) } else { None };
                let changes_again = keyless_update
                    .is_some_and(|(before, _)| updated_rows.contains(&mapped.bytes_of(before)));
                if kind != open_kind
                    || changes_again
                    || body.len() >= EVENT_BYTES
                    || !body.starts_with(header)
                {
                    mapped.finish_event(writer, open_kind, body)?;
                    open_kind = kind;
                    body.extend_from_slice(header);
                    updated_rows.clear();
                }
                if let Some((_, after)) = keyless_update {
                    updated_rows.insert(mapped.bytes_of(after));
                }
                for image in images.iter().flatten() {
                    let encoded = mapped.map.put_row(body, image, replace_unstorable_chars);
                    encoded.map_err(|offset| {
                        let at = mapped.layout.location_at(record.commit_ts);
                        let column = &table.table.columns[offset].name;
                        io::Error::other(format!(
                            "{at}: MySQL cannot hold a value of column `{column}`. \
                             -accept-doubts-through {} replaces invalid characters, and `binlogctl \
                             skip` leaves the transaction out",
                            record.commit_ts
                        ))
                    })?;
                }
            }
            mapped.finish_event(writer, open_kind, body)?;
        }
        Ok(())
    }
}

impl MappedTable {
    fn new(dialect: &Dialect, table: &TableRef) -> Self {
        let map = TableMap::new(table, |column| stored_type(dialect, &table.table, column));
        MappedTable {
            layout: Layout::new(table),
            map,
            has_latin1: table.table.columns.iter().any(is_latin1),
        }
    }

    /// Encodes a row, so that equal rows can be found in a set.
    fn bytes_of(&self, row: &Row) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        self.map.put_row(&mut bytes, row, true).ok()?;
        Some(bytes)
    }

    fn finish_event(&self, writer: &mut Writer, kind: u8, body: &mut Vec<u8>) -> io::Result<()> {
        if !body.is_empty() {
            writer.add(kind::TABLE_MAP, self.map.body())?;
            writer.add(kind, body)?;
            body.clear();
        }
        Ok(())
    }

    /// Fills in the values that a row lacks, because most clients need full images. Also converts
    /// latin1 bytes to UTF-8.
    fn full_image<'a>(&self, row: &'a Row, side: Side) -> Cow<'a, Row> {
        if !self.has_latin1 && row.iter().all(Option::is_some) {
            return Cow::Borrowed(row);
        }
        let layout = &self.layout;
        let table = &self.layout.table.table;
        // Without a key, a replica finds the row by all values of the before image. An invented
        // value would make that search fail.
        let may_fill = match side {
            Side::Before => layout.key_offsets.is_some() && layout.has_key_values(row),
            Side::After(_) => true,
        };
        let mut row = match side {
            Side::Before => row.clone(),
            Side::After(progress) => with_placeholders(layout, row, progress),
        };
        let is_indexed = |column: &Column| {
            table
                .indexes
                .iter()
                .flat_map(|index| &index.columns)
                .any(|part| part.offset == column.offset)
        };
        for (value, column) in row.iter_mut().zip(&table.columns) {
            match value {
                Some(Value::Text(bytes))
                    if is_latin1(column) && std::str::from_utf8(bytes).is_err() =>
                {
                    *bytes = decode_text(bytes, column).into()
                }
                // Leave the value out, so that the replica computes it. It would store an invented
                // one.
                None if column.is_generated()
                    && (column.generated_stored
                        || column.ty.is_not_null()
                        || is_indexed(column)) => {}
                None if may_fill && column.is_generated() => *value = Some(Value::Null),
                None if may_fill => {
                    let fallback =
                        || if column.ty.is_not_null() { column.zero() } else { Value::Null };
                    *value = Some(column.origin_value().ok().flatten().unwrap_or_else(fallback));
                }
                _ => {}
            }
        }
        Cow::Owned(row)
    }
}
