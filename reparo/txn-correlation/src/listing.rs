//! Splits a timeline into the groups of a list. Each transaction belongs to exactly one group.
//!
//! A group's transactions are consecutive among the transactions of their shape. Its first
//! transaction and its length are therefore enough to find it again, regardless of the range that
//! the list covered.

use std::cmp::Reverse;

use binlog_anomaly::incidents::{Incident, MAX_PAUSE_MILLIS, Run, Verb};
use binlog_types::{CommitTs, Range, RecordId};

use crate::group::digest;
use crate::timeline::{EntryId, Timeline, millis};

const ID_INFIX: &str = "-group-";
/// A burst has at least this many times the usual rate of its shape, and at least this many
/// transactions. With random arrivals, one transaction in 100,000 starts such a burst.
const BURST_FACTOR: usize = 8;
/// Fewer transactions than this are not a loop, so each forms its own group.
const MIN_LOOP: usize = 5;

/// A group of a list, before its description is computed.
#[derive(Debug)]
pub struct ListedGroup {
    entries: Vec<EntryId>,
    /// A higher score means that it is more likely a mistake.
    score: f32,
}

impl ListedGroup {
    /// The number of its transactions.
    pub fn transactions(&self) -> u64 {
        self.entries.len() as u64
    }

    /// Sorts a list with the likeliest mistakes first.
    pub fn sort_by_likelihood(groups: &mut [Self]) {
        groups.sort_by(|one, other| other.score.total_cmp(&one.score));
    }
}

/// The ID that `-incident` accepts for a group of a list.
#[derive(Clone, Debug)]
pub struct GroupId {
    /// The commit_ts of its first transaction.
    pub first: CommitTs,
    transactions: usize,
    digest: String,
}

impl GroupId {
    /// Returns `None` if `id` identifies another kind of incident.
    pub fn parse(id: &str) -> Option<Self> {
        let (count, digest) = id.split_once('x')?.1.split_once(ID_INFIX)?;
        let transactions = count.parse().ok().filter(|count| *count > 0)?;
        Some(GroupId { first: Incident::first_in_id(id)?, transactions, digest: digest.to_owned() })
    }
}

impl Timeline {
    /// All groups, newest first. `range` is the range that was read.
    pub fn groups(&self, range: Range) -> Vec<ListedGroup> {
        let mut groups = Vec::new();
        for entries in self.by_shape().iter().filter(|entries| !entries.is_empty()) {
            let usual_pause = self.usual_pause(entries, range);
            let rows_of_shape = self.sum_of_rows(entries);
            groups.extend(self.cut(entries, usual_pause).into_iter().map(|part| ListedGroup {
                entries: part.to_vec(),
                score: self.score(part, rows_of_shape, range),
            }));
        }
        groups.sort_unstable_by_key(|group| Reverse(group.entries.last().copied()));
        groups
    }

    /// Returns the transactions and the rows of a group. The caller adds the samples.
    pub fn describe(&self, group: &ListedGroup) -> Run {
        let run = self.run_of(&group.entries);
        Run { choice: Some(format!("{ID_INFIX}{}", digest(&run.records))), ..run }
    }

    /// The transactions of a group.
    pub fn records(&self, group: &ListedGroup) -> impl Iterator<Item = RecordId> {
        group.entries.iter().map(|id| self.entry(*id).record)
    }

    /// Restricts a timeline that begins with the group `id` to that group's shape from now on.
    /// Returns whether [`Timeline::find_group`] needs more transactions.
    pub fn narrow_to(&mut self, id: &GroupId) -> bool {
        let firsts = self.entries.partition_point(|entry| entry.record.commit_ts == id.first);
        if firsts == self.entries.len() {
            return self.find_group(id).is_none();
        }
        self.only_shapes = self.entries[..firsts].iter().map(|entry| entry.shape).collect();
        let may_have_all = self.entries.len() >= id.transactions;
        firsts > 0 && !(may_have_all && self.find_group(id).is_some())
    }

