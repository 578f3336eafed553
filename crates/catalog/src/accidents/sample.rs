//! Tracks a few rows of an accident, to detect whether somebody undoes it.

use bytes::Bytes;

use super::accident::Undone;
use crate::{ChangeKind, Row, RowChange, TableRef, Value};

const MAX_ROWS: usize = 16;
/// Values longer than this are left out of a sample.
const MAX_VALUE_BYTES: usize = 1 << 10;

/// Evenly spaced rows of a transaction.
#[derive(Debug)]
pub(super) struct Sample {
    pub(super) table: TableRef,
    /// The offsets of the key columns. Empty for a keyless table.
    key: Vec<usize>,
    /// The key and the lost values of each row, and whether these values have been restored.
    rows: Vec<(Row, bool)>,
    distance: u64,
}

impl Sample {
    pub(super) fn new(table: &TableRef) -> Self {
        Sample {
            table: table.clone(),
            key: table.table.key_columns().unwrap_or_default(),
            rows: Vec::new(),
            distance: 1,
        }
    }

    /// Samples a change if its `number` in the transaction is a multiple of `distance`. A full
    /// sample drops every second row, and doubles the distance.
    pub(super) fn add(&mut self, number: u64, change: &ChangeKind) {
        let (before, after) = match change {
            _ if !number.is_multiple_of(self.distance) => return,
            ChangeKind::Update { before, after } => {
                (before, Some(after).filter(|_| !self.key.is_empty()))
            }
            ChangeKind::Delete(row) | ChangeKind::Insert(row) => (row, None),
        };
        let mut row = vec![None; before.len()];
        let mut can_tell = after.is_none();
        for (offset, (column, value)) in self.table.table.columns.iter().zip(before).enumerate() {
            let is_lost = column.is_writable()
                && !column.updates_itself()
                && after.is_none_or(|after| after.get(offset) != Some(value));
            if is_lost || self.key.contains(&offset) {
                row[offset] = value.as_ref().and_then(short_copy);
                can_tell |= is_lost && row[offset].is_some();
            }
        }
        if can_tell && row.iter().any(Option::is_some) {
            self.rows.push((row, false));
        }
        if self.rows.len() > MAX_ROWS {
            self.rows = std::mem::take(&mut self.rows).into_iter().step_by(2).collect();
            self.distance *= 2;
        }
    }

    /// Marks the sampled rows that later `changes` restore. Returns their number, minus the number
    /// of sampled rows that got other values.
    pub(super) fn follow(&mut self, changes: &[RowChange]) -> i64 {
        let Some(first) = changes.first().filter(|_| self.undone() != Undone::Yes) else {
            return 0;
        };
        let present = &first.table.table.columns;
        let places = self.table.table.columns.iter().enumerate().map(|(offset, old)| {
            (offset..present.len())
                .chain(0..offset.min(present.len()))
                .find(|place| present[*place].id == old.id)
        });
        let places: Vec<Option<usize>> = places.collect();
        let mut restored = 0;
        for change in changes {
            let (ChangeKind::Insert(now) | ChangeKind::Update { after: now, .. }) = &change.kind
            else {
                continue;
            };
            for (row, is_back) in self.rows.iter_mut().filter(|(_, is_back)| !is_back) {
                let has_value = |offset: usize| {
                    row[offset].is_none()
                        || places[offset].is_some_and(|place| now.get(place) == row.get(offset))
                };
                if self.key.iter().copied().all(has_value) {
                    *is_back = (0..row.len()).all(has_value);
                    restored += if *is_back { 1 } else { -i64::from(!self.key.is_empty()) };
                }
            }
        }
        restored
    }

    pub(super) fn lost_rows(&self) -> Vec<&Row> {
        self.rows.iter().filter(|(_, is_back)| !is_back).map(|(row, _)| row).collect()
    }

    pub(super) fn undone(&self) -> Undone {
        match self.rows.iter().filter(|(_, is_back)| *is_back).count() {
            0 => Undone::No,
            count if count == self.rows.len() => Undone::Yes,
            _ => Undone::Partly,
        }
    }
}

/// Copies a value, or returns `None` if it is too long. A plain clone would keep the whole buffer
/// of its transaction in memory.
fn short_copy(value: &Value) -> Option<Value> {
    let mut copy = value.clone();
    if let Value::Text(bytes)
    | Value::Bytes(bytes)
    | Value::Json(crate::JsonBinary { body: bytes, .. }) = &mut copy
    {
        *bytes = (bytes.len() <= MAX_VALUE_BYTES).then(|| Bytes::copy_from_slice(bytes))?;
    }
    Some(copy)
}
