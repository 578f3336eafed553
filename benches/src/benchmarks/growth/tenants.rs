//! A pump in capture mode and a drainer replicate a fake cluster in which every table has its own
//! region, as in a deployment with one database per tenant. The downstream is SQLite.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use binlog_catalog::meta::JOB_TABLE_ID;
use binlog_proto::cdcpb::event::row::OpType;
use binlog_proto::cdcpb::event::{LogType, Row};
use binlog_testkit::{FakeCluster, Process, free_port};
use binlog_types::Ts;
use bytes::{BufMut as _, Bytes};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions as _, SqliteConnection};
use tokio::runtime::Runtime;

use super::regions::wait_until_captured;
use super::schema::{self, COLUMNS};
use crate::child::Pump;
use crate::latency::Latencies;
use crate::session::Session;
use crate::{process, rpc};

/// The default of TiKV's `cdc.min-ts-interval`.
const RESOLVED_INTERVAL: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const TIMEOUT: Duration = Duration::from_secs(900);
/// The writes go to this many tables, spread evenly over the cluster.
const WRITTEN_TABLES: u64 = 1000;
const WRITES_PER_TABLE: u64 = 100;
const DDLS: u64 = 100;
/// The table whose highest id shows the progress of replication.
const PROBE_TABLE: u64 = 0;
const SCHEMA_REGION: u64 = 1;
/// The id of the column `job_meta` in `mysql.tidb_ddl_job`.
const JOB_COLUMN_ID: u8 = 5;

pub(super) fn measure(session: &Session, tables: u64) -> Result<Vec<(&'static str, f64)>> {
    let duration = session.options.duration.unwrap_or(Duration::from_secs(10));
    let dir = session.create_dir(&format!("tenants-{tables}"))?;
    let written = Vec::from_iter((0..tables).step_by(tables.div_ceil(WRITTEN_TABLES) as usize));
    let mut site = Site::new(tables, &dir, &written)?;
    let (mut nodes, first_start) = site.start(session)?;
    // The first write to a table has one-time costs.
    written.iter().for_each(|table| site.insert(*table));
    site.sync(&mut nodes)?;

    let (idle_cpu, idle_time) = nodes.cpu_of(|nodes| site.idle(nodes, duration))?;
    let idle_share = idle_cpu / idle_time;
    let above_idle = |(cpu, time): (f64, f64)| cpu - idle_share * time;
    let write_cpu = above_idle(nodes.cpu_of(|nodes| {
        for _ in 0..WRITES_PER_TABLE {
            written.iter().for_each(|table| site.insert(*table));
        }
        site.sync(nodes)
    })?);
    let mut cpu_to_create = |new_tables: Range<u64>| {
        let create = |nodes: &mut Nodes| {
            new_tables.for_each(|table| site.create_table(table));
            site.sync(nodes)
        };
        nodes.cpu_of(create).map(above_idle)
    };
    // At its first DDL, a drainer rebuilds its view of the whole schema.
    let first_ddl_cpu = cpu_to_create(tables..tables + 1)?;
    let ddl_cpu = cpu_to_create(tables + 1..tables + 1 + DDLS)?;
    let expected = written.len() as u64 * WRITES_PER_TABLE;
    site.check_replica(&written, tables + DDLS)?;
    let lag = site.measure_lag(&mut nodes, duration)?.summary().0;
    let first_peak = nodes.peak_bytes()?;
    nodes.stop()?;

    let (nodes, restart) = site.start(session)?;
    let peak = first_peak.max(nodes.peak_bytes()?);
    nodes.stop()?;
    Ok(vec![
        ("first start s", first_start.as_secs_f64()),
        ("restart s", restart.as_secs_f64()),
        ("idle % of a core", 100.0 * idle_share),
        ("cpu us/write", write_cpu * 1e6 / expected as f64),
        ("cpu ms/DDL", ddl_cpu * 1e3 / DDLS as f64),
        ("cpu ms of the first DDL", first_ddl_cpu * 1e3),
        ("lag p50 ms", lag.p50 as f64 / 1e3),
        ("lag max ms", lag.max as f64 / 1e3),
        ("pump and drainer MB", peak as f64 / 1e6),
    ])
}

struct Nodes {
    pump: Pump,
    drainer: Process,
}

impl Nodes {
    fn pids(&self) -> [Option<u32>; 2] {
        [self.pump.target().pid, Some(self.drainer.pid())]
    }