    /// Finds a group in a timeline that begins with it. Returns `None` if some of its transactions
    /// are missing.
    pub fn find_group(&self, id: &GroupId) -> Option<Run> {
        // Several transactions may have the same commit_ts.
        let firsts = self.entries.iter().take_while(|entry| entry.record.commit_ts == id.first);
        firsts.zip(0..).find_map(|(first, start)| {
            let later = start..self.entries.len() as EntryId;
            let alike = later.filter(|at| self.entry(*at).shape == first.shape);
            let entries = Vec::from_iter(alike.take(id.transactions));
            let group =
                (entries.len() == id.transactions).then_some(ListedGroup { entries, score: 0.0 });
            Some(self.describe(&group?)).filter(|run| digest(&run.records) == id.digest)
        })
    }

    pub(crate) fn sum_of_rows(&self, entries: &[EntryId]) -> u64 {
        entries.iter().map(|id| self.rows(*id)).sum()
    }

    pub(crate) fn median_rows(&self, entries: &[EntryId]) -> u64 {
        let mut sizes = Vec::from_iter(entries.iter().map(|id| self.rows(*id)));
        *sizes.select_nth_unstable((entries.len() - 1) / 2).1
    }

    /// The time-weighted median pause: half of the time during which the shape is in use is spent
    /// in pauses of at most this length.
    fn usual_pause(&self, entries: &[EntryId], range: Range) -> i64 {
        let inner = entries.iter().map(|id| self.time(*id));
        let times = [millis(range.after)].into_iter().chain(inner).chain([millis(range.through)]);
        let pauses = times.clone().zip(times.skip(1)).map(|(one, next)| next - one);
        let mut pauses = Vec::from_iter(pauses.map(|one| one.min(MAX_PAUSE_MILLIS.cast_signed())));
        pauses.sort_unstable();
        let mut rest = pauses.iter().sum::<i64>() / 2;
        let middle = pauses.into_iter().find(|pause| {
            rest -= pause;
            rest <= 0
        });
        middle.unwrap_or_default()
    }

    /// Splits at long pauses, around bursts, and around unusually large transactions.
    fn cut<'a>(&self, entries: &'a [EntryId], usual_pause: i64) -> Vec<&'a [EntryId]> {
        let pause = |one: &EntryId, next: &EntryId| self.time(*next) - self.time(*one);
        let large = self.median_rows(entries) * BURST_FACTOR as u64;
        let periods = entries.chunk_by(|one, next| {
            pause(one, next) <= MAX_PAUSE_MILLIS.cast_signed()
                && (self.rows(*one) < large) == (self.rows(*next) < large)
        });
        let mut parts = Vec::new();
        for period in periods {
            // A TSO's physical time advances in 50 ms steps, which makes a busy shape look bursty.
            let max_pause = Some(usual_pause / BURST_FACTOR as i64).filter(|pause| *pause >= 50);
            let mut calm = 0..0;
            for dense in period.chunk_by(|one, next| Some(pause(one, next)) <= max_pause) {
                let end = calm.end + dense.len();
                if dense.len() >= BURST_FACTOR {
                    parts.extend([&period[calm.clone()], dense]);
                    calm.start = end;
                }
                calm.end = end;
            }
            parts.push(&period[calm]);
        }
        let size = |part: &[EntryId]| if part.len() < MIN_LOOP { 1 } else { part.len() };
        parts.into_iter().flat_map(|part| part.chunks(size(part))).collect()
    }

    /// A mistake concentrates much of its shape's work in a short time, and often deletes rows.
    fn score(&self, entries: &[EntryId], rows_of_shape: u64, range: Range) -> f32 {
        let rows = self.sum_of_rows(entries) as f32;
        let duration = self.time(entries[entries.len() - 1]) - self.time(entries[0]);
        let start = self.first().unwrap_or(range.after);
        let share_of_time = duration as f32 / (millis(range.through) - millis(start) + 1) as f32;
        let weight = match self.shape(entries[0])[0].verb {
            Verb::Delete => 4.0,
            Verb::Update => 2.0,
            Verb::Insert => 1.0,
        };
        (rows / rows_of_shape as f32 - share_of_time) * rows.ln_1p().sqrt() * weight
    }
}
