//! The program `drainer` writes binlog files to a disk that is full, fails, hangs or loses power.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use binlog_formats::files::Archive;
use binlog_formats::files::framing::list_files;
use binlog_server::Pump;
use binlog_testdisk::{Disk, SmallDisk, rounds, seed};
use binlog_testkit::{Launch, Process};
use binlog_types::{CommitTs, Range};
use binlog_workload::{Limit, Options, Workload};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::site::Site;

const PATIENCE: Duration = Duration::from_secs(60);

/// A pump with a workload, on a good disk.
struct Source {
    site: Site,
    workload: Workload,
    _pump: Pump,
}

impl Source {
    async fn start() -> Self {
        let site = Site::new();
        let pump = site.pump("pump").await;
        let options = Options { seed: 1, accounts: 20, ..Options::default() };
        let mut workload = Workload::connect(&site.cluster(), options).await.unwrap();
        workload.create_schema().await.unwrap();
        workload.run(2, Limit::Transactions(20), |_| ()).await.unwrap();
        Source { site, workload, _pump: pump }
    }

    fn drainer(&self, name: &str, disk: &Path, env: &[(&str, &str)]) -> Process {
        let cluster = self.site.path("cluster");
        Launch::embedded(env!("CARGO_BIN_EXE_drainer"), &cluster, disk.join("data"))
            .path("-dest-dir", &files(disk))
            .flags(&["-dest-db-type=file", "-initial-commit-ts=0", &format!("-node-id={name}")])
            .start(env)
            .unwrap()
    }

