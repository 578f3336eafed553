//! Compares a table with its replica, in bounded memory.
//!
//! Two databases sort texts differently, and a keyless table has no order. So the ranges of a
//! comparison are ranges of the key's hash, the *buckets*. The first pass adds up the hashes of the
//! rows in each bucket. If some sums differ, a second pass collects the rows of those buckets, to
//! name their keys.

mod canonical;
mod side;

use std::collections::{BTreeMap, HashSet};
use std::num::NonZeroU32;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use binlog_catalog::{Column, TableRef, tp};
use binlog_database::error_class::{MISSING_OBJECT, server_code};
use binlog_database::{DbKind, literal};
use binlog_sink::bulk::replicated_columns;
use tokio::time::Instant;
use twox_hash::XxHash3_64;

use self::canonical::canonical;
use self::side::Row;
pub use self::side::Side;
use crate::error::Error;
use crate::table_pair::TablePair;

const BUCKETS: usize = 1 << 16;
/// The second pass takes no further bucket once it has this many rows.
const MAX_COLLECTED_ROWS: u64 = 100_000;
const MAX_NAMED_ROWS: usize = 10;
const MAX_KEY_CHARS: usize = 200;
/// The rate is checked after this many rows.
const STEP_ROWS: u32 = 1000;

/// What to compare.
#[derive(Debug)]
pub struct Comparison<'a> {
    /// The table.
    pub table: &'a TablePair,
    /// The most rows to read from each side in a second.
    pub rate: Option<NonZeroU32>,
    /// Counts the rows that are read from the source.
    pub rows: &'a AtomicU64,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Bucket {
    rows: u64,
    sum: u64,
}

impl Bucket {
    fn add(&mut self, row_hash: u64) {
        (self.rows, self.sum) = (self.rows + 1, self.sum.wrapping_add(row_hash));
    }
}

/// The compared columns.
struct Shape<'a> {
    offsets: Vec<usize>,
    /// Each with whether it identifies a row. In a keyless table, all do.
    columns: Vec<(&'a Column, bool)>,
}

/// Rows by the length and the text of their key, which sorts numbers, and by its hash.
type RowsByKey = BTreeMap<(usize, String, u64), Bucket>;

impl Comparison<'_> {
    /// Describes the first differences. Empty: the tables are equal. Both sides must be pinned to
    /// their moments.
    ///
    /// # Errors
    /// If a side cannot be read.
    pub async fn run(&self, source: &mut Side, replica: &mut Side) -> Result<Vec<String>, Error> {
        let kind = if matches!(replica, Side::File(_)) { DbKind::Sqlite } else { DbKind::MySql };
        let shape = Shape::of(&self.table.source, kind);
        let unseen = AtomicU64::new(0);
        let mut source = Scan {
            side: source,
            table: &self.table.source,
            shape: &shape,
            rate: self.rate,
            rows: self.rows,
        };
        let mut replica =
            Scan { side: replica, table: &self.table.target, rows: &unseen, ..source };
        let ends = |error| missing_object(&error).ok_or(error);
        let sums = tokio::try_join!(async { source.sums().await.map_err(Err) }, async {
            replica.sums().await.map_err(ends)
        });
        let (wanted, found) = match sums {
            Ok(sums) => sums,
            Err(difference) => return Ok(vec![difference?]),
        };
        let mut buckets = HashSet::new();
        let mut rows = 0;
        for (bucket, (wanted, found)) in wanted.iter().zip(&found).enumerate() {
            if wanted != found && rows < MAX_COLLECTED_ROWS {
                buckets.insert(bucket);
                rows += wanted.rows + found.rows;
            }
        }
        let [wanted, found] =
            [wanted, found].map(|sums| sums.iter().map(|bucket| bucket.rows).sum::<u64>());
        let mut differences = Vec::new();
        if !buckets.is_empty() {
            differences.push(format!("the source has {wanted} rows, and the destination {found}"));
            let (wanted, found) =
                tokio::try_join!(source.collect(&buckets), replica.collect(&buckets))?;
            differences.extend(describe(wanted, &found).take(MAX_NAMED_ROWS));
        }
        Ok(differences)
    }
}

/// The message of a database that lacks a table or a column.
fn missing_object(error: &Error) -> Option<String> {
    let cause = error.cause()?;
    let message = cause.as_database_error()?.message();
    (MISSING_OBJECT.contains(&server_code(cause)?) || message.starts_with("no such "))
        .then(|| message.to_owned())
}

