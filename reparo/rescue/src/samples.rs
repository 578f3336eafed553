//! Finds an example row change to show the user for each group of similar transactions. The groups
//! come from a `Timeline` of `binlog_txn_correlation`, which does not store whole rows.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use binlog_anomaly::incidents::{Run, Verb, sample_of};
use binlog_catalog::{Event, RowChange, Transaction};
use binlog_range::CheckedRange;
use binlog_runner::Context;
use binlog_runner::read_events::read_events;
use binlog_types::{Range, RecordId};

/// Reading through a gap this long is cheaper than opening a new reader, which must fetch the
/// schema.
const MAX_GAP_MILLIS: u64 = 10_000;
/// The samples kept from the first pass have at most this many columns in total, each of at most a
/// kilobyte.
const MAX_KEPT_COLUMNS: usize = 50_000;

/// One sample change per transaction.
#[derive(Debug, Default)]
pub(crate) struct Samples {
    by_record: BTreeMap<RecordId, RowChange>,
    columns: usize,
}

impl Samples {
    /// Keeps a sample during the first pass, as long as there is room.
    pub(crate) fn offer(&mut self, txn: &Transaction, is_telling: impl Fn(&RowChange) -> bool) {
        if self.columns < MAX_KEPT_COLUMNS {
            self.add(txn, is_telling);
        }
    }

    /// Takes the first change that satisfies `is_telling`, preferring a delete.
    fn add(&mut self, txn: &Transaction, is_telling: impl Fn(&RowChange) -> bool) {
        let Entry::Vacant(entry) = self.by_record.entry(record_of(txn)) else { return };
        let telling = txn.changes.iter().filter(|change| is_telling(change));
        if let Some(change) = telling.min_by_key(|change| Verb::of(change)) {
            self.columns += change.table.table.columns.len();
            entry.insert(sample_of(change));
        }
    }

    /// Gives each run the sample of its first transaction, reading any samples that are missing.
    pub(crate) async fn fill(
        &mut self,
        runs: Vec<&mut Run>,
        source: &CheckedRange,
        is_telling: impl Fn(&RowChange) -> bool,
        context: &Context,
    ) -> Result<()> {
        let firsts = runs.iter().map(|run| run.records[0]);
        let missing =
            BTreeSet::from_iter(firsts.filter(|first| !self.by_record.contains_key(first)));
        let times = Vec::from_iter(missing.iter().map(|record| record.commit_ts.ts()));
        for near in times.chunk_by(|one, next| next.physical() - one.physical() <= MAX_GAP_MILLIS) {
            let range =
                Range { after: near[0].prev().into(), through: near[near.len() - 1].into() };
            let mut reader = source.open_selective_reader(range, Vec::new(), None).await?;
            read_events(range, &mut reader, "reading samples", context, |event| {
                if let Event::Transaction(txn) = event
                    && missing.contains(&record_of(txn))
                {
                    self.add(txn, &is_telling);
                }
                Ok(true)
            })
            .await?;
        }
        for run in runs {
            run.samples = Vec::from_iter(self.by_record.get(&run.records[0]).cloned());
        }
        Ok(())
    }
}

fn record_of(txn: &Transaction) -> RecordId {
    RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts }
}
