//! Infers which transaction caused which, from the application's causal patterns.
//!
//! A causal pattern (a *habit*) exists when one shape follows another on the same row or its
//! children, as a revision follows the edit of a text. A follow-up to a kept transaction is
//! attributed to that application client (a *visitor*), even if it has the shape, timing and links
//! of the mistake. A follow-up to a member is attributed to the mistake, even if visitors cause
//! just as many.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Range;

use super::period::{MIN_MARGIN_MILLIS, Period};
use super::rates::MIN_BURST;
use super::ties::Ties;
use crate::timeline::fields::FieldId;
use crate::timeline::{EntryId, Timeline};

/// A pattern must occur at least this many times, and for half of the rows that its first shape
/// writes.
const MIN_OCCURRENCES: usize = 2;
/// The search covers this many transactions before the period, and twice as many from its start.
const MAX_NEIGHBOURS: usize = 20_000;
/// The maximum number of values considered per transaction.
const MAX_VALUES: usize = 200;
/// A row with more accesses than this, by members or by other transactions in the reach zone, is a
/// hot row (a *hub*), such as a project's row. It is not attributed to any single request.
const MAX_USES: usize = 16;
/// The maximum number of writers of one row that can be waiting for their follow-up.
const MAX_WRITERS: usize = 4;

type RowKey = (FieldId, u64);

/// The transactions of one shape, as writers of one key.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Writers {
    shape: u32,
    are_members: bool,
    key: FieldId,
}

/// The writers, and the shape that follows them.
type Habit = (Writers, u32);

/// A transaction that follows another in a causal pattern.
struct Step {
    first: EntryId,
    next: EntryId,
    /// `first` has already had a follow-up of this shape.
    is_repetition: bool,
}

pub(super) struct Habits<'a> {
    pub(super) timeline: &'a Timeline,
    pub(super) ties: &'a Ties<'a>,
    pub(super) period: Period,
    /// Sorted.
    pub(super) members: &'a [EntryId],
}

