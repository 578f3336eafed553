//! Copies the records of a fake pump into a real store, whose index then decides what it sends.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use binlog_index::{IndexDirectory, Indexer, Progress, Selection, SelectiveScan};
use binlog_proto::{PrewriteBody, encode_extra, store as wire};
use binlog_storage::{Commit, Options, Prewrite, SchemaEntry, Store, Write};
use binlog_testkit::{FakeIndex, PumpState, wait_until};
use binlog_types::{ClusterId, CommitTs, NodeId, Range, SchemaVersion, StartTs, SystemClock};
use prost::Message as _;
use tempfile::TempDir;

/// At this distance, each record has a block of its own, and is far enough from the last DDL.
pub(super) const RECORD_DISTANCE: u64 = 150_000 << 18;

#[derive(Debug)]
pub(super) struct RealIndex {
    store: Store,
    directory: IndexDirectory,
    commits: Vec<u64>,
    /// Counts the scans that have asked for rows by their keys.
    scans_by_key: Arc<AtomicUsize>,
    _folder: TempDir,
}

impl RealIndex {
    pub(super) fn of(pump: &PumpState, scans_by_key: Arc<AtomicUsize>) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let path = folder.path().join("binlog");
        std::fs::create_dir(&path)?;
        let options =
            Options::new(ClusterId(pump.cluster), NodeId::new("pump")?, SystemClock::handle());
        let store =
            Store::open(&path, Options { sync: false, oracle_ts: CommitTs::MAX, ..options })?;
        copy(pump, &store)?;
        let commits: Vec<u64> = pump.records.keys().map(|(commit_ts, _)| *commit_ts).collect();
        let end = CommitTs::new(commits.last().unwrap_or(&0) + RECORD_DISTANCE);
        store.write(Write::Fake(end))?;
        ensure!(wait_until(Duration::from_secs(60), || store.watermark() >= end), "no watermark");

        let directory = IndexDirectory::of_store(&path, store.uuid());
        let mut indexer = Indexer::new(store.clone(), directory.clone())?;
        while indexer.advance(&|| false)? == Progress::FileWritten {}
        ensure!(indexer.last_undecodable().is_none(), "the indexer cannot decode a record");
        indexer.finish()?;
        let indexed = directory.ranges().last().map(|file| file.through.raw());
        ensure!(indexed >= commits.last().copied(), "the index is not complete");
        Ok(RealIndex { store, directory, commits, scans_by_key, _folder: folder })
    }

    fn scan(&self, selection: Selection) -> Result<Vec<u64>> {
        let all = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
        let selection = Some(Arc::new(selection));
        let mut scan = SelectiveScan::new(&self.store, &self.directory, false, selection, all)?;
        let mut found = Vec::new();
        loop {
            let batch = scan.next_batch(1 << 20)?;
            found.extend(batch.fragments.iter().map(|fragment| fragment.commit_ts.raw()));
            if batch.is_last {
                return Ok(found);
            }
        }
    }
}

impl FakeIndex for RealIndex {
    fn skipped(&self, selection: &wire::Selection) -> Vec<u64> {
        let mut columns = selection.keys.iter().flat_map(|key| &key.columns);
        if columns.any(|column| !column.starts_with('\0')) {
            self.scans_by_key.fetch_add(1, Ordering::Relaxed);
        }
        let selection = Selection::from_wire(selection).expect("reparo sends valid patterns");
        let found = self.scan(selection).expect("the store can be read");
        self.commits.iter().copied().filter(|commit_ts| !found.contains(commit_ts)).collect()
    }
}

fn copy(pump: &PumpState, store: &Store) -> Result<()> {
    let entries = pump.schema.iter().map(|object| SchemaEntry {
        kind: object.kind as u8,
        id: object.id,
        schema_version: SchemaVersion(object.schema_version),
        value: object.encode_to_vec().into(),
    });
    store.put_schema(entries.collect(), SchemaVersion(pump.complete))?;
    for (&(commit_ts, start_ts), payload) in &pump.records {
        let start_ts = StartTs::new(start_ts);
        store.write(Write::Prewrite(Prewrite {
            start_ts,
            schema_version: SchemaVersion(0),
            ddl: PrewriteBody::decode(payload.clone())?.ddl_job_id > 0,
            key: "k".into(),
            payload: payload.clone(),
        }))?;
        let commit_ts = CommitTs::new(commit_ts);
        store.write(Write::Commit(Commit {
            start_ts,
            commit_ts,
            extra: encode_extra(Some(b"k")),
        }))?;
    }
    Ok(())
}
