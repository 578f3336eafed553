//! Finds the later steps of visitors' requests among the likely groups.
//!
//! A *habit* of the application is that one shape follows another on the same row or its children,
//! as a revision follows the edit of a text. What follows a kept transaction by habit is that
//! visitor's, although it has the shape, the time and the ties of the mistake.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

use super::period::{MIN_MARGIN_MILLIS, Period};
use super::ties::Ties;
use crate::timeline::fields::FieldId;
use crate::timeline::{EntryId, Timeline};

/// A habit was seen so often among the other transactions, and after half of its first shape.
const MIN_OCCURRENCES: usize = 2;
/// So many transactions before the period are searched, and twice as many from its start on.
const MAX_NEIGHBOURS: usize = 20_000;
/// So many values of a transaction count.
const MAX_VALUES: usize = 200;
/// A row that more members refer to is a hub, such as a project, and belongs to no single request.
const MAX_USES: usize = 16;

type RowKey = (FieldId, u64);

/// Two shapes, and the key of the row that the first writes and the second refers to.
type Habit = (u32, u32, FieldId);

pub(super) struct Habits<'a> {
    pub(super) timeline: &'a Timeline,
    pub(super) ties: &'a Ties<'a>,
    pub(super) period: Period,
    /// Sorted.
    pub(super) members: &'a [EntryId],
}

impl Habits<'_> {
    /// The members that follow a visitor's transaction, or another such member.
    pub(super) fn steps_of_visitors(&self) -> BTreeSet<EntryId> {
        let timeline = self.timeline;
        let habit = |first, next, row: RowKey| {
            (timeline.entry(first).shape, timeline.entry(next).shape, row.0)
        };
        let is_member = |id: &EntryId| self.members.binary_search(id).is_ok();
        let mut seen = HashMap::<Habit, BTreeSet<EntryId>>::new();
        let mut steps = Vec::new();
        self.for_each_step(|first, next, row| match is_member(&next) {
            true => steps.push((first, next, row)),
            false if !is_member(&first) => {
                seen.entry(habit(first, next, row)).or_default().insert(first);
            }
            false => {}
        });
        let mut of_shape = HashMap::<u32, usize>::new();
        for id in self.neighbours().filter(|id| !is_member(id)) {
            *of_shape.entry(timeline.entry(id).shape).or_default() += 1;
        }
        seen.retain(|(first, ..), followed| {
            followed.len() >= MIN_OCCURRENCES.max(of_shape[first].div_ceil(2))
        });
        let hubs = self.hubs();
        let mut found = BTreeSet::new();
        for (first, next, row) in steps {
            let is_habit = seen.contains_key(&habit(first, next, row));
            if is_habit && !hubs.contains(&row) && (!is_member(&first) || found.contains(&first)) {
                found.insert(next);
            }
        }
        found
    }

    /// The rows that a transaction writes, or refers to.
    fn rows_of(&self, id: EntryId) -> BTreeSet<RowKey> {
        let mut rows = BTreeSet::from_iter(self.written_by(id));
        for trace in self.timeline.traces(id).iter().take(MAX_VALUES) {
            rows.extend(
                self.ties.parents_of(trace.field()).iter().map(|key| (*key, trace.value())),
            );
        }
        rows
    }

    fn written_by(&self, id: EntryId) -> impl Iterator<Item = RowKey> {
        let traces = self.timeline.traces(id).iter().take(MAX_VALUES);
        let keys = traces.filter(|trace| self.timeline.fields.all[trace.field()].is_key);
        keys.map(|trace| (trace.field(), trace.value()))
    }

    fn hubs(&self) -> BTreeSet<RowKey> {
        let mut uses = HashMap::<RowKey, usize>::new();
        for row in self.members.iter().take(MAX_NEIGHBOURS).flat_map(|id| self.rows_of(*id)) {
            *uses.entry(row).or_default() += 1;
        }
        uses.into_iter().filter(|(_, count)| *count > MAX_USES).map(|(row, _)| row).collect()
    }

    fn neighbours(&self) -> Range<EntryId> {
        let start = self.timeline.between(&self.period.core()).start as usize;
        let end = (start + 2 * MAX_NEIGHBOURS).min(self.timeline.entries.len());
        start.saturating_sub(MAX_NEIGHBOURS) as EntryId..end as EntryId
    }

    /// Calls `each` in order for every transaction that uses a row soon after its last writer.
    fn for_each_step(&self, mut each: impl FnMut(EntryId, EntryId, RowKey)) {
        let timeline = self.timeline;
        let mut writers = HashMap::<RowKey, EntryId>::new();
        for id in self.neighbours() {
            let is_recent = |writer: &&EntryId| {
                timeline.time(id) - timeline.time(**writer) <= MIN_MARGIN_MILLIS
            };
            for row in self.rows_of(id) {
                writers
                    .get(&row)
                    .filter(is_recent)
                    .into_iter()
                    .for_each(|first| each(*first, id, row));
            }
            writers.extend(self.written_by(id).map(|row| (row, id)));
        }
    }
}
