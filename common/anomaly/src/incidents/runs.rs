//! Groups transactions into *bursts*, in bounded memory. `standing_out` combines the anomalous
//! bursts into *runs*: the series of transactions that make up an incident, such as a DELETE loop.
//!
//! The transactions of a burst have the same *shape* (tables, kinds of change and updated columns)
//! and similar sizes, with no long pause between them. Each statement of a busy application
//! therefore forms one endless burst.

mod standing_out;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Ddl, RowChange, SchemaChange};
use binlog_types::{CommitTs, RecordId};

use super::distinct_rows::DistinctRows;
use super::outline::{Effect, Outline, Verb};
use crate::ranking::{MIN_FACTOR, MIN_ROWS, USUAL_RANK};

/// A longer pause ends a burst, or a migration.
pub const MAX_PAUSE_MILLIS: u64 = 30_000;
/// Sizes are similar within this factor.
const SIZE_FACTOR: f64 = 4.0;
/// A *bulk* transaction deletes or updates at least this many rows.
pub(super) const BULK_ROWS: u64 = MIN_ROWS / MIN_FACTOR;
/// A burst is new if, at its rate, this many transactions would have been expected before its first
/// one. With random arrivals, such a silence has a probability of e^-16.
const MISSING_TRANSACTIONS: u64 = 16;
/// How long before its record a DDL may make a table inaccessible.
const DDL_MILLIS: u64 = 10_000;
/// At these limits, older entries are evicted.
const MAX_BURSTS: usize = 50_000;
const MAX_RECORDS: usize = 2 << 20;
/// The baseline of a shape consists of this many of its largest bursts.
const TELLING_BURSTS: usize = 2 * USUAL_RANK;
/// Prevents the application's endless bursts from using up the record limit.
const MAX_RECORDS_OF_A_BURST: usize = 100_000;

#[derive(Debug)]
struct Burst {
    /// The first transactions of the burst.
    records: Vec<RecordId>,
    last: CommitTs,
    transactions: u64,
    longest_pause: u64,
    /// For each effect of the shape.
    rows: Vec<u64>,
    /// The deleted and updated rows.
    lost_rows: u64,
    distinct: DistinctRows,
    /// How many rows the same operations had changed in its tables before it began.
    earlier_rows: u64,
    samples: Vec<RowChange>,
    /// The last DDL on one of its tables while the burst could still have continued.
    last_ddl: CommitTs,
}

fn millis(ts: CommitTs) -> u64 {
    ts.ts().physical()
}

/// A compact key for a table and a verb, which needs a tenth of their memory.
pub(super) fn hash_of(table: &QualifiedName, verb: Verb) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one((table, verb))
}

/// The memory of a burst without samples and later records.
fn bytes_of_burst(shape: &[Effect]) -> usize {
    size_of::<Burst>() + size_of::<RecordId>() + shape.len().max(4) * size_of::<u64>()
}

/// Assumes that B-tree nodes are half full.
fn bytes_of_shape(shape: &[Effect]) -> usize {
    let names = shape.iter().map(|one| one.table.database.len() + one.table.table.len());
    2 * size_of::<(Vec<Effect>, Bursts)>() + size_of_val(shape) + names.sum::<usize>()
}

fn are_similar(one: f64, other: f64) -> bool {
    one.max(other) < SIZE_FACTOR * one.min(other)
}

impl Burst {
    fn first(&self) -> CommitTs {
        self.records[0].commit_ts
    }

    fn duration(&self) -> u64 {
        millis(self.last) - millis(self.first())
    }

    fn mean_pause(&self) -> u64 {
        self.duration() / (self.transactions - 1).max(1)
    }

    fn size(&self) -> f64 {
        self.lost_rows as f64 / self.transactions as f64
    }

    fn is_bulk(&self) -> bool {
        self.lost_rows >= BULK_ROWS * self.transactions
    }

    fn has_ended_at_a_ddl(&self) -> bool {
        millis(self.last_ddl).abs_diff(millis(self.last)) <= self.longest_pause + DDL_MILLIS
    }

    fn is_new_since(&self, start: u64) -> bool {
        millis(self.first()).saturating_sub(start) >= MISSING_TRANSACTIONS * self.mean_pause()
    }
}

