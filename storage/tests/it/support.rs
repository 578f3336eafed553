//! Helpers for the tests.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use binlog_storage::{
    Commit, Error, Options, Prewrite, Store, Tuning, Write, WriteCallback, WriteResult,
};
use binlog_types::{
    ClusterId, CommitTs, Fragment, NodeId, Range, SchemaVersion, StartTs, SystemClock,
};
use bytes::Bytes;
use tempfile::TempDir;

/// Sizes so small that every test writes several files.
pub(crate) fn options() -> Options {
    let mut options =
        Options::new(ClusterId(7), NodeId::new("pump-1").unwrap(), SystemClock::handle());
    // Most tests have no oracle, so the store trusts every commit_ts.
    options.oracle_ts = CommitTs::MAX;
    options.tuning = Tuning {
        log_file_bytes: 8 << 10,
        prewrite_flush_bytes: 32 << 10,
        payload_cache_bytes: 2 << 10,
        fragment_bytes: 1 << 10,
        batch_bytes: 16 << 10,
        ..Tuning::default()
    };
    options
}

/// A directory for tests that write many files. It is in memory if possible, because these tests do
/// not depend on the disk.
pub(crate) fn quick_dir() -> TempDir {
    tempfile::tempdir_in(binlog_testdisk::fastest_dir()).unwrap()
}

/// Options for tests with many writes. Without a power failure, syncs make no difference.
pub(crate) fn unsynced() -> Options {
    Options { sync: false, ..options() }
}

pub(crate) fn open(dir: &Path) -> Store {
    Store::open(dir, options()).unwrap()
}

/// A payload that differs from all others.
pub(crate) fn payload(start: u64) -> Bytes {
    let length = (start.wrapping_mul(2_654_435_761) % 700) as usize;
    Bytes::from(
        format!("{start}:").into_bytes().into_iter().cycle().take(length + 8).collect::<Vec<_>>(),
    )
}

pub(crate) fn prewrite(start: u64) -> Write {
    prewrite_of(start, payload(start))
}

/// A payload that is written fragment by fragment.
pub(crate) fn large_payload(start: u64) -> Bytes {
    Bytes::from((0..20_000).map(|n| (n * 7 + start) as u8).collect::<Vec<_>>())
}

pub(crate) fn prewrite_of(start: u64, payload: Bytes) -> Write {
    Write::Prewrite(Prewrite {
        start_ts: StartTs::new(start),
        schema_version: SchemaVersion(53),
        ddl: start.is_multiple_of(5),
        key: Bytes::from(format!("key-{start}")),
        payload,
    })
}

/// Writes everything in one batch, and returns the first error.
pub(crate) fn write_together(store: &Store, writes: Vec<Write>) -> WriteResult {
    struct Answers(std::sync::mpsc::Sender<(u64, WriteResult)>);
    impl WriteCallback for Answers {
        fn completed(&self, results: Vec<(u64, WriteResult)>) {
            results.into_iter().for_each(|result| self.0.send(result).unwrap());
        }
    }
    let (sender, answers) = std::sync::mpsc::channel();
    let sink: Arc<dyn WriteCallback> = Arc::new(Answers(sender));
    let count = writes.len();
    store.submit((0..).zip(writes).collect(), &sink);
    drop(sink);
    let answers: Vec<_> = answers.iter().collect();
    assert_eq!(answers.len(), count);
    answers.into_iter().try_for_each(|(_, result)| result)
}

pub(crate) fn commit(start: u64, at: u64) -> Write {
    Write::Commit(Commit {
        start_ts: StartTs::new(start),
        commit_ts: CommitTs::new(at),
        extra: Bytes::from(format!("extra-{at}")),
    })
}

pub(crate) fn rollback(start: u64) -> Write {
    Write::Rollback(StartTs::new(start))
}

/// A metric of the store, by its name.
pub(crate) fn metric(store: &Store, name: &str) -> u64 {
    let numbers = store.metrics();
    numbers.iter().find(|(n, _)| n == name).unwrap_or_else(|| panic!("{name} in {numbers:?}")).1
}

/// The primary key of an unresolved prewrite; empty if there is none.
pub(crate) fn key_of(store: &Store, start: u64) -> String {
    let key = store.primary_key(StartTs::new(start)).unwrap().unwrap_or_default();
    String::from_utf8(key.to_vec()).unwrap()
}

/// Waits until the watermark has moved as far as all earlier writes allow.
pub(crate) fn barrier(store: &Store) {
    let wait_for_backlog =
        || eventually("the backlog is copied", || metric(store, "catching_up") == 0);
    wait_for_backlog();
    // Rollbacks of unknown transactions change nothing. The first one is in the same batch as the
    // last offer, or in a later one. The second one is acknowledged after the watermark has begun
    // to move for that batch. No write waits for a whole backlog.
    store.write(rollback(1)).unwrap();
    store.write(rollback(1)).unwrap();
    wait_for_backlog();
}

pub(crate) fn range(after: u64, through: u64) -> Range {
    Range { after: CommitTs::new(after), through: CommitTs::new(through) }
}

