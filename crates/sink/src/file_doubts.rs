//! Finds the place of each doubt in binlog files, so that a restore from them raises it, too.

use std::collections::BTreeSet;

use binlog_types::{CommitTs, Doubt, DoubtCause};

/// A doubt, and the commit_ts after whose events its record belongs.
#[derive(Debug)]
pub(crate) struct PlacedDoubt {
    pub(crate) commit_ts: CommitTs,
    pub(crate) doubt: Doubt,
}

/// The doubts that the files do not have yet.
#[derive(Debug)]
pub(crate) struct FileDoubts {
    waiting: Vec<Doubt>,
    /// The origins of the doubts that are waiting or written.
    known: BTreeSet<(CommitTs, DoubtCause)>,
    /// The files take no more records at or below this.
    complete_through: CommitTs,
}

impl FileDoubts {
    pub(crate) fn after(checkpoint: CommitTs) -> Self {
        FileDoubts { waiting: Vec::new(), known: BTreeSet::new(), complete_through: checkpoint }
    }

    /// Takes the doubts up to the checkpoint for written by an earlier run.
    pub(crate) fn skip_saved(&mut self, saved: &[Doubt]) {
        let written = saved.iter().filter(|doubt| doubt.since <= self.complete_through);
        self.known.extend(written.map(|doubt| (doubt.since, doubt.cause)));
    }

    pub(crate) fn add(&mut self, doubt: Doubt) {
        self.known.insert((doubt.since, doubt.cause));
        self.waiting.push(doubt);
    }

    /// Adds the new gaps and imports in the sink's `list`. They come with no record.
    pub(crate) fn add_listed(&mut self, mut list: Vec<Doubt>) {
        list.retain(|doubt| {
            matches!(doubt.cause, DoubtCause::Gap | DoubtCause::Import)
                && !self.known.contains(&(doubt.since, doubt.cause))
        });
        list.into_iter().for_each(|doubt| self.add(doubt));
    }

    /// Removes the doubts up to `complete_through`, in order. `last_written` is the commit_ts of
    /// the last event in the files. A doubt that comes too late gets the first free place.
    pub(crate) fn take_due(
        &mut self,
        last_written: CommitTs,
        complete_through: CommitTs,
    ) -> Vec<PlacedDoubt> {
        let first_free = last_written.max(self.complete_through.ts().next().into());
        self.complete_through = self.complete_through.max(complete_through);
        let place = |doubt: &Doubt| doubt.since.max(first_free);
        self.waiting.sort_by_key(place);
        let due = self.waiting.extract_if(.., |doubt| place(doubt) <= complete_through);
        due.map(|doubt| PlacedDoubt { commit_ts: place(&doubt), doubt }).collect()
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