    /// The CPU seconds that both processes use during `work`, and its duration in seconds.
    fn cpu_of(&mut self, work: impl FnOnce(&mut Self) -> Result<()>) -> Result<(f64, f64)> {
        let pids = self.pids();
        let cpu = || pids.into_iter().map(process::cpu_seconds).sum::<Result<f64>>();
        let before = cpu()?;
        let begun = Instant::now();
        work(self)?;
        Ok((cpu()? - before, begun.elapsed().as_secs_f64()))
    }

    fn peak_bytes(&self) -> Result<u64> {
        self.pids().into_iter().map(process::peak_bytes).sum()
    }

    fn stop(mut self) -> Result<()> {
        ensure!(self.drainer.stop(TIMEOUT)?.success(), "{}", self.drainer.output());
        self.pump.stop()
    }
}

/// The upstream and the downstream.
struct Site {
    cluster: FakeCluster,
    dir: PathBuf,
    runtime: Runtime,
    replica: SqliteConnection,
    last_id: i64,
    last_resolved_at: Instant,
    /// The region of `mysql.tidb_ddl_job`, whose id is above those of all other tables.
    job_region: u64,
}

impl Site {
    /// Only the tables in `written` exist downstream.
    fn new(tables: u64, dir: &Path, written: &[u64]) -> Result<Self> {
        let splits = Vec::from_iter((0..=tables).map(|table| prefix(schema::table_id(table))));
        let cluster = FakeCluster::split_at(&splits)?;
        schema::create_tables(&cluster, tables);
        let runtime = rpc::runtime()?;
        let options = SqliteConnectOptions::new().filename(dir.join("replica.db"));
        let mut replica = runtime.block_on(options.create_if_missing(true).connect())?;
        let columns = String::from_iter((1..COLUMNS).map(|at| format!(", column_{at} INTEGER")));
        let statements = String::from_iter(written.iter().map(|table| {
            let name = schema::table_name(*table);
            format!(r#"CREATE TABLE "{name}" (id INTEGER PRIMARY KEY{columns});"#)
        }));
        let script = format!("PRAGMA journal_mode = WAL; BEGIN; {statements} COMMIT");
        runtime.block_on(sqlx::raw_sql(AssertSqlSafe(script)).execute(&mut replica))?;
        Ok(Site {
            cluster,
            dir: dir.to_owned(),
            runtime,
            replica,
            last_id: 0,
            last_resolved_at: Instant::now(),
            job_region: region_of(tables),
        })
    }

    /// Starts both processes, and measures the time until a new row has been replicated.
    fn start(&mut self, session: &Session) -> Result<(Nodes, Duration)> {
        let begun = Instant::now();
        let url = self.cluster.url();
        let pump = Pump::start_capturing(&session.program("pump")?, &self.dir, &url)?;
        let flags = [
            format!("-pd-urls={url}"),
            format!("-addr=127.0.0.1:{}", free_port()),
            "-node-id=bench".to_owned(),
            format!("-data-dir={}", self.dir.join("drainer").display()),
            format!("-initial-commit-ts={}", self.cluster.now()),
            "-dest-db-type=sqlite".to_owned(),
            format!("-dest-path={}", self.dir.join("replica.db").display()),
        ];
        let drainer = Process::start(session.program("drainer")?, flags)?;
        // The fake TiKV sends changes only to existing subscriptions.
        wait_until_captured(&self.cluster, &pump)?;
        let mut nodes = Nodes { pump, drainer };
        self.sync(&mut nodes)?;
        Ok((nodes, begun.elapsed()))
    }

    /// Commits a single-row transaction.
    fn insert(&mut self, table: u64) {
        self.last_id += 1;
        let value = (self.last_id as i32).to_le_bytes();
        let row = encode_row(&Vec::from_iter((2..=COLUMNS).map(|id| (id, &value[..]))));
        let key = row_key(schema::table_id(table), self.last_id);
        let change = committed(self.cluster.now(), self.cluster.now(), key, row);
        self.cluster.send_changes_of(region_of(table), vec![change]);
    }

    fn create_table(&self, number: u64) {
        let [start_ts, commit_ts] = [(); 2].map(|()| self.cluster.now());
        let ddl = schema::create_table(&self.cluster, number, commit_ts);
        let change = |(key, value)| committed(start_ts, commit_ts, key, value);
        let job =
            (row_key(JOB_TABLE_ID, ddl.job_id), encode_row(&[(JOB_COLUMN_ID, &ddl.job_json)]));
        self.cluster.send_changes_of(SCHEMA_REGION, ddl.entries.into_iter().map(change).collect());
        self.cluster.send_changes_of(self.job_region, vec![change(job)]);
    }

    /// Sleeps briefly, and sends a resolved timestamp if one is due.
    fn tick(&mut self, nodes: &mut Nodes) -> Result<()> {
        std::thread::sleep(POLL_INTERVAL);
        if self.last_resolved_at.elapsed() >= RESOLVED_INTERVAL {
            self.last_resolved_at = Instant::now();
            self.cluster.send_resolved(self.cluster.now());
        }
        ensure!(nodes.drainer.is_running(), "the drainer has exited:\n{}", nodes.drainer.output());
        Ok(())
    }

    fn idle(&mut self, nodes: &mut Nodes, duration: Duration) -> Result<()> {
        let begun = Instant::now();
        while begun.elapsed() < duration {
            self.tick(nodes)?;
        }
        Ok(())
    }

    /// Waits until everything committed so far has been replicated.
    fn sync(&mut self, nodes: &mut Nodes) -> Result<()> {
        self.insert(PROBE_TABLE);
        let begun = Instant::now();
        while self.query("max(id)", PROBE_TABLE)? < self.last_id {
            ensure!(begun.elapsed() < TIMEOUT, "a row is missing:\n{}", nodes.drainer.output());
            self.tick(nodes)?;
        }
        Ok(())
    }

    /// Commits a row on each tick, and records the time until each of them is downstream.
    fn measure_lag(&mut self, nodes: &mut Nodes, duration: Duration) -> Result<Latencies> {
        let latencies = Latencies::new();
        let mut recorder = latencies.recorder();
        let mut in_flight = std::collections::VecDeque::new();
        let begun = Instant::now();
        while begun.elapsed() < duration || !in_flight.is_empty() {
            ensure!(begun.elapsed() < TIMEOUT, "a row is missing:\n{}", nodes.drainer.output());
            if begun.elapsed() < duration {
                self.insert(PROBE_TABLE);
                in_flight.push_back((self.last_id, Instant::now()));
            }
            self.tick(nodes)?;
            let arrived = self.query("max(id)", PROBE_TABLE)?;
            while let Some((_, committed_at)) = in_flight.pop_front_if(|(id, _)| *id <= arrived) {
                recorder.record_since(committed_at);
            }
        }
        drop(recorder);
        Ok(latencies)
    }

    /// Checks that every row has arrived with its value, and that the last new table exists.
    fn check_replica(&mut self, written: &[u64], last_table: u64) -> Result<()> {
        let counts = written.iter().chain([&last_table]);
        let rows =
            counts.map(|table| self.query("sum(column_1 = id)", *table)).sum::<Result<i64>>()?;
        ensure!(rows == self.last_id, "the replica has {rows} of {} rows", self.last_id);
        Ok(())
    }

    /// Evaluates an aggregate over a downstream table.
    fn query(&mut self, aggregate: &str, table: u64) -> Result<i64> {
        let name = schema::table_name(table);
        let sql = AssertSqlSafe(format!(r#"SELECT coalesce({aggregate}, 0) FROM "{name}""#));
        Ok(self.runtime.block_on(sqlx::query_scalar(sql).fetch_one(&mut self.replica))?)
    }
}

fn region_of(table: u64) -> u64 {
    SCHEMA_REGION + 1 + table
}

fn sortable(number: i64) -> [u8; 8] {
    (number ^ i64::MIN).to_be_bytes()
}

fn prefix(table_id: i64) -> Vec<u8> {
    [&b"t"[..], &sortable(table_id)].concat()
}

fn row_key(table_id: i64, handle: i64) -> Bytes {
    [&prefix(table_id)[..], b"_r", &sortable(handle)].concat().into()
}

/// Encodes columns, given by id and value, in TiDB's row format 2.
fn encode_row(columns: &[(u8, &[u8])]) -> Vec<u8> {
    let mut row = vec![128, 0, columns.len() as u8, 0, 0, 0];
    row.extend(columns.iter().map(|(id, _)| id));
    let mut end = 0;
    for (_, value) in columns {
        end += value.len() as u16;
        row.put_u16_le(end);
    }
    columns.iter().for_each(|(_, value)| row.extend_from_slice(value));
    row
}

/// The event for a write that has committed in one phase.
fn committed(start_ts: Ts, commit_ts: Ts, key: Bytes, value: Vec<u8>) -> Row {
    Row {
        start_ts: start_ts.raw(),
        commit_ts: commit_ts.raw(),
        r#type: LogType::Committed as i32,
        op_type: OpType::Put as i32,
        key,
        value: value.into(),
        ..Row::default()
    }
}
