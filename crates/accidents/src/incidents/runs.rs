//! Groups transactions into *bursts*, and joins those that stand out into runs.
//!
//! The transactions of a burst have the same shape and similar sizes, and no long pause lies
//! between them. So each statement of a busy application makes one endless burst.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use binlog_catalog::internals::QualifiedName;
use binlog_catalog::{Ddl, RowChange, SchemaChange};
use binlog_types::{CommitTs, Range, RecordId};

use super::distinct_rows::DistinctRows;
use super::incident::Run;
use super::outline::{Effect, Outline, Verb};
use super::peaks::Peak;
use crate::accident::Accident;
use crate::detector::{MIN_FACTOR, MIN_ROWS, USUAL_RANK};

/// A longer pause ends a burst, or a migration.
pub const MAX_PAUSE_MILLIS: u64 = 30_000;
/// Sizes are similar within this factor.
const SIZE_FACTOR: f64 = 4.0;
/// A *bulk* transaction deletes or updates at least so many rows.
pub(super) const BULK_ROWS: u64 = MIN_ROWS / MIN_FACTOR;
/// A burst is new if so many of its transactions are missing before its first one. Among random
/// arrivals, that has a chance of e^-16.
const MISSING_TRANSACTIONS: u64 = 16;
/// How long before or after a loop its odd batches may come, besides its own pauses.
const SLACK_MILLIS: u64 = 2000;
/// How long before its record a DDL may hide a table.
const DDL_MILLIS: u64 = 10_000;
/// A job that only deletes or updates counts as steady after this time.
const MIN_JOB_MILLIS: u64 = 1_800_000;
/// At these limits, older ones make room.
const MAX_BURSTS: usize = 50_000;
const MAX_RECORDS: usize = 2 << 20;
/// The largest so many bursts of a shape tell what is usual for it.
const TELLING_BURSTS: usize = 2 * USUAL_RANK;
/// So that the application's bursts do not take all room.
const MAX_RECORDS_OF_A_BURST: usize = 100_000;

#[derive(Debug)]
struct Burst {
    /// The first ones.
    records: Vec<RecordId>,
    last: CommitTs,
    transactions: u64,
    longest_pause: u64,
    /// For each effect of the shape.
    rows: Vec<u64>,
    lost_rows: u64,
    distinct: DistinctRows,
    /// How many rows its tables had lost in the same ways before it.
    earlier_rows: u64,
    samples: Vec<RowChange>,
    /// The last DDL on one of its tables, while it could still go on.
    last_ddl: CommitTs,
}

fn millis(ts: CommitTs) -> u64 {
    ts.ts().physical()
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
    /// The positions of those that may go on.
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
    lost_rows: HashMap<(QualifiedName, Verb), u64>,
    creations: HashMap<QualifiedName, CommitTs>,
    first_event: Option<CommitTs>,
    first_loss: Option<CommitTs>,
    bursts: usize,
    records: usize,
    /// The end of the newest burst that had to make room.
    pub(super) forgotten_through: Option<CommitTs>,
}

impl Runs {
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
        if self.bursts >= MAX_BURSTS {
            self.forget_half_of_the_bursts();
        }
        if self.records >= MAX_RECORDS {
            self.forget_half_of_the_records();
        }
        self.first_loss.get_or_insert(now);
        let earlier_rows = self.count(&outline);
        let Bursts { all, open } = self.shapes.entry(outline.shape.clone()).or_default();
        open.retain(|at| millis(now).saturating_sub(millis(all[*at].last)) <= MAX_PAUSE_MILLIS);
        // The oldest one goes first. A transaction in doubt so stays with the application.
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

    /// The oldest ones go, but the largest of each shape go last.
    fn forget_half_of_the_bursts(&mut self) {
        let mut ranked = Vec::new();
        for bursts in self.shapes.values() {
            let mut by_size = Vec::from_iter(&bursts.all);
            by_size.sort_by_key(|burst| Reverse((burst.lost_rows, burst.last)));
            let ranks = by_size.iter().enumerate();
            ranked
                .extend(ranks.map(|(rank, one)| (rank < TELLING_BURSTS, one.last, one.records[0])));
        }
        // The newest quarter stays in any case.
        ranked.sort_unstable_by_key(|(_, last, _)| *last);
        ranked.truncate(MAX_BURSTS / 4 * 3);
        ranked.sort_by_key(|(is_telling, ..)| *is_telling);
        ranked.truncate(MAX_BURSTS / 2);
        let ends = ranked.iter().map(|(_, last, _)| *last);
        self.forgotten_through = self.forgotten_through.max(ends.max());
        let forgotten = BTreeSet::from_iter(ranked.into_iter().map(|(.., first)| first));
        for Bursts { all, open } in self.shapes.values_mut() {
            all.retain(|burst| !forgotten.contains(&burst.records[0]));
            *open = (0..all.len()).collect();
        }
        self.count_again();
    }