#[derive(Debug, Default)]
struct Bursts {
    all: Vec<Burst>,
    /// The indexes of the bursts that may still continue.
    open: Vec<usize>,
}

/// A burst, with the others of its shape.
#[derive(Clone, Copy)]
struct Member<'a> {
    shape: &'a [Effect],
    burst: &'a Burst,
    siblings: &'a [Burst],
}

#[derive(Debug, Default)]
pub(super) struct Runs {
    shapes: BTreeMap<Vec<Effect>, Bursts>,
    /// By [`hash_of`].
    lost_rows: HashMap<u64, u64>,
    creations: HashMap<QualifiedName, CommitTs>,
    first_event: Option<CommitTs>,
    first_loss: Option<CommitTs>,
    bursts: usize,
    records: usize,
    /// The memory of shapes and bursts.
    bytes: usize,
    /// Three quarters are for `bytes`, and the rest is for records.
    budget: Option<usize>,
    /// The end of the newest burst that was evicted.
    pub(super) forgotten_through: Option<CommitTs>,
}

impl Runs {
    pub(super) fn with_budget(bytes: usize) -> Self {
        Runs { budget: Some(bytes), ..Runs::default() }
    }

    fn max_records(&self) -> usize {
        // A vector may be half empty.
        self.budget.map_or(MAX_RECORDS, |bytes| bytes / 4 / (2 * size_of::<RecordId>()))
    }

    pub(super) fn observe(&mut self, commit_ts: CommitTs) {
        self.first_event.get_or_insert(commit_ts);
    }

    pub(super) fn add_ddl(&mut self, ddl: &Ddl) {
        for change in &ddl.changes {
            if let SchemaChange::CreateTable(table) = change {
                self.creations.entry(QualifiedName::of(table)).or_insert(ddl.commit_ts);
            }
        }
        let tables: BTreeSet<QualifiedName> =
            ddl.changes.iter().flat_map(SchemaChange::tables).map(QualifiedName::of).collect();
        for (shape, Bursts { all, open }) in &mut self.shapes {
            if shape.iter().any(|effect| tables.contains(&effect.table)) {
                for at in open.iter() {
                    let burst = &mut all[*at];
                    if millis(ddl.commit_ts)
                        <= millis(burst.last) + burst.longest_pause + DDL_MILLIS
                    {
                        burst.last_ddl = ddl.commit_ts;
                    }
                }
            }
        }
    }

    pub(super) fn add(&mut self, outline: Outline) {
        let lost_rows = outline.lost_rows();
        if lost_rows == 0 {
            return;
        }
        let now = outline.record.commit_ts;
        if self.bursts >= MAX_BURSTS || self.budget.is_some_and(|all| self.bytes > all / 4 * 3) {
            self.forget_half_of_the_bursts();
        }
        if self.records >= self.max_records() {
            self.forget_half_of_the_records();
        }
        self.first_loss.get_or_insert(now);
        let earlier_rows = self.count(&outline);
        let Bursts { all, open } = self.shapes.entry(outline.shape.clone()).or_default();
        open.retain(|at| millis(now).saturating_sub(millis(all[*at].last)) <= MAX_PAUSE_MILLIS);
        // Try the oldest burst first, so that an ambiguous transaction is attributed to the
        // application.
        if let Some(at) = open.iter().find(|at| are_similar(all[**at].size(), lost_rows as f64)) {
            let burst = &mut all[*at];
            burst.longest_pause =
                burst.longest_pause.max(millis(now).saturating_sub(millis(burst.last)));
            burst.last = burst.last.max(now);
            burst.transactions += 1;
            burst.lost_rows += lost_rows;
            burst.rows.iter_mut().zip(&outline.rows).for_each(|(sum, rows)| *sum += rows);
            burst.distinct.add_all(&outline.distinct);
            let has_all_earlier = burst.records.len() as u64 + 1 == burst.transactions;
            if has_all_earlier && burst.records.len() < MAX_RECORDS_OF_A_BURST {
                self.records += 1;
                burst.records.push(outline.record);
            }
        } else {
            self.bursts += 1;
            self.bytes += bytes_of_burst(&outline.shape);
            if all.is_empty() {
                self.bytes += bytes_of_shape(&outline.shape);
            }
            // Most shapes have very few bursts, and a vector would begin with room for four.
            if all.len() == all.capacity() {
                all.reserve_exact(1 + all.len() / 4);
            }
            open.push(all.len());
            all.push(Burst {
                records: vec![outline.record],
                last: now,
                transactions: 1,
                longest_pause: 0,
                samples: outline.samples(),
                rows: outline.rows,
                distinct: outline.distinct,
                lost_rows,
                earlier_rows,
                last_ddl: CommitTs::ZERO,
            });
        }
    }

