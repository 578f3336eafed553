//! The program `pump` on a disk that is full, fails, hangs or loses power.

use std::path::{Path, PathBuf};
use std::time::Duration;

use binlog_proto::binlog::Binlog;
use binlog_storage::Store;
use binlog_testdisk::{Disk, SmallDisk};
use binlog_testkit::{Process, free_port, wait_until};
use bytes::Bytes;
use tokio::time::{sleep, timeout};

use crate::harness::{Client, Root, commit, joined, prewrite, rollback, text};
use crate::http::request;

const PATIENCE: Duration = Duration::from_secs(60);
const MIB: u64 = 1 << 20;

/// A pump, and the transactions that it has acknowledged. Only its data directory is on the faulty
/// disk.
struct Pump {
    process: Process,
    client: Client,
    addr: String,
    data_dir: PathBuf,
    acknowledged: Vec<(i64, Bytes)>,
    root: Root,
}

impl Pump {
    async fn start(disk: &Path, reserve: u64, env: &[(&str, &str)]) -> Self {
        let root = Root::new();
        let config = format!("[storage]\nstop-write-at-available-space = {reserve}\n");
        std::fs::write(root.0.path().join("pump.toml"), config).unwrap();
        Self::start_in(root, disk.join("new/pump"), Vec::new(), env).await
    }

    async fn start_in(
        root: Root,
        data_dir: PathBuf,
        acknowledged: Vec<(i64, Bytes)>,
        env: &[(&str, &str)],
    ) -> Self {
        let addr = format!("127.0.0.1:{}", free_port());
        let cluster = text(&root.cluster_dir());
        let data = text(&data_dir);
        let config = text(&root.0.path().join("pump.toml"));
        let args =
            ["-addr", &addr, "-cluster-dir", &cluster, "-data-dir", &data, "-config", &config];
        let args = args.into_iter().chain(["-node-id=pump", "-fake-binlog-interval=1"]);
        let mut process = Process::start_with_env(env!("CARGO_BIN_EXE_pump"), args, env).unwrap();
        process.wait_for_output("pump is online", PATIENCE).unwrap();
        let client = Client::connect(&addr).await;
        Pump { process, client, addr, data_dir, acknowledged, root }
    }

    async fn restart(mut self) -> Self {
        self.process.kill9();
        Self::start_in(self.root, self.data_dir, self.acknowledged, &[]).await
    }

    /// Writes transactions, and reads all that were acknowledged.
    async fn write_and_read(&mut self) {
        for table in 0..5 {
            self.acknowledged.push(self.client.transaction(table, 300).await);
        }
        self.read().await;
    }

    async fn read(&mut self) {
        let (commits, expected): (Vec<_>, Vec<_>) = self.acknowledged.iter().cloned().unzip();
        let found = timeout(PATIENCE, self.client.pull(0, commits[commits.len() - 1]))
            .await
            .expect("reads have stopped");
        assert_eq!(found, expected);
    }

