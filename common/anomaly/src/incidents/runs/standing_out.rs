//! Decides which bursts are anomalous, and joins each with the irregular batches of its loop.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use binlog_catalog::names::QualifiedName;
use binlog_types::{CommitTs, Range, RecordId};

use super::{Burst, MAX_PAUSE_MILLIS, Member, Runs, are_similar, millis};
use crate::accident::Accident;
use crate::incidents::incident::Run;
use crate::incidents::outline::{Effect, Verb};
use crate::incidents::peaks::Peak;
use crate::ranking::{MIN_FACTOR, MIN_ROWS, USUAL_RANK};

/// How long before or after a loop its irregular batches may occur, in addition to an allowance for
/// the loop's own pauses.
const SLACK_MILLIS: u64 = 2000;
/// A job that only deletes or updates counts as steady after this time.
const MIN_JOB_MILLIS: u64 = 1_800_000;

/// Each burst, once for each table in which it deletes or updates. Sorted by table.
type ByTable<'a> = [(&'a QualifiedName, Member<'a>)];

impl Runs {
    pub(crate) fn small(&self) -> impl Iterator<Item = Run> {
        self.members()
            .filter(|one| {
                one.burst.lost_rows < MIN_ROWS && one.burst.transactions < USUAL_RANK as u64
            })
            .map(|one| run_of(&[one]))
    }

    /// The small runs that have changed much of a table, and do not recur.
    pub(crate) fn large_for_their_tables(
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

    /// Returns the anomalous runs that end after `oldest`, largest first. `accidents` must be
    /// sorted.
    ///
    /// If `peaks` is given, transactions outside them were not read, so a burst may only appear to
    /// be new.
    pub(in crate::incidents) fn standing_out(
        &self,
        range: Range,
        oldest: CommitTs,
        accidents: &[Accident],
        peaks: Option<&[Peak]>,
    ) -> impl Iterator<Item = Run> + use<'_> {
        let is_in_a_peak = |one: Member<'_>| {
            peaks.is_none_or(|peaks| {
                peaks.iter().any(|peak| peak.has(one.shape, one.burst.first(), one.burst.last))
            })
        };
        let is_accident = |one: Member<'_>| {
            let first =
                accidents.partition_point(|accident| accident.record < one.burst.records[0]);
            let meanwhile = accidents[first..].iter();
            meanwhile
                .take_while(|accident| accident.record.commit_ts <= one.burst.last)
                .any(|accident| one.burst.records.binary_search(&accident.record).is_ok())
        };
        let mut seeds: Vec<_> = self
            .members()
            .filter(|one| one.burst.lost_rows >= MIN_ROWS && one.burst.last > oldest)
            .collect();
        seeds.retain(|one| self.stands_out(*one, range) && is_in_a_peak(*one) || is_accident(*one));
        seeds.sort_by_key(|one| Reverse(one.burst.lost_rows));
        let mut taken = BTreeSet::new();
        let tables = BTreeSet::from_iter(seeds.iter().flat_map(|seed| seed.harmed_tables()));
        let pairs = self.members().flat_map(|one| one.harmed_tables().map(move |name| (name, one)));
        let mut by_table = Vec::from_iter(pairs.filter(|(name, _)| tables.contains(name)));
        by_table.sort_by_key(|(name, _)| *name);
        seeds.into_iter().filter_map(move |seed| {
            if !taken.insert(seed.burst.records[0]) {
                return None;
            }
            Some(Self::grow(seed, &by_table, &mut taken))
        })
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
            // An accident may have removed the job's table.
            let is_a_steady_job =
                !first.is_new_since(start) && (fills_the_range || first.has_ended_at_a_ddl());
            // A short job may be a loop: a user who knows when it began starts the search there.
            return !is_a_steady_job || busy < MIN_JOB_MILLIS && !inserts;
        }
        if shape.iter().all(|effect| self.is_first_use(effect, burst)) {
            return false;
        }
        // Single-row changes are normal workload, so a loop of them must be both new and fast.
        let start = millis(self.first_loss.filter(|_| self.bursts > 1).unwrap_or(range.after));
        let earlier_pace =
            burst.earlier_rows as f64 / millis(burst.first()).saturating_sub(start).max(1) as f64;
        let is_fast = burst.lost_rows as f64 >= factor * earlier_pace * burst.duration() as f64;

        first.first() == burst.first() && burst.is_new_since(start) && is_fast && !inserts
    }

    /// A new application starts changing rows as soon as its tables exist.
    fn is_first_use(&self, effect: &Effect, burst: &Burst) -> bool {
        let created = self.creations.get(&effect.table);
        let age = created.and_then(|at| millis(burst.first()).checked_sub(millis(*at)));
        age.is_some_and(|age| age <= MAX_PAUSE_MILLIS)
    }

    /// Adds the irregular batches of a loop: its last batch, and the batches whose rows had no
    /// children.
    fn grow(seed: Member<'_>, by_table: &ByTable<'_>, taken: &mut BTreeSet<RecordId>) -> Run {
        let slack = 3 * seed.burst.longest_pause + SLACK_MILLIS;
        let mut from = millis(seed.burst.first()).saturating_sub(slack);
        let mut until = millis(seed.burst.last) + slack;
        let in_its_tables = seed.harmed_tables().flat_map(|table| {
            let first = by_table.partition_point(|(name, _)| *name < table);
            by_table[first..].iter().take_while(move |(name, _)| *name == table)
        });
        // A burst occurs once for each shared table, so compare the shapes only afterwards.
        let mut related = Vec::from_iter(in_its_tables.map(|(_, one)| *one));
        related.sort_by_key(|one| one.burst.records[0]);
        related.dedup_by_key(|one| one.burst.records[0]);
        related.retain(|one| {
            is_part_of(one.shape, seed.shape)
                || is_part_of(seed.shape, one.shape) && one.burst.is_bulk()
        });
        let distance = |burst: &Burst| burst.first().raw().abs_diff(seed.burst.first().raw());
        related.sort_by_key(|one| (distance(one.burst), one.shape, one.burst.records[0]));
        let mut members = vec![seed];
        // With cascades, batch sizes vary widely.
        let has_cascades = seed.shape.len() > 1;
        let is_loop = seed.burst.transactions > 1;
        let mut lookalikes = Vec::new();
        for one in related {
            let is_inside =
                |burst: &Burst| from <= millis(burst.first()) && millis(burst.last) <= until;
            // A loop that has emptied its table keeps running, and hits the application's new rows.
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
    fn harmed_tables(self) -> impl Iterator<Item = &'a QualifiedName> {
        self.shape.iter().filter(|effect| effect.verb != Verb::Insert).map(|effect| &effect.table)
    }

    /// The bursts with this shape and a similar size, in order, including this one.
    fn similar(self) -> impl Iterator<Item = &'a Burst> {
        self.siblings.iter().filter(move |other| are_similar(other.size(), self.burst.size()))
    }
}

/// `whole` is sorted.
fn is_part_of(shape: &[Effect], whole: &[Effect]) -> bool {
    shape.iter().all(|part| {
        let order = |other: &Effect| (other.verb, &other.table).cmp(&(part.verb, &part.table));
        let alike = whole[whole.partition_point(|other| order(other).is_lt())..].iter();
        alike
            .take_while(|other| order(other).is_eq())
            .any(|other| part.columns.is_subset(&other.columns))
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
