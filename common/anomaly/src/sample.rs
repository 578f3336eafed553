//! Tracks a few rows of an *accident* (an unusually large delete or update), so that the detector
//! notices when a later transaction restores them, and reports the accident as undone.

use std::collections::BTreeSet;

use binlog_catalog::{ChangeKind, Row, RowChange, TableRef, Value};
use binlog_types::RecordId;
use bytes::Bytes;

use super::accident::Undone;
use super::updated_keys::UpdatedKeys;

const MAX_ROWS: usize = 16;
/// Values longer than this are left out of a sample.
const MAX_VALUE_BYTES: usize = 1 << 10;

/// Evenly spaced rows of a transaction.
#[derive(Debug)]
pub(super) struct Sample {
    pub(super) table: TableRef,
    /// The offsets of the key columns. Empty for a keyless table.
    key: Vec<usize>,
    rows: Vec<SampledRow>,
    /// One in this many changes is sampled.
    distance: u64,
    pub(super) updated: UpdatedKeys,
    /// The transactions that restored sampled rows but are not undos. A caller may pass one of them
    /// again without its other rows.
    coincidences: BTreeSet<RecordId>,
}

#[derive(Debug)]
struct SampledRow {
    /// The key and the lost values. Other columns are `None`.
    values: Row,
    restored_by: Option<RecordId>,
}

impl Sample {
    pub(super) fn new(table: &TableRef) -> Self {
        Sample {
            table: table.clone(),
            key: table.table.key_columns().unwrap_or_default(),
            rows: Vec::new(),
            distance: 1,
            updated: UpdatedKeys::default(),
            coincidences: BTreeSet::new(),
        }
    }

    /// Samples a change if its `number` in the transaction is a multiple of `distance`. A full
    /// sample drops every second row, and doubles the distance.
    pub(super) fn add(&mut self, number: u64, change: &ChangeKind) {
        if let ChangeKind::Update { before, after } = change {
            self.updated.add(&self.table.table, &self.key, before, after);
        }
        if !number.is_multiple_of(self.distance) {
            return;
        }
        let (before, after) = match change {
            // A keyless row is recognized by all its values, so all of them count as lost.
            ChangeKind::Update { before, .. } if self.key.is_empty() => (before, None),
            ChangeKind::Update { before, after } => (before, Some(after)),
            ChangeKind::Delete(row) | ChangeKind::Insert(row) => (row, None),
        };
        let mut row = vec![None; before.len()];
        let mut can_detect_undo = after.is_none();
        for (offset, (column, value)) in self.table.table.columns.iter().zip(before).enumerate() {
            let is_lost = column.is_writable()
                && !column.updates_itself()
                && after.is_none_or(|after| after.get(offset) != Some(value));
            if is_lost || self.key.contains(&offset) {
                row[offset] = value.as_ref().and_then(copy_if_short);
                can_detect_undo |= is_lost && row[offset].is_some();
            }
        }
        if can_detect_undo && row.iter().any(Option::is_some) {
            self.rows.push(SampledRow { values: row, restored_by: None });
        }
        if self.rows.len() > MAX_ROWS {
            self.rows = std::mem::take(&mut self.rows).into_iter().step_by(2).collect();
            self.distance *= 2;
        }
    }

    /// Marks the sampled rows that later `changes` restore. Returns their number, minus the number
    /// of sampled rows that got other values.
    pub(super) fn follow(&mut self, record: RecordId, changes: &[RowChange]) -> i64 {
        let Some(first) = changes.first() else { return 0 };
        if self.undone() == Undone::Yes || self.coincidences.contains(&record) {
            return 0;
        }
        // A DDL may have moved the columns, so find their current offsets by id.
        let columns = &first.table.table.columns;
        let current_offsets = self.table.table.columns.iter().enumerate().map(|(offset, old)| {
            (offset..columns.len())
                .chain(0..offset.min(columns.len()))
                .find(|at| columns[*at].id == old.id)
        });
        let current_offsets: Vec<Option<usize>> = current_offsets.collect();
        let mut restored = 0;
        for change in changes {
            let (ChangeKind::Insert(now) | ChangeKind::Update { after: now, .. }) = &change.kind
            else {
                continue;
            };
            for sampled in self.rows.iter_mut().filter(|row| row.restored_by.is_none()) {
                let row = &sampled.values;
                let has_value = |image: &Row, offset: usize| {
                    row[offset].is_none()
                        || current_offsets[offset]
                            .is_some_and(|at| image.get(at) == row.get(offset))
                };
                let has_all = |image: &Row| (0..row.len()).all(|offset| has_value(image, offset));
                if self.key.iter().all(|offset| has_value(now, *offset)) {
                    // An update that only preserves coincidentally restored values is not an undo.
                    if let ChangeKind::Update { before, .. } = &change.kind
                        && !self.coincidences.is_empty()
                        && has_all(before)
                    {
                        continue;
                    }
                    if has_all(now) {
                        sampled.restored_by = Some(record);
                        restored += 1;
                    } else if !self.key.is_empty() {
                        restored -= 1;
                    }
                }
            }
        }
        restored
    }

    /// The approximate amount of memory that the sample retains.
    pub(super) fn bytes(&self) -> usize {
        let heap = |value: &Option<Value>| match value {
            Some(Value::Text(bytes) | Value::Bytes(bytes)) => bytes.len(),
            Some(Value::Json(json)) => json.body.len(),
            _ => 0,
        };
        let values = self.rows.iter().flat_map(|row| &row.values);
        values.map(|value| size_of_val(value) + heap(value)).sum::<usize>()
            + definition_bytes(&self.table.table.json)
            + self.updated.bytes()
    }

    pub(super) fn has_row_restored_by(&self, record: RecordId) -> bool {
        self.rows.iter().any(|row| row.restored_by == Some(record))
    }

    /// Marks the rows that the transaction `record` restored as lost again.
    pub(super) fn take_as_coincidence(&mut self, record: RecordId) {
        for row in &mut self.rows {
            self.coincidences.extend(row.restored_by.take_if(|by| *by == record));
        }
    }

    pub(super) fn lost_rows(&self) -> Vec<&Row> {
        self.rows.iter().filter(|row| row.restored_by.is_none()).map(|row| &row.values).collect()
    }

    pub(super) fn undone(&self) -> Undone {
        match self.rows.iter().filter(|row| row.restored_by.is_some()).count() {
            0 => Undone::No,
            count if count == self.rows.len() => Undone::Yes,
            _ => Undone::Partly,
        }
    }
}

/// Copies a value, or returns `None` if it is too long. A plain clone would keep the whole buffer
/// of its transaction in memory.
pub(crate) fn copy_if_short(value: &Value) -> Option<Value> {
    let mut copy = value.clone();
    if let Value::Text(bytes)
    | Value::Bytes(bytes)
    | Value::Json(binlog_catalog::JsonBinary { body: bytes, .. }) = &mut copy
    {
        if bytes.len() > MAX_VALUE_BYTES {
            return None;
        }
        *bytes = Bytes::copy_from_slice(bytes);
    }
    Some(copy)
}

/// The approximate memory used by a table definition with this unpacked JSON, including its parsed
/// form.
pub fn definition_bytes(json: &[u8]) -> usize {
    2048 + 2 * json.len()
}