    /// Evicts the oldest bursts, except that the largest of each shape are evicted last.
    fn forget_half_of_the_bursts(&mut self) {
        let mut ranked = Vec::new();
        for bursts in self.shapes.values() {
            let mut by_size = Vec::from_iter(&bursts.all);
            by_size.sort_by_key(|burst| Reverse((burst.lost_rows, burst.last)));
            let ranks = by_size.iter().enumerate();
            ranked
                .extend(ranks.map(|(rank, one)| (rank < TELLING_BURSTS, one.last, one.records[0])));
        }
        // The newest quarter is always retained.
        ranked.sort_unstable_by_key(|(_, last, _)| *last);
        ranked.truncate(self.bursts / 4 * 3);
        ranked.sort_by_key(|(is_telling, ..)| *is_telling);
        ranked.truncate(self.bursts / 2);
        let ends = ranked.iter().map(|(_, last, _)| *last);
        self.forgotten_through = self.forgotten_through.max(ends.max());
        let forgotten = BTreeSet::from_iter(ranked.into_iter().map(|(.., first)| first));
        for Bursts { all, open } in self.shapes.values_mut() {
            all.retain(|burst| !forgotten.contains(&burst.records[0]));
            all.shrink_to_fit();
            *open = (0..all.len()).collect();
        }
        self.count_again();
    }

    /// Reduces the longest bursts to their totals, because they are the application's normal
    /// workload.
    fn forget_half_of_the_records(&mut self) {
        let half = self.max_records() / 2;
        let mut bursts = Vec::from_iter(self.shapes.values_mut().flat_map(|shape| &mut shape.all));
        bursts.sort_by_key(|burst| (burst.duration(), Reverse(burst.last)));
        while self.records > half
            && let Some(burst) = bursts.pop()
        {
            self.records -= burst.records.drain(1..).len();
            burst.records.shrink_to_fit();
        }
    }

    /// Returns the sums before this transaction.
    fn count(&mut self, outline: &Outline) -> u64 {
        let mut earlier = 0;
        for (effect, rows) in outline.shape.iter().zip(&outline.rows) {
            let sum = self.lost_rows.entry(hash_of(&effect.table, effect.verb)).or_default();
            earlier += *sum;
            // One large transaction says nothing about the application's change rate.
            *sum += rows.min(&BULK_ROWS);
        }
        earlier
    }

    /// Reduces the bursts that ended before `oldest` to their totals. Drops small bursts that ended
    /// before `small`, and large ones that ended before `large`.
    pub(super) fn forget(&mut self, oldest: CommitTs, small: CommitTs, large: CommitTs) {
        self.creations.retain(|_, created| *created > large);
        for Bursts { all, open } in self.shapes.values_mut() {
            all.retain(|burst| burst.last > if burst.lost_rows < MIN_ROWS { small } else { large });
            open.clear();
            for (position, burst) in all.iter_mut().enumerate() {
                if burst.last > oldest {
                    open.push(position);
                } else {
                    burst.records.truncate(1);
                    burst.records.shrink_to_fit();
                }
            }
        }
        self.count_again();
    }

    fn count_again(&mut self) {
        self.shapes.retain(|_, bursts| !bursts.all.is_empty());
        self.bursts = self.members().count();
        let shapes = self.shapes.iter();
        self.bytes = shapes
            .map(|(shape, one)| bytes_of_shape(shape) + one.all.len() * bytes_of_burst(shape))
            .sum();
        self.records = self.members().map(|one| one.burst.records.len() - 1).sum();
    }

    fn members(&self) -> impl Iterator<Item = Member<'_>> {
        self.shapes.iter().flat_map(|(shape, bursts)| {
            bursts.all.iter().map(|burst| Member { shape, burst, siblings: &bursts.all })
        })
    }
}
