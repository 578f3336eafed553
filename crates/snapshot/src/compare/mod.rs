//! Compares a table with its replica, in bounded memory.
//!
//! The two sides have no common row order: databases sort texts differently, and a keyless table
//! has no order at all. So rows are grouped into *buckets* by the hash of their key. The first pass
//! adds up the row hashes in each bucket. If some sums differ, a second pass collects the rows of
//! those buckets, to report their keys.
//!
//! `side` streams the rows of one database, and `canonical` normalises each value before it is
//! hashed.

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

/// A number of rows, and the sum of their hashes.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Bucket {
    rows: u64,
    sum: u64,
}

impl Bucket {
    fn add(&mut self, row_hash: u64) {
        self.rows += 1;
        self.sum = self.sum.wrapping_add(row_hash);
    }
}

/// The compared columns.
struct RowLayout<'a> {
    offsets: Vec<usize>,
    columns: Vec<ComparedColumn<'a>>,
}

struct ComparedColumn<'a> {
    column: &'a Column,
    /// Whether the column is part of the key. In a keyless table, all columns are.
    is_key: bool,
}

/// The hashes of a row's key and of the whole row.
#[derive(Clone, Copy)]
struct Hashes {
    key: u64,
    row: u64,
}

impl Hashes {
    fn bucket(self) -> usize {
        self.key as usize % BUCKETS
    }
}

/// A row's key in the report. The order of the fields is the sort order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct RowKey {
    /// Comes first, so that `id = 9` sorts before `id = 10`.
    text_len: usize,
    text: String,
    /// Tells keys apart whose texts are truncated or masked.
    hash: u64,
}

type RowsByKey = BTreeMap<RowKey, Bucket>;

/// The side on which a scan has failed.
enum ScanError {
    Source(Error),
    Replica(Error),
}

impl Comparison<'_> {
    /// Compares the tables, and describes the first differences. The result is empty if the tables
    /// are equal. Both sides must already be pinned to their snapshots.
    ///
    /// # Errors
    /// If a side cannot be read.
    pub async fn run(&self, source: &mut Side, replica: &mut Side) -> Result<Vec<String>, Error> {
        let kind = if matches!(replica, Side::File(_)) { DbKind::Sqlite } else { DbKind::MySql };
        let layout = RowLayout::of(&self.table.source, kind);
        let unused_counter = AtomicU64::new(0);
        let mut source = Scan {
            side: source,
            table: &self.table.source,
            layout: &layout,
            rate: self.rate,
            rows: self.rows,
        };
        let mut replica =
            Scan { side: replica, table: &self.table.target, rows: &unused_counter, ..source };
        let source_sums = async { source.sums().await.map_err(ScanError::Source) };
        let replica_sums = async { replica.sums().await.map_err(ScanError::Replica) };
        let sums = tokio::try_join!(source_sums, replica_sums);
        let (wanted, found) = match sums {
            Ok(sums) => sums,
            Err(ScanError::Source(error)) => return Err(error),
            // A table or column that the replica lacks is a difference, not a failure.
            Err(ScanError::Replica(error)) => {
                let difference = missing_object_message(&error).ok_or(error)?;
                return Ok(vec![difference]);
            }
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

/// Returns the database's message if `error` is about a missing table or column.
fn missing_object_message(error: &Error) -> Option<String> {
    let cause = error.cause()?;
    let message = cause.as_database_error()?.message();
    let is_missing =
        MISSING_OBJECT.contains(&server_code(cause)?) || message.starts_with("no such ");
    is_missing.then(|| message.to_owned())
}

/// Returns a line for each key whose rows differ. `wanted` is the source, and `found` the replica.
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
        (found != wanted).then(|| format!("{how}: {}", key.text))
    })
}

impl<'a> RowLayout<'a> {
    fn of(TableRef { table, .. }: &'a TableRef, destination: DbKind) -> Self {
        let offsets = replicated_columns(table, destination);
        let key = table.key_columns();
        let column = |offset: &usize| {
            let is_key = key.as_ref().is_none_or(|key| key.contains(offset));
            Some(ComparedColumn { column: table.columns.get(*offset)?, is_key })
        };
        RowLayout { columns: offsets.iter().filter_map(column).collect(), offsets }
    }

