//! Runs a pump, a drainer and reparo under a mixed load for an hour, and prints their memory for
//! each round.
//!
//! A round takes 100 s. It has small transactions, DDL, two large transactions, and a run of GC.
//! Only `./dev test --long` runs it. `BINLOG_SOAK_MINUTES` sets the length, `BINLOG_SOAK_MB` the
//! size of the largest transaction.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use binlog_catalog::encode::{delete_row, insert_row};
use binlog_catalog::{ColumnType, Row, Table, TableBuilder, Value};
use binlog_e2e::{Source, checkpoint, program};
use binlog_testkit::{Comparison, Mariadb, Process, SqlServer, assert_same, free_port};
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};

use crate::chaos::seed;
use crate::support::{output_of, start_drainer, start_pumps_with};

const LIMIT_MB: u64 = 512;
/// TiDB refuses larger transactions by default.
const LARGEST_MB: u64 = 100;
/// The sizes of the large transactions in a cycle of rounds, in percent of the largest.
const CYCLE: [u64; 4] = [100, 5, 20, 50];
const ROUND: Duration = Duration::from_secs(100);
const STEPS_PER_ROUND: u32 = 100;
const ROW_BYTES: u64 = 4000;
/// The rows of a medium transaction. Each step has one.
const MEDIUM_ROWS: u64 = 10;
/// A run has this many rounds at least before its memory can be called flat.
const ENOUGH_ROUNDS: usize = 6 * CYCLE.len();

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

/// A line of `/proc/PID/status` in MB. `None` if the process has ended.
fn megabytes(process: &Process, name: &str) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{}/status", process.pid())).ok()?;
    let line = status.lines().find(|line| line.starts_with(name))?;
    Some(line.split_whitespace().nth(1)?.parse::<u64>().ok()? * 1024 / 1_000_000)
}

/// The resident memory of a process in each round, in MB.
#[derive(Default)]
struct Curve {
    peaks: Vec<u64>,
    /// At the end of the round, when the process is idle.
    idle: Vec<u64>,
}

impl Curve {
    /// Ends a round. Returns its columns of the printed table.
    fn measure(&mut self, process: &Process) -> String {
        let read = |name| megabytes(process, name).expect("the program has ended");
        let peak = read("VmHWM:");
        let idle = read("VmRSS:");
        // The kernel tracks the peak, so none is missed. This resets it.
        fs::write(format!("/proc/{}/clear_refs", process.pid()), "5").unwrap();
        self.peaks.push(peak);
        self.idle.push(idle);
        format!("{peak:>9} {idle:>5}")
    }

    /// Compares the last third of the rounds with the second. Caches fill during the first.
    fn problems(&self, name: &str) -> Vec<String> {
        let mut problems = Vec::new();
        let highest = self.peaks.iter().copied().max().unwrap();
        println!("{name}: at most {highest} MB");
        if highest > LIMIT_MB {
            problems.push(format!("{name} took {highest} MB"));
        }
        if self.peaks.len() < ENOUGH_ROUNDS {
            println!("{name}: too few rounds to judge growth");
            return problems;
        }
        let third = self.peaks.len() / 3 / CYCLE.len() * CYCLE.len();
        for (what, values) in [("peak", &self.peaks), ("idle", &self.idle)] {
            let mut means =
                values.rchunks(third).map(|part| part.iter().sum::<u64>() / third as u64);
            let late = means.next().unwrap();
            let early = means.next().unwrap();
            println!(
                "{name}: mean {what} memory {early} MB earlier, {late} MB in the last {third} \
                 rounds"
            );
            if late > early + early / 10 + 10 {
                problems
                    .push(format!("the {what} memory of {name} grew from {early} to {late} MB"));
            }
        }
        problems
    }
}

/// A row that compresses to half its size.
fn row(id: u64) -> Row {
    let mut bytes = vec![b'x'; ROW_BYTES as usize];
    SmallRng::seed_from_u64(id).fill_bytes(&mut bytes[..ROW_BYTES as usize / 2]);
    vec![Some(Value::Int(id as i64)), Some(Value::Bytes(bytes.into()))]
}

/// Keeps the rows of a table in a range of ids that moves up, so that the destination does not
/// grow.
struct Bulk {
    table: Table,
    ids: Range<u64>,
}

impl Bulk {
    async fn insert(&mut self, source: &mut Source, count: u64) {
        let ids = self.ids.end..self.ids.end + count;
        self.ids.end = ids.end;
        let changes = ids.map(|id| insert_row(&self.table, id as i64, &row(id)).unwrap());
        source.commit_untracked(&self.table, changes.collect()).await.unwrap();
    }

    async fn delete(&mut self, source: &mut Source, count: u64) {
        let ids = self.ids.start..self.ids.start + count;
        self.ids.start = ids.end;
        let changes = ids.map(|id| delete_row(&self.table, id as i64, &row(id)).unwrap());
        source.commit_untracked(&self.table, changes.collect()).await.unwrap();
    }
}

