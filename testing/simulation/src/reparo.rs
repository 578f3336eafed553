//! Reparo reads a random range while the faults go on. Its net changes must equal the truth.

use std::collections::BTreeMap;

use binlog_catalog::Transaction;
use binlog_net_changes::internals::net_changes;
use binlog_types::{CommitTs, Range};
use rand::seq::IteratorRandom as _;

use crate::event::Event;
use crate::reader::Reader;
use crate::rows::{self, Key};
use crate::scheduler::Scheduler;
use crate::source::Source;
use crate::truth::Truth;

pub(crate) struct Reparo {
    range: Range,
    reader: Reader,
    transactions: Vec<Transaction>,
    pub(crate) is_finished: bool,
}

impl Reparo {
    pub(crate) fn start(source: &dyn Source, scheduler: &mut Scheduler, truth: &Truth) -> Self {
        // Mistakes are most likely at a commit_ts, and just before one.
        let mut bound = || {
            let bounds =
                truth.records.keys().flat_map(|id| [id.commit_ts, id.commit_ts.ts().prev().into()]);
            bounds.choose(&mut scheduler.rng).unwrap_or(CommitTs::ZERO)
        };
        let first = bound();
        let second = bound();
        let range = Range { after: first.min(second), through: first.max(second) };
        scheduler.note(|| format!("reparo reads {range}"));
        (0..source.pump_count()).for_each(|pump| scheduler.soon(Event::ReparoPulls(pump)));
        let reader = Reader::new(source, range.after, Some(range.through), scheduler);
        Reparo { range, reader, transactions: Vec::new(), is_finished: false }
    }

    pub(crate) fn pull(
        &mut self,
        pump: usize,
        source: &dyn Source,
        scheduler: &mut Scheduler,
        truth: &Truth,
    ) {
        let pause = self.reader.pull(pump, source, scheduler);
        scheduler.after(pause, Event::ReparoPulls(pump));
        while let Some(batch) = self.reader.next_batch(truth, scheduler) {
            self.transactions.extend(batch.records.iter().map(rows::decode));
            if batch.is_last {
                assert_eq!(batch.complete_through, self.range.through, "the range ends elsewhere");
                scheduler.cancel(|event| matches!(event, Event::ReparoPulls(_)));
                self.is_finished = true;
            }
        }
    }

    /// Compares the net changes with the truth, at the end of a schedule.
    pub(crate) fn check(&self, truth: &Truth) {
        let range = self.range;
        let gaps = &self.reader.stream.gaps;
        let mut keyed: BTreeMap<Key, [Option<Vec<u8>>; 2]> = BTreeMap::new();
        let mut copies = truth.copies_at(range.after);
        for net in net_changes(&self.transactions).unwrap() {
            let images = [&net.before, &net.after].map(|row| row.as_ref().map(rows::columns_of));
            match images.iter().flatten().next().map(Vec::as_slice) {
                Some(&[row]) => copies[usize::from(row)] += net.added_copies,
                Some(&[key, ..]) => {
                    assert!(keyed.insert(key, images).is_none(), "row {key} has two net changes")
                }
                _ => {}
            }
        }
        for key in
            truth.keys().filter(|key| !rows::is_keyless(*key) && !truth.may_lack_key(*key, gaps))
        {
            let row_at = |at| truth.value_at(key, at).map(|value| rows::columns(key, value));
            let expected = [range.after, range.through].map(row_at);
            let is_right =
                keyed.get(&key).map_or(expected[0] == expected[1], |found| *found == expected);
            assert!(
                is_right,
                "in {range}, the net change of row {key} is {:?}, not {expected:?}",
                keyed.get(&key)
            );
        }
        if !truth.may_lack_keyless(gaps) {
            assert_eq!(
                copies,
                truth.copies_at(range.through),
                "in {range}, the keyless rows differ"
            );
        }
    }
}