    /// The longest bursts keep only their sums, because they are the application's daily work.
    fn forget_half_of_the_records(&mut self) {
        let mut bursts = Vec::from_iter(self.shapes.values_mut().flat_map(|shape| &mut shape.all));
        bursts.sort_by_key(|burst| (burst.duration(), Reverse(burst.last)));
        while self.records > MAX_RECORDS / 2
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
            let sum = self.lost_rows.entry((effect.table.clone(), effect.verb)).or_default();
            earlier += *sum;
            // One large transaction says nothing about the pace of the application.
            *sum += rows.min(&BULK_ROWS);
        }
        earlier
    }

    /// Of the bursts that have ended before `oldest`, keeps only the sums. Drops small and large
    /// ones that have ended before their own limits.
    pub(super) fn forget(&mut self, oldest: CommitTs, small: CommitTs, large: CommitTs) {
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
        self.records = self.members().map(|one| one.burst.records.len() - 1).sum();
    }

    fn members(&self) -> impl Iterator<Item = Member<'_>> {
        self.shapes.iter().flat_map(|(shape, bursts)| {
            bursts.all.iter().map(|burst| Member { shape, burst, siblings: &bursts.all })
        })
    }

    pub(super) fn small(&self) -> impl Iterator<Item = Run> {
        self.members()
            .filter(|one| {
                one.burst.lost_rows < MIN_ROWS && one.burst.transactions < USUAL_RANK as u64
            })
            .map(|one| run_of(&[one]))
    }

    /// The small runs that have changed much of a table, and do not recur.
    pub(super) fn large_for_their_tables(
        &self,
        is_large: impl Fn(&QualifiedName, u64) -> bool,
    ) -> impl Iterator<Item = Run> {
        let stands_out = move |Member { shape, burst, siblings }: &Member<'_>| {
            let is_much = |(effect, rows): (&Effect, &u64)| {
                effect.verb != Verb::Insert
                    && is_large(&effect.table, burst.distinct.count().min(*rows))
                    && !self.is_first_use(effect, burst)
            };
            let comparable =
                siblings.iter().filter(|other| other.size() * MIN_FACTOR as f64 > burst.size());
            burst.lost_rows < MIN_ROWS
                && shape.iter().zip(&burst.rows).any(is_much)
                && comparable.take(USUAL_RANK).map(|other| other.transactions).sum::<u64>()
                    < USUAL_RANK as u64
        };
        self.members().filter(stands_out).map(|one| run_of(&[one]))
    }

    /// Returns the runs that end above `oldest`.
    ///
    /// With `peaks`, transactions are missing outside of them, so a burst may only seem to be new.
    pub(super) fn standing_out(
        &self,
        range: Range,
        oldest: CommitTs,
        accidents: &[Accident],
        peaks: Option<&[Peak]>,
    ) -> Vec<Run> {
        let is_in_a_peak = |one: Member<'_>| {
            peaks.is_none_or(|peaks| {
                peaks.iter().any(|peak| peak.has(one.shape, one.burst.first(), one.burst.last))
            })
        };
        let is_accident = |one: Member<'_>| {
            accidents
                .iter()
                .any(|accident| one.burst.records.binary_search(&accident.record).is_ok())
        };
        let mut seeds: Vec<_> = self
            .members()
            .filter(|one| one.burst.lost_rows >= MIN_ROWS && one.burst.last > oldest)
            .collect();
        seeds.retain(|one| self.stands_out(*one, range) && is_in_a_peak(*one) || is_accident(*one));
        seeds.sort_by_key(|one| Reverse(one.burst.lost_rows));
        let mut taken = BTreeSet::new();
        let mut runs = Vec::new();
        for seed in seeds {
            if taken.insert(seed.burst.records[0]) {
                runs.push(self.grow(seed, &mut taken));
            }
        }
        runs
    }

    fn stands_out(&self, member: Member<'_>, range: Range) -> bool {
        let Member { shape, burst, siblings } = member;
        let factor = MIN_FACTOR as f64;
        let mut comparable = siblings.iter().filter(|other| {
            other.lost_rows * MIN_FACTOR > burst.lost_rows && other.size() * factor > burst.size()
        });
        if comparable.nth(USUAL_RANK - 1).is_some() {
            return false;
        }
        let first = member.similar().next().unwrap_or(burst);
        let inserts = shape.iter().any(|effect| effect.verb == Verb::Insert);
        if burst.is_bulk() {
            let start = millis(
                self.first_event.filter(|event| *event < first.first()).unwrap_or(range.after),
            );
            let busy: u64 = member.similar().map(|one| one.duration() + one.mean_pause()).sum();
            let fills_the_range = 2 * busy >= millis(range.through).saturating_sub(start);
            // An accident may have taken the job's table away.
            let is_a_steady_job =
                !first.is_new_since(start) && (fills_the_range || first.has_ended_at_a_ddl());
            // A user who knows when a loop began starts the search just there.
            return !is_a_steady_job || busy < MIN_JOB_MILLIS && !inserts;
        }
        if shape.iter().all(|effect| self.is_first_use(effect, burst)) {
            return false;
        }
        // Single rows are the application's daily work, so a loop over them must be new, and fast.
        let start = millis(self.first_loss.filter(|_| self.bursts > 1).unwrap_or(range.after));
        let earlier_pace =
            burst.earlier_rows as f64 / millis(burst.first()).saturating_sub(start).max(1) as f64;
        let is_fast = burst.lost_rows as f64 >= factor * earlier_pace * burst.duration() as f64;

        first.first() == burst.first() && burst.is_new_since(start) && is_fast && !inserts
    }

    /// A new application begins to change its rows as soon as it has its tables.
    fn is_first_use(&self, effect: &Effect, burst: &Burst) -> bool {
        let created = self.creations.get(&effect.table);
        let age = created.and_then(|at| millis(burst.first()).checked_sub(millis(*at)));
        age.is_some_and(|age| age <= MAX_PAUSE_MILLIS)
    }

    /// Adds the odd batches of a loop: its last one, and those that met no children.
    fn grow(&self, seed: Member<'_>, taken: &mut BTreeSet<RecordId>) -> Run {
        let slack = 3 * seed.burst.longest_pause + SLACK_MILLIS;
        let mut from = millis(seed.burst.first()).saturating_sub(slack);
        let mut until = millis(seed.burst.last) + slack;
        let mut related: Vec<_> = self
            .members()
            .filter(|one| {
                is_part_of(one.shape, seed.shape)
                    || is_part_of(seed.shape, one.shape) && one.burst.is_bulk()
            })
            .collect();
        related.sort_by_key(|one| one.burst.first().raw().abs_diff(seed.burst.first().raw()));
        let mut members = vec![seed];
        // Then the sizes vary widely.
        let has_cascades = seed.shape.len() > 1;
        let is_loop = seed.burst.transactions > 1;
        let mut lookalikes = Vec::new();
        for one in related {
            let is_inside =
                |burst: &Burst| from <= millis(burst.first()) && millis(burst.last) <= until;
            // A loop that has emptied its table goes on, and meets the application's new rows.
            let is_tail = one.shape == seed.shape && one.burst.first() > seed.burst.last;
            let is_odd_one = one.burst.transactions == 1 && one.burst.first() > seed.burst.first();
            let may_be_batch = one.burst.is_bulk() == seed.burst.is_bulk()
                || one.burst.is_bulk() && has_cascades
                || is_loop && (is_tail || is_odd_one);
            if !may_be_batch || !one.similar().all(is_inside) {
                lookalikes.push(one.burst);
            } else if taken.insert(one.burst.records[0]) {
                from = from.min(millis(one.burst.first()).saturating_sub(slack));
                until = until.max(millis(one.burst.last) + slack);
                members.push(one);
            }
        }
        let mut run = run_of(&members);
        run.has_few_rows = seed.burst.distinct.count() < MIN_ROWS;
        if is_loop && members.iter().all(|one| one.burst.last <= seed.burst.last) {
            let until = millis(seed.burst.last) + 2 * seed.burst.longest_pause;
            let smaller = lookalikes.iter().filter(|burst| burst.size() < seed.burst.size());
            let records = smaller.flat_map(|burst| burst.records.iter().copied());
            run.possible_ends = records
                .filter(|one| one.commit_ts > seed.burst.last && millis(one.commit_ts) <= until)
                .collect();
            run.possible_ends.sort_unstable();
        }
        run
    }
}

impl<'a> Member<'a> {
    /// The bursts with this shape and about this size, in order. They include this one.
    fn similar(self) -> impl Iterator<Item = &'a Burst> {
        self.siblings.iter().filter(move |other| are_similar(other.size(), self.burst.size()))
    }
}

fn is_part_of(shape: &[Effect], whole: &[Effect]) -> bool {
    shape.iter().all(|part| {
        whole.iter().any(|other| {
            part.table == other.table
                && part.verb == other.verb
                && part.columns.is_subset(&other.columns)
        })
    })
}

fn run_of(members: &[Member<'_>]) -> Run {
    let mut run = Run { samples: members[0].burst.samples.clone(), ..Run::default() };
    for Member { shape, burst, .. } in members {
        run.records.extend(&burst.records);
        run.unlisted += burst.transactions - burst.records.len() as u64;
        for (effect, rows) in shape.iter().zip(&burst.rows) {
            *run.rows.entry(effect.clone()).or_default() += rows;
        }
    }
    run.records.sort_unstable();
    run
}