    /// Hashes a row. The caller passes two scratch buffers, to save allocations.
    fn hash(&self, row: &Row, [key, rest]: &mut [Vec<u8>; 2]) -> Hashes {
        key.clear();
        rest.clear();
        for (index, ComparedColumn { column, is_key }) in self.columns.iter().enumerate() {
            let out = if *is_key { &mut *key } else { &mut *rest };
            let text = row.text(index, column);
            let value = text.as_deref().map(|text| canonical(text, column));
            out.extend(value.as_ref().map_or(u32::MAX, |value| value.len() as u32).to_le_bytes());
            out.extend_from_slice(&value.unwrap_or_default());
        }
        let key_hash = XxHash3_64::oneshot(key);
        rest.extend(key_hash.to_le_bytes());
        Hashes { key: key_hash, row: XxHash3_64::oneshot(rest) }
    }

    fn key_text(&self, row: &Row) -> String {
        let key = self.columns.iter().enumerate().filter(|(_, column)| column.is_key);
        let parts = key.map(|(index, ComparedColumn { column, .. })| {
            let value = shown_value(row.text(index, column).as_deref(), column);
            format!("{} = {value}", column.name)
        });
        parts.collect::<Vec<_>>().join(", ").chars().take(MAX_KEY_CHARS).collect()
    }
}

/// Formats a value for the report. `None` is NULL.
fn shown_value(text: Option<&[u8]>, column: &Column) -> String {
    if binlog_types::hides_values() {
        return "?".to_owned();
    }
    let Some(text) = text else { return "NULL".to_owned() };
    let value = canonical(text, column);
    if column.ty.is_bytes() || column.ty.tp == tp::BIT {
        literal::hex(&value)
    } else if column.ty.is_integer() {
        value.escape_ascii().to_string()
    } else {
        format!("'{}'", String::from_utf8_lossy(&value).escape_debug())
    }
}

/// Scans the table on one side.
struct Scan<'a> {
    side: &'a mut Side,
    table: &'a TableRef,
    layout: &'a RowLayout<'a>,
    rate: Option<NonZeroU32>,
    rows: &'a AtomicU64,
}

impl Scan<'_> {
    /// The first pass: adds each row to its bucket.
    async fn sums(&mut self) -> Result<Vec<Bucket>, Error> {
        let mut sums = vec![Bucket::default(); BUCKETS];
        self.for_each(|_, hashes| sums[hashes.bucket()].add(hashes.row)).await?;
        Ok(sums)
    }

    /// The second pass: collects the rows in `buckets`.
    async fn collect(&mut self, buckets: &HashSet<usize>) -> Result<RowsByKey, Error> {
        let mut rows = RowsByKey::new();
        let layout = self.layout;
        let collect = |row: &Row, hashes: Hashes| {
            if buckets.contains(&hashes.bucket()) {
                let text = layout.key_text(row);
                let key = RowKey { text_len: text.len(), text, hash: hashes.key };
                rows.entry(key).or_default().add(hashes.row);
            }
        };
        self.for_each(collect).await?;
        Ok(rows)
    }

    /// Calls `visit` for each row, within the rate limit.
    async fn for_each(&mut self, mut visit: impl FnMut(&Row, Hashes)) -> Result<(), Error> {
        let mut rows = self.side.rows(self.table, &self.layout.offsets)?;
        let mut buffers = Default::default();
        let mut count = 0;
        let mut next_step_at = Instant::now();
        let step_duration = self
            .rate
            .map_or(Duration::ZERO, |rate| Duration::from_secs(STEP_ROWS.into()) / rate.get());
        while let Some(row) = rows.next().await? {
            let hashes = self.layout.hash(&row, &mut buffers);
            visit(&row, hashes);
            count += 1;
            if count % u64::from(STEP_ROWS) == 0 {
                self.rows.store(count, Ordering::Relaxed);
                next_step_at += step_duration;
                tokio::time::sleep_until(next_step_at).await;
            }
        }
        Ok(())
    }
}
