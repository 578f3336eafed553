//! Writes random rows and DDL, while the drainer and the database are killed again and again. In
//! the end, the destination must have the same rows as the source. This covers what `./dev chaos`
//! lacks: MySQL, SQLite, and the bank.
//!
//! `BINLOG_SEED` repeats a run. `BINLOG_CHAOS_SECONDS` sets how long it takes.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use binlog_cluster::EmbeddedCluster;
use binlog_e2e::{Source, checkpoint, program};
use binlog_testkit::{
    Comparison, DatabaseContents, Launch, Process, ServerKind, SqlServer, assert_same, wait_until,
};
use binlog_workload::{Limit, Options, RowHasher, TableDigest, Workload};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use tempfile::TempDir;

use crate::sqlite;
use crate::support::{file_checkpoint, start_pumps};

const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Time zones for the database. Some differ from UTC by half or quarter hours.
const ZONES: [&str; 5] = ["+05:45", "-08:00", "+13:00", "-03:30", "SYSTEM"];

/// The destination of the drainer.
enum Destination {
    Server(Box<SqlServer>),
    File(PathBuf),
}

impl Destination {
    fn checkpoint(&self) -> Option<u64> {
        match self {
            Destination::Server(server) => checkpoint(server),
            Destination::File(file) => file_checkpoint(file),
        }
    }

    /// The contents of all tables, except the drainer's own.
    async fn contents(&self) -> DatabaseContents {
        match self {
            Destination::Server(server) => server.dump_all().unwrap(),
            Destination::File(file) => sqlite::contents(file).await,
        }
    }
}

/// Two pumps in an embedded cluster, a drainer, and its destination.
struct Replication {
    folder: TempDir,
    rng: SmallRng,
    destination: Destination,
    drainer: Process,
    _pumps: Vec<Process>,
    kills: usize,
}

pub(crate) fn seed() -> u64 {
    let seed =
        std::env::var("BINLOG_SEED").ok().and_then(|s| s.parse().ok()).unwrap_or_else(rand::random);
    println!("to replay: BINLOG_SEED={seed}");
    seed
}

pub(crate) fn duration() -> Duration {
    let seconds =
        std::env::var("BINLOG_CHAOS_SECONDS").ok().and_then(|s| s.parse().ok()).unwrap_or(10);
    Duration::from_secs(seconds)
}

impl Replication {
    /// Starts everything, with a database in a random time zone as the destination.
    fn start(kind: ServerKind, seed: u64) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed ^ 0x51_7e);
        let zone = ZONES.choose(&mut rng).unwrap();
        println!("the server's zone is {zone}");
        let server = kind.start(&[&format!("--default-time-zone={zone}")]).unwrap();
        Self::start_into(Destination::Server(Box::new(server)), tempfile::tempdir().unwrap(), rng)
    }

    /// Starts everything, with a SQLite file as the destination.
    fn start_file(seed: u64) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("copy.db");
        Self::start_into(Destination::File(file), folder, SmallRng::seed_from_u64(seed ^ 0x51_7e))
    }

    fn start_into(destination: Destination, folder: TempDir, mut rng: SmallRng) -> Self {
        let pumps = start_pumps(folder.path(), 2);
        let workers = rng.random_range(2..=16);
        let batch = *[1, 20, 300].choose(&mut rng).unwrap();
        println!("{workers} connections; {batch} rows a statement");
        let (kind, to) = match &destination {
            Destination::Server(server) => (
                "mysql",
                format!(
                    "host = \"127.0.0.1\"\nport = {}\nuser = \"root\"\npassword = \"\"",
                    server.port()
                ),
            ),
            Destination::File(file) => ("sqlite", format!("path = \"{}\"", file.display())),
        };
        let syncer = format!("db-type = \"{kind}\"\nworker-count = {workers}\ntxn-batch = {batch}");
        let config = format!("[syncer]\n{syncer}\n[syncer.to]\n{to}\n");
        fs::write(folder.path().join("drainer.toml"), config).unwrap();
        let drainer = start_drainer(&folder);
        Replication { folder, rng, destination, drainer, _pumps: pumps, kills: 0 }
    }

    fn cluster(&self) -> PathBuf {
        self.folder.path().join("cluster")
    }

    /// Kills and restarts the drainer and the database at random, until `done` is set.
    fn kill_until(mut self, done: &AtomicBool) -> Self {
        while !done.load(Ordering::SeqCst) {
            thread::sleep(Duration::from_millis(self.rng.random_range(50..1500)));
            assert!(
                self.drainer.is_running(),
                "the drainer ended by itself:\n{}",
                self.drainer.output()
            );
            let (drainer, server) = match self.rng.random_range(0..10) {
                0..6 => (true, false),
                6..8 => (false, true),
                _ => (true, true),
            };
            if drainer {
                self.drainer.kill9();
            }
            if let (Destination::Server(database), true) = (&mut self.destination, server) {
                database.restart().unwrap();
            }
            if drainer {
                self.drainer = start_drainer(&self.folder);
            }
            self.kills += 1;
        }
        self
    }

    /// Waits until the drainer has applied everything up to `commit_ts`.
    fn wait_for(&mut self, commit_ts: u64) {
        let begun = Instant::now();
        let mut last = 0;
        let reached = wait_until(Duration::from_secs(240), || {
            last = self.destination.checkpoint().unwrap_or(last);
            last >= commit_ts || !self.drainer.is_running()
        });
        assert!(
            self.drainer.is_running(),
            "the drainer ended by itself:\n{}",
            self.drainer.output()
        );
        assert!(
            reached,
            "the checkpoint stopped at {last}, before {commit_ts}:\n{}",
            self.drainer.output()
        );
        println!("{} kills; the rest took {:?}", self.kills, begun.elapsed());
    }
}