impl Habits<'_> {
    /// The members that follow an application transaction, or another such member.
    pub(super) fn steps_of_visitors(&self) -> BTreeSet<EntryId> {
        let habits = self.habits();
        let mut found = BTreeSet::new();
        for Step { first, next, .. } in self.steps(&habits) {
            let follows_a_visitor = !self.is_member(first)
                || found.contains(&first) && self.is_a_habit_of_visitors(&habits, first, next);
            if follows_a_visitor && self.is_member(next) {
                found.insert(next);
            }
        }
        found
    }

    /// The `open` transactions that follow a member, by shape. The shape must hardly ever occur
    /// without a predecessor, which rules out shapes that merely use the same rows.
    pub(super) fn steps_of_members(&self, open: &[Vec<EntryId>]) -> Vec<Vec<EntryId>> {
        let mut by_shape = BTreeMap::<u32, Vec<Step>>::new();
        for step in self.steps(&self.habits()).into_iter().filter(|step| !step.is_repetition) {
            by_shape.entry(self.timeline.entry(step.next).shape).or_default().push(step);
        }
        let neighbours = self.neighbours();
        let own_steps = by_shape.into_iter().filter_map(|(shape, mut steps)| {
            let open = &open[shape as usize];
            steps.retain(|step| open.binary_search(&step.next).is_ok());
            let all = open.iter().filter(|id| neighbours.contains(id)).count();
            let own = steps.iter().filter(|step| self.is_member(step.first));
            let own = Vec::from_iter(own.map(|step| step.next));
            (own.len() >= MIN_BURST && 3 * steps.len() >= 2 * all).then_some(own)
        });
        own_steps.collect()
    }

    fn is_member(&self, id: EntryId) -> bool {
        self.members.binary_search(&id).is_ok()
    }

    fn writers_like(&self, id: EntryId, key: FieldId) -> Writers {
        Writers { shape: self.timeline.entry(id).shape, are_members: self.is_member(id), key }
    }

    fn is_a_habit_of_visitors(
        &self,
        habits: &HashSet<Habit>,
        first: EntryId,
        next: EntryId,
    ) -> bool {
        self.written_by(first).into_iter().any(|(key, _)| {
            let visitors = Writers { are_members: false, ..self.writers_like(first, key) };
            habits.contains(&(visitors, self.timeline.entry(next).shape))
        })
    }

    fn habits(&self) -> HashSet<Habit> {
        let mut followed = HashMap::<Habit, BTreeSet<(EntryId, u64)>>::new();
        self.for_each_use(|writers, next, (key, value)| {
            let last = writers[writers.len() - 1];
            if self.is_member(last) || !self.is_member(next) {
                let habit = (self.writers_like(last, key), self.timeline.entry(next).shape);
                followed.entry(habit).or_default().insert((last, value));
            }
        });
        let mut written = HashMap::<Writers, usize>::new();
        for id in self.neighbours() {
            for (key, _) in self.written_by(id) {
                *written.entry(self.writers_like(id, key)).or_default() += 1;
            }
        }
        // An upsert has several shapes, so all shapes on the same tables count toward the half.
        let tables_of = |shape: u32| {
            BTreeSet::from_iter(self.timeline.shapes[shape as usize].iter().map(|one| &one.table))
        };
        let mut by_tables = HashMap::<_, BTreeSet<&(EntryId, u64)>>::new();
        for ((writers, shape), rows) in &followed {
            by_tables.entry((*writers, tables_of(*shape))).or_default().extend(rows);
        }
        let habits = followed.iter().filter(|((writers, shape), rows)| {
            let all_followed = by_tables[&(*writers, tables_of(*shape))].len();
            rows.len() >= MIN_OCCURRENCES && 2 * all_followed >= written[writers]
        });
        habits.map(|(habit, _)| *habit).collect()
    }

    /// Returns the steps in order. If several writers of a row are waiting for the same follow-up,
    /// it is attributed to the oldest.
    fn steps(&self, habits: &HashSet<Habit>) -> Vec<Step> {
        let hubs = self.hubs();
        let mut served = HashSet::new();
        let mut steps = Vec::<Step>::new();
        self.for_each_use(|writers, next, row| {
            if hubs.contains(&row) || steps.last().is_some_and(|step| step.next == next) {
                return;
            }
            let shape = self.timeline.entry(next).shape;
            let has_the_habit = |id: &EntryId| {
                habits.contains(&(self.writers_like(*id, row.0), shape))
                    || self.is_a_habit_of_visitors(habits, *id, next)
            };
            let mut habitual = writers.iter().copied().filter(has_the_habit);
            let waiting = habitual.clone().find(|first| served.insert((*first, shape, row)));
            let first = waiting.or_else(|| habitual.next_back());
            steps.extend(first.map(|first| Step { first, next, is_repetition: waiting.is_none() }));
        });
        steps
    }

    /// The rows that a transaction writes, or refers to.
    fn rows_of(&self, id: EntryId) -> BTreeSet<RowKey> {
        let mut rows = self.written_by(id);
        for trace in self.timeline.traces(id).iter().take(MAX_VALUES) {
            rows.extend(
                self.ties.parents_of(trace.field()).iter().map(|key| (*key, trace.value())),
            );
        }
        rows
    }

    fn written_by(&self, id: EntryId) -> BTreeSet<RowKey> {
        let traces = self.timeline.traces(id).iter().take(MAX_VALUES);
        let keys = traces.filter(|trace| self.timeline.fields.all[trace.field()].is_key);
        keys.map(|trace| (trace.field(), trace.value())).collect()
    }

    fn hubs(&self) -> BTreeSet<RowKey> {
        let reach = self.timeline.between(&self.period.reach());
        let mut uses = HashMap::<(RowKey, bool), usize>::new();
        for id in self.neighbours().filter(|id| reach.contains(id)) {
            for row in self.rows_of(id) {
                *uses.entry((row, self.is_member(id))).or_default() += 1;
            }
        }
        uses.into_iter().filter(|(_, count)| *count > MAX_USES).map(|((row, _), _)| row).collect()
    }

    fn neighbours(&self) -> Range<EntryId> {
        let start = self.timeline.between(&self.period.core()).start as usize;
        let end = (start + 2 * MAX_NEIGHBOURS).min(self.timeline.entries.len());
        start.saturating_sub(MAX_NEIGHBOURS) as EntryId..end as EntryId
    }

    /// Calls `each`, in order, for every transaction that accesses a row soon after other
    /// transactions wrote it. `each` receives these writers, oldest first.
    fn for_each_use(&self, mut each: impl FnMut(&[EntryId], EntryId, RowKey)) {
        let timeline = self.timeline;
        let mut writers = HashMap::<RowKey, [Option<EntryId>; MAX_WRITERS]>::new();
        for id in self.neighbours() {
            let start = timeline.entry(id).record.start_ts.ts();
            let is_recent = |writer: &EntryId| {
                timeline.entry(*writer).record.commit_ts.ts() <= start
                    && start.physical().cast_signed() - timeline.time(*writer) <= MIN_MARGIN_MILLIS
            };
            for row in self.rows_of(id) {
                let all = writers.get(&row).into_iter().flatten().flatten().copied();
                let recent = Vec::from_iter(all.filter(is_recent));
                if !recent.is_empty() {
                    each(&recent, id, row);
                }
            }
            for row in self.written_by(id) {
                let newest = writers.entry(row).or_default();
                newest.rotate_left(1);
                newest[MAX_WRITERS - 1] = Some(id);
            }
        }
    }
}