fn describe(mut wanted: RowsByKey, found: &RowsByKey) -> impl Iterator<Item = String> {
    for key in found.keys() {
        wanted.entry(key.clone()).or_default();
    }
    wanted.into_iter().filter_map(|(key, wanted)| {
        let found = found.get(&key).copied().unwrap_or_default();
        let how = match found.rows.cmp(&wanted.rows) {
            std::cmp::Ordering::Less => "missing",
            std::cmp::Ordering::Greater => "extra",
            std::cmp::Ordering::Equal => "changed",
        };
        (found != wanted).then(|| format!("{how}: {}", key.1))
    })
}

impl<'a> Shape<'a> {
    fn of(TableRef { table, .. }: &'a TableRef, destination: DbKind) -> Self {
        let offsets = replicated_columns(table, destination);
        let key = table.key_columns();
        let column = |offset: &usize| {
            Some((table.columns.get(*offset)?, key.as_ref().is_none_or(|key| key.contains(offset))))
        };
        Shape { columns: offsets.iter().filter_map(column).collect(), offsets }
    }

    /// Returns the hashes of the key and of the whole row. The buffers are only for reuse.
    fn hash(&self, row: &Row, [key, rest]: &mut [Vec<u8>; 2]) -> (u64, u64) {
        key.clear();
        rest.clear();
        for (index, (column, is_key)) in self.columns.iter().enumerate() {
            let out = if *is_key { &mut *key } else { &mut *rest };
            let text = row.text(index, column);
            let value = text.as_deref().map(|text| canonical(text, column));
            out.extend(value.as_ref().map_or(u32::MAX, |value| value.len() as u32).to_le_bytes());
            out.extend_from_slice(&value.unwrap_or_default());
        }
        let key_hash = XxHash3_64::oneshot(key);
        rest.extend(key_hash.to_le_bytes());
        (key_hash, XxHash3_64::oneshot(rest))
    }

    fn key_text(&self, row: &Row) -> String {
        let key = self.columns.iter().enumerate().filter(|(_, (_, is_key))| *is_key);
        let parts = key.map(|(index, (column, _))| {
            let value = match row.text(index, column).as_deref().map(|text| canonical(text, column))
            {
                _ if binlog_types::hides_values() => "?".to_owned(),
                None => "NULL".to_owned(),
                Some(bytes) if column.ty.is_bytes() || column.ty.tp == tp::BIT => {
                    literal::hex(&bytes)
                }
                Some(text) if column.ty.is_integer() => text.escape_ascii().to_string(),
                Some(text) => format!("'{}'", String::from_utf8_lossy(&text).escape_debug()),
            };
            format!("{} = {value}", column.name)
        });
        parts.collect::<Vec<_>>().join(", ").chars().take(MAX_KEY_CHARS).collect()
    }
}

/// The passes over one side.
struct Scan<'a> {
    side: &'a mut Side,
    table: &'a TableRef,
    shape: &'a Shape<'a>,
    rate: Option<NonZeroU32>,
    rows: &'a AtomicU64,
}

impl Scan<'_> {
    async fn sums(&mut self) -> Result<Vec<Bucket>, Error> {
        let mut sums = vec![Bucket::default(); BUCKETS];
        self.for_each(|_, key_hash, row_hash| sums[key_hash as usize % BUCKETS].add(row_hash))
            .await?;
        Ok(sums)
    }

    async fn collect(&mut self, buckets: &HashSet<usize>) -> Result<RowsByKey, Error> {
        let mut rows = RowsByKey::new();
        let shape = self.shape;
        let collect = |row: &Row, key_hash, row_hash| {
            if buckets.contains(&(key_hash as usize % BUCKETS)) {
                let key = shape.key_text(row);
                rows.entry((key.len(), key, key_hash)).or_default().add(row_hash);
            }
        };
        self.for_each(collect).await?;
        Ok(rows)
    }

    async fn for_each(&mut self, mut visit: impl FnMut(&Row, u64, u64)) -> Result<(), Error> {
        let mut rows = self.side.rows(self.table, &self.shape.offsets)?;
        let mut buffers = Default::default();
        let mut count = 0;
        let mut due = Instant::now();
        let step = self
            .rate
            .map_or(Duration::ZERO, |rate| Duration::from_secs(STEP_ROWS.into()) / rate.get());
        while let Some(row) = rows.next().await? {
            let (key_hash, row_hash) = self.shape.hash(&row, &mut buffers);
            visit(&row, key_hash, row_hash);
            count += 1;
            if count % u64::from(STEP_ROWS) == 0 {
                self.rows.store(count, Ordering::Relaxed);
                due += step;
                tokio::time::sleep_until(due).await;
            }
        }
        Ok(())
    }
}