    /// Waits until the answer to a request has this text.
    async fn until(&self, path: &str, text: &str) {
        let answers = async {
            while !request(&self.addr, "GET", path).await.contains(text) {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(PATIENCE, answers).await.unwrap_or_else(|_| panic!("{path} never says {text:?}"));
    }

    /// The pump refuses writes because of `cause`, but still serves readers. Returns the refused
    /// prewrite.
    async fn stops_writing(&mut self, cause: &str) -> Binlog {
        let mut refused = prewrite(self.client.ts().await, 1, 10);
        // The last page of the write-ahead log may have room. The rows of this prewrite do not fit
        // in there.
        let noise =
            (0..8192_u64).flat_map(|n| n.pow(3).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes());
        refused.prewrite_key = Some(noise.take(16 << 10).collect());
        let status = self.client.send(&refused).await.unwrap_err();
        assert!(status.message().contains(cause), "{status}");
        self.until("/health", cause).await;
        let status =
            self.client.write(Bytes::new()).await.expect_err("TiDB's check of the pump passes");
        assert!(status.message().contains("refuses writes until it is restarted"), "{status}");
        self.read().await;
        refused
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Linux namespaces: ./dev test --all"]
async fn a_nearly_full_disk_refuses_prewrites_until_it_has_room() {
    let disk = SmallDisk::mount(48 * MIB);
    let mut pump = Pump::start(disk.path(), 20 * MIB, &[]).await;
    pump.until("/ready", "ok\n").await;
    pump.write_and_read().await;
    let open = prewrite(pump.client.ts().await, 1, 300);
    pump.client.send(&open).await.unwrap();

    disk.take(30 * MIB);
    pump.until("/ready", "no available space").await;
    let refused = prewrite(pump.client.ts().await, 1, 300);
    assert!(pump.client.send(&refused).await.unwrap_err().message().contains("no available space"));
    let outcome = commit(&open, pump.client.ts().await);
    pump.client.send(&outcome).await.unwrap();
    pump.acknowledged.push((outcome.commit_ts, joined(&open, &outcome)));
    pump.read().await;

    disk.free();
    pump.until("/ready", "ok\n").await;
    pump.write_and_read().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Linux namespaces: ./dev test --all"]
async fn a_disk_without_a_free_byte_stops_writes_until_it_has_room() {
    let disk = SmallDisk::mount(48 * MIB);
    let mut pump = Pump::start(disk.path(), 0, &[]).await;
    pump.write_and_read().await;
    for round in 1..=2 {
        let last = pump.acknowledged.last().unwrap().0 as u64;
        disk.fill();
        let refused = pump.stops_writing("No space left on device").await;
        // Tools can read the directory before anybody has freed space. They go by this machine's
        // clock, which the embedded oracle is ahead of after a restart.
        let store = Store::open_read_only(&pump.data_dir.join("binlog")).unwrap();
        assert!(if round == 1 { store.watermark() } else { store.max_commit_ts() }.raw() >= last);
        disk.free();
        let is_back =
            |process: &Process| process.output().matches("pump is online").count() > round;
        pump.process.wait_for(PATIENCE, "a restart", is_back).unwrap();
        pump.client = Client::connect(&pump.addr).await;
        pump.client.send(&rollback(&refused)).await.unwrap();
        pump.write_and_read().await;
    }
    assert!(pump.process.stop(PATIENCE).unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_sync_stops_writes_but_not_reads() {
    let disk = Disk::default();
    let mut pump = Pump::start(disk.path(), 0, &disk.env()).await;
    pump.write_and_read().await;
    disk.fail_syncs("");
    let refused = pump.stops_writing("Input/output error").await;
    pump.process.kill9();
    disk.lose_all_unsynced();
    let mut pump = pump.restart().await;
    pump.client.send(&rollback(&refused)).await.unwrap();
    pump.write_and_read().await;
}

/// While the disk hangs, TiDB checks whether the pump works again. The check must fail.
#[tokio::test(flavor = "multi_thread")]
async fn a_disk_that_hangs_delays_writes_but_not_reads() {
    let disk = Disk::default();
    let mut pump = Pump::start(disk.path(), 0, &disk.env()).await;
    pump.write_and_read().await;
    let p = prewrite(pump.client.ts().await, 1, 10);

    disk.hang();
    let mut other = pump.client.clone();
    let sent = p.clone();
    let written = tokio::spawn(async move { other.send(&sent).await });
    assert!(wait_until(PATIENCE, || disk.has_waited()));
    let status =
        timeout(PATIENCE, pump.client.write(Bytes::new())).await.expect("no answer").unwrap_err();
    assert!(status.message().contains("the pump's disk does not answer"), "{status}");
    pump.read().await;
    assert!(!written.is_finished(), "acknowledged without a sync");

    disk.repair();
    written.await.unwrap().unwrap();
    pump.client.write(Bytes::new()).await.unwrap();
    pump.client.send(&rollback(&p)).await.unwrap();
    pump.write_and_read().await;
    assert!(pump.process.stop(PATIENCE).unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_data_directory_survives_a_power_failure() {
    let disk = Disk::default();
    let mut pump = Pump::start(disk.path(), 0, &disk.env()).await;
    pump.write_and_read().await;
    pump.process.kill9();
    disk.lose_all_unsynced();
    pump.restart().await.write_and_read().await;
}