/// Runs `reparo diff` on a range. Returns its peak memory in MB.
fn run_reparo(folder: &Path, after: u64, through: u64) -> u64 {
    let args = [
        "diff".to_owned(),
        format!("-from={}", folder.join("cluster").display()),
        format!("-start-tso={}", after + 1),
        format!("-stop-tso={through}"),
        "-format=sql".to_owned(),
        "-memory=256MiB".to_owned(),
    ];
    let mut reparo = Process::start(program("reparo"), args).unwrap();
    let mut peak = 0;
    while let Some(so_far) = megabytes(&reparo, "VmHWM:") {
        peak = so_far;
        std::thread::sleep(Duration::from_millis(10));
    }
    assert!(reparo.wait(ROUND).unwrap().success(), "{:.2000}", reparo.output());
    peak
}

fn wait_for(drainer: &mut Process, server: &SqlServer, commit_ts: u64) {
    let begun = Instant::now();
    while checkpoint(server).is_none_or(|reached| reached < commit_ts) {
        assert!(
            drainer.is_running() && begun.elapsed() < 20 * ROUND,
            "the drainer does not get there"
        );
        std::thread::sleep(Duration::from_secs(1));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: ./dev test --long"]
async fn memory_stays_flat_and_below_512_mb_under_a_mixed_load() {
    let length = Duration::from_secs(60 * setting("BINLOG_SOAK_MINUTES", 60));
    let largest_rows = setting("BINLOG_SOAK_MB", LARGEST_MB) * 1_000_000 / ROW_BYTES;
    let folder = tempfile::tempdir().unwrap();
    let port = free_port();
    let flags = [&format!("-addr=127.0.0.1:{port}"), "-gc=2m", "-gc-hard-cap=0"];
    let pump = start_pumps_with(folder.path(), 1, &flags).remove(0);
    let server = Mariadb::start().unwrap();
    let to = format!("host = \"127.0.0.1\"\nport = {}\nuser = \"root\"", server.port());
    let mut drainer = start_drainer(folder.path(), "mysql", &to, &[]);
    let mut source = Source::connect(&folder.path().join("cluster"), seed()).await.unwrap();
    let build = |id, version| {
        let table = TableBuilder::new(id, "bulk", version).column("id", ColumnType::bigint());
        table.column("d", ColumnType::blob()).primary_key(&["id"]).build()
    };
    let (database, table) = source.create_untracked(build).await.unwrap();
    let mut bulk = Bulk { table, ids: 1..1 };
    bulk.insert(&mut source, MEDIUM_ROWS).await;

    let mut of_pump = Curve::default();
    let mut of_drainer = Curve::default();
    let mut of_reparo = 0;
    println!("second large MB | pump peak  idle | drainer peak  idle | reparo peak");
    let begun = Instant::now();
    for percent in CYCLE.into_iter().cycle().take_while(|_| begun.elapsed() < length) {
        let round_begun = Instant::now();
        let rows = largest_rows * percent / 100;
        let mut reparo = String::new();
        for step in 0..STEPS_PER_ROUND {
            source.step().await.unwrap();
            let count = if step % (STEPS_PER_ROUND / 2) == 0 { rows } else { MEDIUM_ROWS };
            let before = source.last_commit();
            if step < STEPS_PER_ROUND / 2 {
                bulk.insert(&mut source, count).await;
            } else {
                bulk.delete(&mut source, count).await;
            }
            if (step, percent) == (0, 100) {
                let peak = run_reparo(folder.path(), before, source.last_commit());
                of_reparo = of_reparo.max(peak);
                reparo = peak.to_string();
            }
            tokio::time::sleep(ROUND / 4 / STEPS_PER_ROUND).await;
        }
        wait_for(&mut drainer, &server, source.last_commit());
        let url = format!("http://127.0.0.1:{port}/debug/gc/trigger");
        output_of(Command::new("curl").args(["-fsS", "-X", "POST", &url]).output().unwrap())
            .unwrap();
        tokio::time::sleep(ROUND.saturating_sub(round_begun.elapsed()).max(ROUND / 4)).await;
        let second = begun.elapsed().as_secs();
        let large = rows * ROW_BYTES / 1_000_000;
        let pump = of_pump.measure(&pump);
        let drainer = of_drainer.measure(&drainer);
        println!("{second:>6} {large:>8} | {pump} |    {drainer} | {reparo:>11}");
    }

    let (transactions, ddls) = source.counts();
    let purges = pump.output().matches("GC has purged").count();
    println!(
        "{transactions} transactions, {ddls} DDLs, {purges} purges; reparo: at most {of_reparo} MB"
    );
    let mut problems = [of_pump.problems("the pump"), of_drainer.problems("the drainer")].concat();
    if of_reparo > LIMIT_MB {
        problems.push(format!("reparo took {of_reparo} MB"));
    }
    let mut found = server.dump_all().unwrap();
    let left = found.tables.remove(&(database, bulk.table.name)).unwrap();
    assert_eq!(left.rows.len() as u64, bulk.ids.end - bulk.ids.start);
    assert_same(&source.contents(), &found, &Comparison::exact());
    assert!(purges > 0 || length < 5 * ROUND, "GC has not run");
    // Their logs would bury the curve.
    drop((pump, drainer, server));
    assert!(problems.is_empty(), "{problems:#?}");
}
