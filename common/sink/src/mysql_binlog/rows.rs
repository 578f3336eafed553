//! Writes the row changes of a transaction as row events.

use std::collections::HashSet;
use std::io;

use binlog_catalog::{ChangeKind, Row, Transaction};
use binlog_formats::mysql_binlog::Writer;
use binlog_formats::mysql_binlog::event::kind;
use binlog_types::RecordId;

use super::images;
use super::tables::{MappedTable, MappedTables, by_table};
use crate::position::RowProgress;

/// A row event is finished once it reaches this size.
const EVENT_BYTES: usize = 64 << 10;

/// Encodes row events.
#[derive(Debug)]
pub(super) struct RowEncoder {
    /// See [`super::Options::full_images`].
    full_images: bool,
    /// The body of the unfinished event.
    body: Vec<u8>,
    /// The table id and column bitmaps that an event needs for the current row.
    header: Vec<u8>,
}

impl RowEncoder {
    pub(super) fn new(full_images: bool) -> Self {
        RowEncoder { full_images, body: Vec::new(), header: Vec::new() }
    }

    /// Appends the changes of `transaction` to the open group. Consecutive rows share an event if
    /// they have the same table, kind of change and columns.
    pub(super) fn write(
        &mut self,
        writer: &mut Writer,
        tables: &mut MappedTables,
        transaction: &Transaction,
        replace_unstorable_chars: bool,
    ) -> io::Result<()> {
        let record = RecordId { commit_ts: transaction.commit_ts, start_ts: transaction.start_ts };
        let mut progress = RowProgress { record, applied_changes: transaction.chunk.before };
        for changes in by_table(&transaction.changes) {
            let table = &changes[0].table;
            let mapped = tables.get(table);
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
                    before.map(|row| images::before(mapped, row, self.full_images)),
                    after.map(|row| images::after(mapped, row, progress)),
                ];
                header.clear();
                mapped.map.put_rows_start(header, images.iter().flatten().map(AsRef::as_ref));
                // A replica looks up all keyless rows of an event in one pass, so it would miss a
                // second update of a row. Such an update must start a new event.
                let is_keyless = mapped.layout.key_offsets.is_none();
                let keyless_update = if is_keyless { before.zip(after) } else { None };
                let changes_again = keyless_update
                    .is_some_and(|(before, _)| updated_rows.contains(&bytes_of(mapped, before)));
                if kind != open_kind
                    || changes_again
                    || body.len() >= EVENT_BYTES
                    || !body.starts_with(header)
                {
                    finish_event(mapped, writer, open_kind, body)?;
                    open_kind = kind;
                    body.extend_from_slice(header);
                    updated_rows.clear();
                }
                if let Some((_, after)) = keyless_update {
                    updated_rows.insert(bytes_of(mapped, after));
                }
                for image in images.iter().flatten() {
                    let encoded = mapped.map.put_row(body, image, replace_unstorable_chars);
                    encoded.map_err(|offset| {
                        let at = mapped.layout.location_at(record.commit_ts);
                        let column = &table.table.columns[offset].name;
                        io::Error::new(
                            io::ErrorKind::InvalidInput,
                            format!(
                                "{at}: MySQL cannot hold a value of column `{column}`. \
                             -accept-doubts-through {} replaces invalid characters, and `binlogctl \
                             skip` leaves the transaction out",
                                record.commit_ts
                            ),
                        )
                    })?;
                }
            }
            finish_event(mapped, writer, open_kind, body)?;
        }
        Ok(())
    }
}

/// Encodes a row, so that equal rows can be found in a set.
fn bytes_of(mapped: &MappedTable, row: &Row) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    mapped.map.put_row(&mut bytes, row, true).ok()?;
    Some(bytes)
}

fn finish_event(
    mapped: &MappedTable,
    writer: &mut Writer,
    kind: u8,
    body: &mut Vec<u8>,
) -> io::Result<()> {
    if !body.is_empty() {
        writer.add(kind::TABLE_MAP, mapped.map.body())?;
        writer.add(kind, body)?;
        body.clear();
    }
    Ok(())
}
