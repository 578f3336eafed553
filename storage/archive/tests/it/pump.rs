//! A store with an archive, driven by the test.

use std::path::PathBuf;
use std::time::Duration;

use binlog_archive::{Archive, Archiver, Error, History, Upload};
use binlog_index::IndexDirectory;
use binlog_object_store::Bucket;
use binlog_storage::{Commit, Options, Prewrite, Store, Write};
use binlog_testkit::{S3Server, wait_until};
use binlog_types::{
    ClusterId, CommitTs, Fragment, NodeId, Range, SchemaVersion, StartTs, SystemClock, Ts,
};
use tempfile::TempDir;

pub(crate) const ALL: Range = Range { after: CommitTs::ZERO, through: CommitTs::MAX };

pub(crate) struct Pump {
    pub(crate) history: History,
    pub(crate) server: S3Server,
    /// Everything that was written, in order.
    pub(crate) fragments: Vec<Fragment>,
    dir: TempDir,
}

pub(crate) fn hour(number: u64) -> CommitTs {
    Ts::compose(number * 3_600_000, 0).into()
}

impl Pump {
    pub(crate) fn start() -> Self {
        let server = S3Server::start();
        let dir = tempfile::tempdir().unwrap();
        let mut options =
            Options::new(ClusterId(7), NodeId::new("pump").unwrap(), SystemClock::handle());
        options.oracle_ts = CommitTs::MAX;
        options.sync = false;
        options.tuning.fragment_bytes = 4096;
        let path = dir.path().join("binlog");
        let store = Store::open(&path, options).unwrap();
        let index = IndexDirectory::of_store(&path, store.uuid());
        let bucket = Bucket::open(&server.url("archive").parse().unwrap()).unwrap();
        let history = History::new(store, index).with_archive(&bucket, dir.path());
        Pump { history, server, fragments: Vec::new(), dir }
    }

    pub(crate) fn store(&self) -> &Store {
        self.history.store()
    }

    /// Commits transactions of these sizes, all with one commit_ts, and waits for the watermark.
    pub(crate) fn commit(&mut self, commit_ts: CommitTs, sizes: &[usize]) {
        let store = self.store().clone();
        let after = self.store().watermark();
        let start_ts = |index: usize| StartTs::new(commit_ts.raw() - 1 - index as u64);
        for (index, size) in sizes.iter().enumerate() {
            let payload = vec![commit_ts.ts().physical() as u8 ^ index as u8; *size].into();
            let start_ts = start_ts(index);
            let schema_version = SchemaVersion(1);
            store
                .write(Write::Prewrite(Prewrite {
                    start_ts,
                    schema_version,
                    ddl: false,
                    key: "k".into(),
                    payload,
                }))
                .unwrap();
        }
        for index in 0..sizes.len() {
            store
                .write(Write::Commit(Commit {
                    start_ts: start_ts(index),
                    commit_ts,
                    extra: "e".into(),
                }))
                .unwrap();
        }
        store.offer_ts(CommitTs::new(commit_ts.raw() + 1));
        assert!(wait_until(Duration::from_secs(30), || store.watermark() > commit_ts));
        self.fragments.extend(
            store.scan(Range { after, through: commit_ts }).unwrap().next_batch(1 << 30).unwrap(),
        );
    }

    pub(crate) fn connect(&self) -> Archiver {
        Archiver::connect(&self.history, "pump", CommitTs::ZERO).unwrap()
    }

    /// Asks for everything up to the watermark.
    pub(crate) fn upload(&self) -> Upload {
        let through = self.store().watermark();
        Upload { expires_through: CommitTs::ZERO, through, max_bytes: 1 << 30, is_final: false }
    }

    /// Opens the archive as if the pump were gone.
    pub(crate) fn archive_alone(&self) -> Result<History, Error> {
        self.archive_after(CommitTs::ZERO)
    }

    pub(crate) fn archive_after(&self, after: CommitTs) -> Result<History, Error> {
        let mut archives = Archive::find_all(&self.server.url("archive").parse().unwrap(), after)?;
        assert_eq!(archives.len(), 1);
        archives.remove(0).open(self.dir.path())
    }

    /// The objects with this extension, in order.
    pub(crate) fn objects(&self, extension: &str) -> Vec<PathBuf> {
        let folder = self.server.dir().join(format!("archive/store-{}", self.store().uuid()));
        let paths = folder.read_dir().unwrap().map(|entry| entry.unwrap().path());
        let mut paths: Vec<_> =
            paths.filter(|path| path.extension().is_some_and(|found| found == extension)).collect();
        paths.sort();
        paths
    }

    /// How many downloads and uploads are on the disk.
    pub(crate) fn temporary_dirs(&self) -> usize {
        self.dir.path().read_dir().unwrap().count() - 1
    }

    pub(crate) fn written(&self, range: Range) -> Vec<Fragment> {
        self.fragments
            .iter()
            .filter(|fragment| range.contains(fragment.commit_ts))
            .cloned()
            .collect()
    }
}

/// Reads a range, and checks the positions that the scan reports.
pub(crate) fn read(history: &History, range: Range) -> Result<Vec<Fragment>, Error> {
    let mut scan = history.snapshot().scan(range, None, false);
    let mut fragments = Vec::new();
    let mut position = range.after;
    loop {
        let batch = scan.next_batch(5000)?;
        assert!(batch.complete_through >= position);
        assert!(batch.fragments.iter().all(|fragment| fragment.commit_ts > position));
        position = batch.complete_through;
        fragments.extend(batch.fragments);
        if batch.is_last {
            assert_eq!(position, range.through.min(history.store().watermark()).max(range.after));
            return Ok(fragments);
        }
    }
}