/// Reads a range in small batches, and checks the order and `complete_through`.
pub(crate) fn try_scan(store: &Store, after: u64, through: u64) -> Result<Vec<Fragment>, Error> {
    let mut scan = store.scan(range(after, through))?;
    let mut all: Vec<Fragment> = Vec::new();
    let mut batches = Vec::new();
    loop {
        let batch = scan.next_batch(1500)?;
        if batch.is_empty() {
            break;
        }
        all.extend(batch);
        batches.push((all.len(), scan.complete_through().raw()));
    }
    let end = scan.through().max(CommitTs::new(after));
    assert_eq!(scan.complete_through(), end);
    for (read, complete_through) in batches {
        let below_next = all.get(read).map_or(end.raw(), |next| next.commit_ts.raw() - 1);
        assert_eq!(
            complete_through, below_next,
            "complete up to the commit_ts of the next fragment"
        );
    }
    for pair in all.windows(2) {
        let record = |f: &Fragment| (f.commit_ts, f.start_ts);
        assert!(
            (record(&pair[0]), pair[0].sequence) < (record(&pair[1]), pair[1].sequence),
            "order"
        );
        assert_eq!(pair[0].last, record(&pair[0]) != record(&pair[1]), "pieces");
        assert_eq!(pair[1].sequence, if pair[0].last { 0 } else { pair[0].sequence + 1 });
    }
    for record in all.chunk_by(|a, _| !a.last) {
        let length: u64 = record.iter().map(|piece| piece.payload.len() as u64).sum();
        assert_eq!(scan.payload_len(&record[0])?, length);
    }
    Ok(all)
}

/// A record, joined from its fragments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Row {
    pub(crate) commit: u64,
    pub(crate) start: u64,
    pub(crate) fake: bool,
    pub(crate) extra: Bytes,
    pub(crate) payload: Bytes,
}

impl Row {
    /// The record of [`prewrite`] and [`commit`].
    pub(crate) fn of(start: u64, commit: u64) -> Self {
        let extra = Bytes::from(format!("extra-{commit}"));
        Row { commit, start, fake: false, extra, payload: payload(start) }
    }

    pub(crate) fn fake(ts: u64) -> Self {
        Row { commit: ts, start: ts, fake: true, extra: Bytes::new(), payload: Bytes::new() }
    }
}

pub(crate) fn rows_of(fragments: &[Fragment]) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for f in fragments {
        if f.sequence > 0 {
            let row = rows.last_mut().unwrap();
            row.payload = [&row.payload[..], &f.payload[..]].concat().into();
            assert!(f.extra.is_empty());
            continue;
        }
        if !f.fake {
            assert_eq!((f.schema_version.0, f.ddl), (53, f.start_ts.raw().is_multiple_of(5)));
        }
        rows.push(Row {
            commit: f.commit_ts.raw(),
            start: f.start_ts.raw(),
            fake: f.fake,
            extra: f.extra.clone(),
            payload: f.payload.clone(),
        });
    }
    rows
}

pub(crate) fn rows(store: &Store) -> Vec<Row> {
    rows_of(&try_scan(store, store.safe_point().raw(), u64::MAX >> 1).unwrap())
}

/// Copies a directory as a crash at this moment would leave it.
pub(crate) fn crash_image(dir: &Path) -> TempDir {
    let image = tempfile::tempdir_in(dir.parent().unwrap()).unwrap();
    // Try again if RocksDB deletes or renames a file during the copy.
    for _ in 0..50 {
        if copy_files(dir, image.path()).is_ok() {
            return image;
        }
    }
    panic!("no copy of {}", dir.display());
}

fn copy_files(from: &Path, to: &Path) -> std::io::Result<()> {
    for old in std::fs::read_dir(to)? {
        std::fs::remove_file(old?.path())?;
    }
    let names = || -> std::io::Result<Vec<_>> {
        let mut names: Vec<_> =
            std::fs::read_dir(from)?.map(|e| e.map(|e| e.file_name())).collect::<Result<_, _>>()?;
        // Copy a file after those that refer to it. So the copy has everything they refer to.
        names.sort_by_key(|name| {
            let name = name.to_string_lossy();
            (
                !name.starts_with("CURRENT"),
                !name.starts_with("MANIFEST"),
                name.ends_with(".log"),
                name.into_owned(),
            )
        });
        Ok(names)
    };
    let before = names()?;
    for name in &before {
        std::fs::copy(from.join(name), to.join(name))?;
    }
    // A file may exist before it is used. Then only the manifest changes.
    let manifests = before.iter().filter(|name| name.to_string_lossy().starts_with("MANIFEST"));
    let mut same = before == names()?;
    for name in manifests {
        same &= std::fs::read(from.join(name))? == std::fs::read(to.join(name))?;
    }
    if same { Ok(()) } else { Err(std::io::Error::other("the directory changed")) }
}

/// Waits until a condition holds.
pub(crate) fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while !holds() {
        assert!(Instant::now() < deadline, "never: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}
