//! Compares a whole table by checksums in a single snapshot, without needing a key or a row order.
//!
//! Rows are grouped into *buckets* by the hash of their key, which is the whole row in a keyless
//! table. The first pass sums the row hashes in each bucket. If any checksums differ, a second pass
//! collects the rows of those buckets in order to report them.

use std::collections::{BTreeMap, HashSet};
use std::sync::atomic::{AtomicU64, Ordering};

use binlog_catalog::TableRef;
use tokio::time::Instant;
use twox_hash::XxHash3_64;

use super::findings::{Difference, Findings};
use super::layout::{Field, RowLayout};
use super::range::Sides;
use crate::error::Error;
use crate::ranges::{AllRows, RawRow, Selection, Side, select_list};
use crate::table_pair::TablePair;
use crate::throttle::Pace;

const BUCKETS: usize = 1 << 16;
/// The second pass takes no further bucket once it has this many rows.
const MAX_COLLECTED_ROWS: u64 = 100_000;
/// The pace is checked after at most this many rows.
const STEP_ROWS: u64 = 1000;

/// Compares a table by checksums, which are sums of row hashes.
pub struct SumComparison {
    pub(super) table: TablePair,
    pub(super) layout: RowLayout,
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

/// The result of the first pass on one side.
struct Sums {
    buckets: Vec<Bucket>,
    /// One sum for each generated column.
    generated: Vec<Bucket>,
}

impl Sums {
    fn rows(&self) -> u64 {
        self.buckets.iter().map(|bucket| bucket.rows).sum()
    }
}

/// The hashes of a row's key and of all its replicated values.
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

impl SumComparison {
    /// Compares the tables. `rows` counts the rows that the current pass has read upstream.
    ///
    /// # Errors
    /// If a side cannot be read.
    pub async fn run(
        &self,
        sides: &mut Sides,
        pace: &Pace,
        rows: &AtomicU64,
    ) -> Result<Findings, Error> {
        let SumComparison { table, layout } = self;
        let unused_counter = AtomicU64::new(0);
        let mut source = Scan { side: &mut sides.source, table: &table.source, layout, pace, rows };
        let mut replica = Scan {
            side: &mut sides.replica,
            table: &table.target,
            rows: &unused_counter,
            ..source
        };
        let (wanted, found) = tokio::try_join!(source.sums(), replica.sums())?;
        let mut findings = Findings {
            source_rows: wanted.rows(),
            replica_rows: found.rows(),
            ..Findings::default()
        };
        let buckets = differing_buckets(&wanted, &found);
        if buckets.is_empty() {
            for (index, field) in layout.generated.iter().enumerate() {
                if wanted.generated[index] != found.generated[index] {
                    findings.generated_columns.insert(field.column.name.clone());
                }
            }
        } else {
            let (wanted, found) =
                tokio::try_join!(source.collect(&buckets), replica.collect(&buckets))?;
            add_differences(&mut findings, wanted, &found);
            // An engine without snapshots may show other rows to the second pass.
            findings.wrong_rows = findings.wrong_rows.max(buckets.len() as u64);
        }
        Ok(findings)
    }
}

fn differing_buckets(wanted: &Sums, found: &Sums) -> HashSet<usize> {
    let mut buckets = HashSet::new();
    let mut rows = 0;
    for (bucket, (wanted, found)) in wanted.buckets.iter().zip(&found.buckets).enumerate() {
        if wanted != found && rows < MAX_COLLECTED_ROWS {
            buckets.insert(bucket);
            rows += wanted.rows + found.rows;
        }
    }
    buckets
}

/// Adds each key whose rows differ. `wanted` is the source, and `found` the replica.
fn add_differences(findings: &mut Findings, mut wanted: RowsByKey, found: &RowsByKey) {
    for key in found.keys() {
        wanted.entry(key.clone()).or_default();
    }
    for (key, wanted) in wanted {
        let found = found.get(&key).copied().unwrap_or_default();
        let difference = match found.rows.cmp(&wanted.rows) {
            std::cmp::Ordering::Less => Difference::Missing,
            std::cmp::Ordering::Greater => Difference::Extra,
            std::cmp::Ordering::Equal => Difference::Changed,
        };
        if found != wanted {
            findings.add(difference, || key.text);
        }
    }
}

/// Hashes some values of a row, together with the hash of `earlier` ones.
fn hash(earlier: u64, fields: &[Field], row: &RawRow, buffer: &mut Vec<u8>) -> u64 {
    buffer.clear();
    buffer.extend(earlier.to_le_bytes());
    for field in fields {
        field.push(row, buffer);
    }
    XxHash3_64::oneshot(buffer)
}

/// Scans the table on one side.
struct Scan<'a> {
    side: &'a mut Side,
    table: &'a TableRef,
    layout: &'a RowLayout,
    pace: &'a Pace,
    rows: &'a AtomicU64,
}

impl Scan<'_> {
    /// The first pass: adds each row to its bucket.
    async fn sums(&mut self) -> Result<Sums, Error> {
        let fields = &self.layout.generated;
        let mut buckets = vec![Bucket::default(); BUCKETS];
        let mut generated = vec![Bucket::default(); fields.len()];
        let mut buffer = Vec::new();
        let add = |row: &RawRow, hashes: Hashes| {
            buckets[hashes.bucket()].add(hashes.row);
            for (sum, field) in generated.iter_mut().zip(fields) {
                sum.add(hash(hashes.row, std::slice::from_ref(field), row, &mut buffer));
            }
        };
        self.for_each(add).await?;
        Ok(Sums { buckets, generated })
    }

    /// The second pass: collects the rows in `buckets`.
    async fn collect(&mut self, buckets: &HashSet<usize>) -> Result<RowsByKey, Error> {
        let mut rows = RowsByKey::new();
        let layout = self.layout;
        let collect = |row: &RawRow, hashes: Hashes| {
            if buckets.contains(&hashes.bucket()) {
                let text = layout.key_text(row);
                let key = RowKey { text_len: text.len(), text, hash: hashes.key };
                rows.entry(key).or_default().add(hashes.row);
            }
        };
        self.for_each(collect).await?;
        Ok(rows)
    }

    /// Calls `visit` for each row, at the given pace.
    async fn for_each(&mut self, mut visit: impl FnMut(&RawRow, Hashes)) -> Result<(), Error> {
        let columns = self.layout.offsets();
        let selection = Selection {
            table: self.table.clone(),
            select_list: select_list(&self.table.table, &columns, self.side.kind()),
            columns,
            typed_json: self.layout.typed_json(),
            partitions: Vec::new(),
        };
        let mut rows = AllRows::new(self.side, selection)?;
        // Both sides draw on one budget, so each pays for half of its rows.
        let half_step = self.pace.max_step_rows().clamp(1, STEP_ROWS).div_ceil(2);
        let mut buffer = Vec::new();
        let mut count = 0;
        let mut step_began = Instant::now();
        while let Some(row) = rows.next().await? {
            let key = hash(0, &self.layout.key, &row, &mut buffer);
            visit(&row, Hashes { key, row: hash(key, &self.layout.values, &row, &mut buffer) });
            count += 1;
            if count % (2 * half_step) == 0 {
                self.rows.store(count, Ordering::Relaxed);
                self.pace.rest(half_step, step_began.elapsed()).await;
                step_began = Instant::now();
            }
        }
        Ok(())
    }
}
