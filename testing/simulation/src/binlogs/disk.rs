//! A model of RocksDB on a disk that loses what is not synced.

use std::collections::BTreeMap;

use binlog_types::{CommitTs, Range, RecordId, StartTs};
use bytes::Bytes;
use rand::RngExt as _;

use crate::scheduler::Scheduler;

#[derive(Clone, Copy, Debug)]
pub(super) enum Marker {
    Commit(CommitTs),
    Late(CommitTs),
    Lost(Range),
}

/// `None` deletes.
#[derive(Clone, Debug)]
pub(super) enum Entry {
    Prewrite(StartTs, Option<Bytes>),
    Marker(StartTs, Option<Marker>),
    Watermark(CommitTs),
}

/// What goes through the write-ahead log.
#[derive(Clone, Debug, Default)]
pub(super) struct Entries {
    pub(super) prewrites: BTreeMap<StartTs, Bytes>,
    pub(super) markers: BTreeMap<StartTs, Marker>,
    pub(super) watermark: CommitTs,
}

impl Entries {
    fn apply(&mut self, entry: Entry) {
        match entry {
            Entry::Prewrite(start_ts, Some(payload)) => {
                drop(self.prewrites.insert(start_ts, payload))
            }
            Entry::Prewrite(start_ts, None) => drop(self.prewrites.remove(&start_ts)),
            Entry::Marker(start_ts, Some(marker)) => drop(self.markers.insert(start_ts, marker)),
            Entry::Marker(start_ts, None) => drop(self.markers.remove(&start_ts)),
            Entry::Watermark(watermark) => self.watermark = watermark,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Disk {
    /// With the batches that are not synced.
    pub(super) current: Entries,
    synced: Entries,
    unsynced: Vec<Vec<Entry>>,
    /// Records skip the write-ahead log. Only a flush makes them durable.
    pub(super) flushed_records: BTreeMap<RecordId, Bytes>,
}

impl Disk {
    pub(super) fn write(&mut self, batch: Vec<Entry>) {
        batch.iter().for_each(|entry| self.current.apply(entry.clone()));
        self.unsynced.push(batch);
    }

    pub(super) fn sync(&mut self) {
        self.unsynced.drain(..).flatten().for_each(|entry| self.synced.apply(entry));
    }

    /// Loses a random number of the last batches that are not synced.
    pub(super) fn lose_power(&mut self, scheduler: &mut Scheduler) {
        let kept = scheduler.rng.random_range(0..=self.unsynced.len());
        if kept < self.unsynced.len() {
            scheduler.reach("a pump loses writes that were not synced");
        }
        self.unsynced.truncate(kept);
        self.sync();
        self.current = self.synced.clone();
    }
}