fn start_drainer(folder: &TempDir) -> Process {
    let path = |name: &str| folder.path().join(name);
    let drainer = Launch::embedded(program("drainer"), &path("cluster"), path("drainer")).flags(&[
        "-node-id=drainer",
        "-initial-commit-ts=0",
        "-detect-interval=1",
    ]);
    let mut process = drainer.path("-config", &path("drainer.toml")).start(&[]).unwrap();
    process.wait_for_output("drainer starts", START_TIMEOUT).unwrap();
    process
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn random_rows_and_ddl_reach_mysql() {
    let seed = seed();
    check_replication(Replication::start(ServerKind::Mysql, seed), seed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_rows_and_ddl_reach_sqlite() {
    let seed = seed();
    check_replication(Replication::start_file(seed), seed).await;
}

async fn check_replication(replication: Replication, seed: u64) {
    let mut source = Source::connect(&replication.cluster(), seed).await.unwrap();
    let done = Arc::new(AtomicBool::new(false));
    let stop = Arc::clone(&done);
    let killer = thread::spawn(move || replication.kill_until(&stop));
    let begun = Instant::now();
    while begun.elapsed() < duration() && !killer.is_finished() {
        source.step().await.unwrap();
    }
    done.store(true, Ordering::SeqCst);
    let mut replication = killer.join().unwrap();
    let (transactions, ddls) = source.counts();
    println!("{transactions} transactions, {ddls} DDLs");
    replication.wait_for(source.last_commit());
    assert_same(
        &source.contents(),
        &replication.destination.contents().await,
        &Comparison::exact(),
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn the_balances_of_a_bank_keep_their_sum() {
    let seed = seed();
    let replication = Replication::start(ServerKind::Mariadb, seed);
    let cluster = EmbeddedCluster::open(&replication.cluster()).unwrap();
    let options = Options { seed, accounts: 40, ..Options::default() };
    let mut bank = Workload::connect(&cluster, options).await.unwrap();
    let done = Arc::new(AtomicBool::new(false));
    let stop = Arc::clone(&done);
    let killer = thread::spawn(move || replication.kill_until(&stop));
    bank.create_schema().await.unwrap();
    let worked = bank.run(6, Limit::Time(duration()), |_| ()).await.unwrap();
    done.store(true, Ordering::SeqCst);
    let mut replication = killer.join().unwrap();
    println!("{worked:?}");
    let snapshot = bank.snapshot().await.unwrap();
    replication.wait_for(snapshot.ts.raw());
    let found = replication.destination.contents().await;
    assert_eq!(found.tables.len(), snapshot.tables.len());
    for ((schema, table), contents) in found.tables {
        let mut digest = TableDigest::default();
        for row in contents.rows {
            let mut hasher = RowHasher::new();
            row.iter().for_each(|value| hasher.column(value.as_deref()));
            digest.add(hasher);
        }
        let expected = snapshot.tables[&format!("{schema}.{table}")];
        assert_eq!((digest.rows, digest), (expected.rows, expected), "{schema}.{table}");
    }
    let Destination::Server(server) = &replication.destination else { unreachable!() };
    let money = server.sql("SELECT CAST(SUM(balance) * 100 AS SIGNED) FROM bank.accounts").unwrap();
    assert_eq!(money.trim().parse::<i64>().unwrap(), bank.expected_cents());
}