    /// Writes transactions until `done`.
    async fn write_until(&mut self, mut done: impl FnMut() -> bool) {
        let start = Instant::now();
        while !done() {
            assert!(start.elapsed() < PATIENCE);
            self.workload.run(1, Limit::Transactions(3), |_| ()).await.unwrap();
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Waits until a drainer has saved everything so far, and returns that position.
    async fn wait_for(&mut self, drainer: &mut Process, disk: &Path) -> CommitTs {
        let end = self.workload.snapshot().await.unwrap().ts.into();
        self.write_until(|| savepoint(disk) >= end || !drainer.is_running()).await;
        assert!(drainer.is_running());
        end
    }

    /// Lets the drainer catch up. Compares its files with those of a drainer on a good disk.
    async fn assert_complete(mut self, mut drainer: Process, disk: &Path) {
        let good_disk = self.site.path("good");
        let mut other = self.drainer("other", &good_disk, &[]);
        let end = self.wait_for(&mut drainer, disk).await;
        self.write_until(|| savepoint(&good_disk) >= end || !other.is_running()).await;
        [drainer, other].iter_mut().for_each(Process::kill9);
        let expected = transactions(&good_disk, end);
        assert!(expected.len() > 20);
        assert_eq!(transactions(disk, end), expected);
    }
}

fn files(disk: &Path) -> PathBuf {
    disk.join("new/files")
}

fn savepoint(disk: &Path) -> CommitTs {
    let text = fs::read_to_string(disk.join("data/savepoint")).unwrap_or_default();
    CommitTs::new(
        text.lines().find_map(|line| line.strip_prefix("commitTS = ")?.parse().ok()).unwrap_or(0),
    )
}

/// The commit_ts of each record, and its rows.
fn transactions(disk: &Path, through: CommitTs) -> Vec<String> {
    let mut records =
        Archive::open(&files(disk)).unwrap().records(Range { after: CommitTs::ZERO, through });
    let parts = std::iter::from_fn(|| records.next().unwrap());
    parts
        .map(|part| {
            format!(
                "{} {:?}",
                part.commit_ts(),
                part.binlog.dml_data.as_ref().map(|data| &data.events)
            )
        })
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_power_failures_the_files_have_each_transaction_once() {
    let mut random = StdRng::seed_from_u64(seed());
    let mut source = Source::start().await;
    let disk = Disk::default();
    for _ in 0..rounds(8) {
        let sync = random.random_range(1..=14);
        let before = savepoint(disk.path());
        println!("the power fails at sync {sync}");
        disk.kill_at_sync(sync);
        let mut drainer = source.drainer("drainer", disk.path(), &disk.env());
        source.write_until(|| !drainer.is_running()).await;
        assert_eq!(drainer.wait(PATIENCE).unwrap().code(), None, "it has ended by itself");
        disk.lose_power(&mut random);
        assert!(savepoint(disk.path()) >= before);
    }
    let drainer = source.drainer("drainer", disk.path(), &[]);
    source.assert_complete(drainer, disk.path()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_checkpoint_survives_a_power_failure_with_its_files_and_the_known_stores() {
    let mut source = Source::start().await;
    let disk = Disk::default();
    let mut drainer = source.drainer("drainer", disk.path(), &disk.env());
    let end = source.wait_for(&mut drainer, disk.path()).await;
    assert!(drainer.stop(PATIENCE).unwrap().success());
    let state = || {
        let known_stores = fs::read_to_string(disk.path().join("data/pumps.json")).unwrap();
        (savepoint(disk.path()), transactions(disk.path(), end), known_stores)
    };
    let before = state();
    disk.lose_all_unsynced();
    assert_eq!(state(), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hole_before_the_first_checkpoint_is_cut_off() {
    let mut source = Source::start().await;
    let mut sync = 0;
    // Find the first sync of records.
    let (disk, file, mut bytes) = loop {
        let disk = Disk::default();
        sync += 1;
        disk.kill_at_sync(sync);
        let mut drainer = source.drainer("drainer", disk.path(), &disk.env());
        source.write_until(|| !drainer.is_running()).await;
        if let Some(file) = list_files(&files(disk.path())).unwrap_or_default().pop()
            && let Some(bytes) = fs::read(&file.path).ok().filter(|bytes| !bytes.is_empty())
        {
            break (disk, file.path, bytes);
        }
    };
    bytes[..40].fill(0);
    fs::write(file, bytes).unwrap();
    let drainer = source.drainer("drainer", disk.path(), &[]);
    source.assert_complete(drainer, disk.path()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Linux namespaces: ./dev test --all"]
async fn a_full_disk_stops_the_drainer_and_the_next_start_continues() {
    let mut source = Source::start().await;
    let disk = SmallDisk::mount(4 << 20);
    // The paths of this disk cannot be resolved, so the drainer takes its two directories for one.
    fs::create_dir_all(files(disk.path())).unwrap();
    let mut drainer = source.drainer("drainer", disk.path(), &[]);
    let end = source.wait_for(&mut drainer, disk.path()).await;
    disk.fill();
    source.write_until(|| !drainer.is_running()).await;
    assert_eq!(drainer.wait(PATIENCE).unwrap().code(), Some(2));
    assert!(drainer.output().contains("No space left on device"));
    assert!(savepoint(disk.path()) >= end && !transactions(disk.path(), CommitTs::MAX).is_empty());
    disk.free();
    let drainer = source.drainer("drainer", disk.path(), &[]);
    source.assert_complete(drainer, disk.path()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_sync_stops_the_drainer_and_leaves_no_bytes_that_only_seem_written() {
    let mut source = Source::start().await;
    let disk = Disk::default();
    let mut drainer = source.drainer("drainer", disk.path(), &disk.env());
    source.wait_for(&mut drainer, disk.path()).await;
    disk.fail_syncs("binlog-");
    source.write_until(|| !drainer.is_running()).await;
    assert_eq!(drainer.wait(PATIENCE).unwrap().code(), Some(2));
    assert!(drainer.output().contains("Input/output error"));
    let file = list_files(&files(disk.path())).unwrap().remove(0).path;
    assert!(
        fs::read(&file).unwrap() == disk.synced_bytes(&file),
        "the next start would trust the rest"
    );
    disk.repair();
    let drainer = source.drainer("drainer", disk.path(), &disk.env());
    source.assert_complete(drainer, disk.path()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_checkpoint_waits_for_a_disk_that_hangs() {
    let mut source = Source::start().await;
    let disk = Disk::default();
    let mut drainer = source.drainer("drainer", disk.path(), &disk.env());
    source.wait_for(&mut drainer, disk.path()).await;
    disk.hang();
    source.write_until(|| disk.has_waited()).await;
    let now = source.workload.snapshot().await.unwrap().ts;
    source.workload.run(2, Limit::Transactions(50), |_| ()).await.unwrap();
    assert!(savepoint(disk.path()).ts() < now);
    disk.repair();
    source.assert_complete(drainer, disk.path()).await;
}
