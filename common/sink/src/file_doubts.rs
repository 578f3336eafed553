//! Decides where to record each suspect flag in the binlog files, so that a restore from those
//! files raises the same flag.
//!
//! A gap or an import covers a period, and a restore may both start and end inside it. The flag's
//! record is therefore repeated among the events within the period and at its end. The reader scans
//! slightly beyond its range, so it encounters one of these records.

use std::collections::BTreeSet;

use binlog_types::{CommitTs, Doubt, DoubtCause};

/// How often the record of a suspect flag is repeated among the events of its period. The reader in
/// `binlog_range` looks further ahead than this.
const REPEAT_MILLIS: u64 = 10_000;

/// A suspect flag, and the commit_ts after whose events its record belongs.
#[derive(Debug, PartialEq)]
pub(crate) struct PlacedDoubt {
    pub(crate) commit_ts: CommitTs,
    pub(crate) doubt: Doubt,
}

/// A suspect flag whose cause lasts `through` a commit_ts.
#[derive(Debug)]
struct Period {
    doubt: Doubt,
    through: CommitTs,
    repeated_at: CommitTs,
}

/// The suspect flags that the files do not have yet.
#[derive(Debug)]
pub(crate) struct FileDoubts {
    /// Each has its earliest place.
    waiting: Vec<PlacedDoubt>,
    periods: Vec<Period>,
    /// The origins of the suspect flags that are waiting or written.
    known: BTreeSet<(CommitTs, DoubtCause)>,
    /// The files take no more records at or below this.
    complete_through: CommitTs,
    /// The first place after the records of earlier runs. The writer takes an earlier record for a
    /// repeated one, and drops it.
    after_existing: CommitTs,
}

impl FileDoubts {
    pub(crate) fn after(checkpoint: CommitTs) -> Self {
        FileDoubts {
            waiting: Vec::new(),
            periods: Vec::new(),
            known: BTreeSet::new(),
            complete_through: checkpoint,
            after_existing: CommitTs::ZERO,
        }
    }

    /// `last` is the last record of an earlier run. After a crash, it lies beyond the checkpoint.
    pub(crate) fn with_existing(self, last: Option<CommitTs>) -> Self {
        let after_existing = last.map_or(CommitTs::ZERO, |last| last.ts().next().into());
        FileDoubts { after_existing, ..self }
    }

    /// Assumes that an earlier run has written the suspect flags up to the checkpoint.
    pub(crate) fn skip_saved(&mut self, saved: &[Doubt]) {
        let written = saved.iter().filter(|doubt| doubt.since <= self.complete_through);
        self.known.extend(written.map(|doubt| (doubt.since, doubt.cause)));
    }

    /// Adds a suspect flag of the stream. After a crash, it comes again at the same place.
    pub(crate) fn add(&mut self, doubt: Doubt) {
        self.known.insert((doubt.since, doubt.cause));
        self.waiting.push(PlacedDoubt { commit_ts: doubt.since, doubt });
    }

    /// Adds the new gaps and imports in the sink's `list`. They come with no record.
    pub(crate) fn add_listed(&mut self, list: Vec<Doubt>) {
        for doubt in list {
            if matches!(doubt.cause, DoubtCause::Gap | DoubtCause::Import)
                && self.known.insert((doubt.since, doubt.cause))
            {
                let commit_ts = doubt.since.max(self.after_existing);
                self.waiting.push(PlacedDoubt { commit_ts, doubt });
            }
        }
    }

    /// See [`Doubts::add_period`](crate::Doubts::add_period).
    pub(crate) fn add_period(&mut self, doubt: Doubt, through: CommitTs) {
        // The tables of one import share their origin, but each needs a record.
        if self.periods.iter().all(|known| known.doubt != doubt) {
            self.known.insert((doubt.since, doubt.cause));
            let commit_ts = doubt.since.max(self.after_existing);
            self.waiting.push(PlacedDoubt { commit_ts, doubt: doubt.clone() });
        }
        let commit_ts = through.max(self.after_existing);
        self.waiting.push(PlacedDoubt { commit_ts, doubt: doubt.clone() });
        // A running import comes again, with a later end.
        self.periods.retain(|known| known.doubt != doubt);
        self.periods.push(Period { repeated_at: doubt.since, doubt, through });
    }

    /// Repeats the suspect flags in whose period the next event lies, if that is due.
    pub(crate) fn repeat_before(&mut self, event: CommitTs) {
        self.periods.retain(|period| event <= period.through);
        for Period { doubt, repeated_at, .. } in &mut self.periods {
            if event.ts().minus_millis(REPEAT_MILLIS) > repeated_at.ts() {
                *repeated_at = event;
                let commit_ts = event.ts().prev().into();
                self.waiting.push(PlacedDoubt { commit_ts, doubt: doubt.clone() });
            }
        }
    }

    /// Removes the suspect flags up to `complete_through`, in order. `last_written` is the
    /// commit_ts of the last event in the files. A flag that comes too late gets the first free
    /// place.
    pub(crate) fn take_due(
        &mut self,
        last_written: CommitTs,
        complete_through: CommitTs,
    ) -> Vec<PlacedDoubt> {
        let first_free = last_written.max(self.complete_through.ts().next().into());
        self.complete_through = self.complete_through.max(complete_through);
        for placed in &mut self.waiting {
            placed.commit_ts = placed.commit_ts.max(first_free);
        }
        self.waiting.sort_by_key(|placed| placed.commit_ts);
        self.waiting.dedup();
        self.waiting.extract_if(.., |placed| placed.commit_ts <= complete_through).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_doubt_is_written_once_and_never_before_a_written_record() {
        let gap = |since| Doubt::about_all(CommitTs::new(since), DoubtCause::Gap, "a gap");
        let mut doubts = FileDoubts::after(CommitTs::new(10));
        doubts.skip_saved(&[gap(3), gap(30)]);
        let mut places = |written, through| {
            doubts.add_listed(vec![gap(3), gap(30), gap(15), gap(7)]);
            let due = doubts.take_due(CommitTs::new(written), CommitTs::new(through));
            Vec::from_iter(due.iter().map(|placed| placed.commit_ts.raw()))
        };
        assert_eq!(places(0, 20), [11, 15]);
        assert!(places(20, 29).is_empty());
        assert_eq!(places(35, 40), [35]);
    }
}
