//! Computes the net effect of one transaction on each row.
//!
//! The value hashes of each after-image are added, and those of each before-image are subtracted.
//! Intermediate images therefore cancel out regardless of the order of the changes, and no row has
//! to be stored.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hasher as _};

use binlog_catalog::{Column, Row, Table};
use binlog_net_changes::KeyedChange;
use binlog_net_changes::codec::put_value;

use super::values::{Columns, ENTRY_BYTES, Write};

/// A pseudo column ID for all columns that are not tracked individually. Real IDs start at 1.
const REST_OF_ROW: i64 = 0;

#[derive(Debug)]
struct Sum {
    column: i64,
    hashes: u64,
}

#[derive(Debug, Default)]
struct NetEffect {
    has_key: bool,
    added_copies: i64,
    /// The nonzero sums, ordered by column.
    sums: Vec<Sum>,
}

impl NetEffect {
    fn add(&mut self, column: i64, hashes: u64) {
        match self.sums.binary_search_by_key(&column, |sum| sum.column) {
            Ok(index) => match self.sums[index].hashes.wrapping_add(hashes) {
                0 => drop(self.sums.remove(index)),
                total => self.sums[index].hashes = total,
            },
            Err(index) if hashes != 0 => self.sums.insert(index, Sum { column, hashes }),
            Err(_) => {}
        }
    }

    /// Returns `None` if the changes cancel out.
    fn into_write(self, key: Vec<u8>, by_column: bool) -> Option<Write> {
        let columns = match self.added_copies {
            0 if self.sums.is_empty() => return None,
            0 if by_column => {
                let ids = self.sums.iter().map(|sum| sum.column);
                Columns::Some(ids.filter(|id| *id != REST_OF_ROW).collect())
            }
            _ => Columns::All,
        };
        Some(Write { key, has_key: self.has_key, is_insert: self.added_copies > 0, columns })
    }
}

#[derive(Debug, Default)]
pub(super) struct NetEffects {
    rows: HashMap<Vec<u8>, NetEffect>,
    pub(super) bytes: usize,
}

impl NetEffects {
    /// Adds a change. `id_of` returns the ID of a column if it is tracked individually.
    pub(super) fn add(
        &mut self,
        table: &Table,
        has_key: bool,
        change: KeyedChange<'_>,
        id_of: impl Fn(&Column) -> Option<i64>,
    ) {
        let KeyedChange { key, before, after } = change;
        let effect = self.rows.entry(key).or_insert_with_key(|key| {
            self.bytes += ENTRY_BYTES + key.len();
            NetEffect { has_key, ..NetEffect::default() }
        });
        effect.added_copies += i64::from(after.is_some()) - i64::from(before.is_some());
        if !has_key {
            return;
        }
        let capacity = effect.sums.capacity();
        let mut buffer = Vec::new();
        for (offset, column) in table.columns.iter().enumerate().filter(|(_, c)| c.is_writable()) {
            let gained = hash_of(after, offset, &mut buffer);
            let lost = hash_of(before, offset, &mut buffer);
            effect.add(id_of(column).unwrap_or(REST_OF_ROW), gained.wrapping_sub(lost));
        }
        self.bytes += (effect.sums.capacity() - capacity) * size_of::<Sum>();
    }

    pub(super) fn into_writes(self, by_column: bool) -> impl Iterator<Item = Write> {
        self.rows.into_iter().filter_map(move |(key, effect)| effect.into_write(key, by_column))
    }
}

fn hash_of(row: Option<&Row>, offset: usize, buffer: &mut Vec<u8>) -> u64 {
    let Some(value) = row.and_then(|row| row.get(offset)?.as_ref()) else { return 0 };
    buffer.clear();
    put_value(buffer, value);
    let mut hasher = DefaultHasher::new();
    hasher.write_usize(offset);
    hasher.write(buffer);
    hasher.finish()
}
