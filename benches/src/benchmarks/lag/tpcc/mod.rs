//! Measures how fast drainers catch up with TPC-C, and what a reader of the replica sees meanwhile.
//!
//! A small cluster needs an hour for what a drainer applies in half a minute. So `warehouse` and
//! `rows` generate the binlogs, and `backlog` sends them to one pump, which all drainers read.

mod backlog;
mod rows;
mod warehouse;

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::{Process, SqlServer};
use rustix::process::Signal;
use sqlx::{Connection as _, MySqlConnection};

use self::backlog::Backlog;
use super::site::{Setup, at_distance, syncer_into};
use crate::process::{Meter, Usage};
use crate::report::{Report, print_error};
use crate::rpc;
use crate::session::Session;

const DEFAULT_DURATION: Duration = Duration::from_secs(20);
const PATIENCE: Duration = Duration::from_secs(120);
const READ_PAUSE: Duration = Duration::from_millis(100);
/// A drainer opens its connections and fills its queues in this time.
const WARM_UP: Duration = Duration::from_secs(1);
/// See `enableSafeModeInitializationPhase` in
/// <https://github.com/pingcap/tidb-binlog/blob/master/drainer/syncer.go>.
const SAFE_MODE: Duration = Duration::from_secs(300);

/// The number of orders, and whether the consistency conditions 1 and 2 of clause 3.3.2 hold.
const READ: &str = "
    SELECT CAST(SUM(d_next_o_id - 1) AS UNSIGNED),
           SUM(d_ytd) <=> (SELECT w_ytd FROM tpcc.warehouse) AND MIN(d_next_o_id - 1 = COALESCE(
               (SELECT o_id FROM tpcc.orders FORCE INDEX (PRIMARY)
                WHERE o_w_id = 1 AND o_d_id = d_id ORDER BY o_id DESC LIMIT 1), 0))
    FROM tpcc.district";

/// A drainer configuration under test.
#[derive(Clone, Copy)]
struct Contender {
    name: &'static str,
    syncer_keys: &'static str,
    to_keys: &'static str,
    is_consistent: bool,
}

const DEFAULTS: Contender =
    Contender { name: "ours", syncer_keys: "", to_keys: "", is_consistent: false };
const OURS: [Contender; 2] = [
    DEFAULTS,
    Contender {
        name: "ours, -c 1",
        syncer_keys: "worker-count = 1",
        is_consistent: true,
        ..DEFAULTS
    },
];
const ORIGINALS: [Contender; 2] = [
    Contender { name: "Go drainer", ..DEFAULTS },
    Contender {
        name: "Go drainer, tuned",
        syncer_keys: "worker-count = 64\ntxn-batch = 100",
        to_keys: "merge = true",
        ..DEFAULTS
    },
];

pub(crate) fn run(session: &mut Session) -> Result<Report> {
    let options = &session.options;
    let duration = options.duration.unwrap_or(DEFAULT_DURATION);
    let ours = Setup::ours(session)?;
    let mut backlog = Backlog::load(&ours, options.seed)?;
    let races = |contenders: [Contender; 2]| {
        options
            .round_trip
            .iter()
            .flat_map(move |round_trip| contenders.map(|one| (one, *round_trip)))
    };

    // The Go drainers start first, and sleep through their initial safe mode.
    let mut sleeping = Vec::new();
    if let Some(dir) = &options.original {
        for (contender, round_trip) in races(ORIGINALS) {
            sleeping.push(Race::start(&backlog, &Setup::original(dir)?, contender, round_trip)?);
        }
        sleeping.iter_mut().try_for_each(Race::suspend)?;
    }
    let end_of_safe_mode = Instant::now() + SAFE_MODE;
    backlog.write(options.num)?;

    let mut reports = Vec::new();
    for (contender, round_trip) in races(OURS) {
        let race = Race::start(&backlog, &ours, contender, round_trip)?;
        reports.push(race.measure(&backlog, options.num, duration)?);
    }
    for race in sleeping {
        std::thread::sleep(end_of_safe_mode.saturating_duration_since(Instant::now()));
        race.drainer.signal(Signal::CONT)?;
        reports.push(race.measure(&backlog, options.num, duration)?);
    }
    session.add_all_but_last(reports)
}

/// One drainer with its replica.
struct Race {
    contender: Contender,
    round_trip: Duration,
    drainer: Process,
    replica: SqlServer,
}

/// What the reader has seen in the measured time.
struct Seen {
    usage: Usage,
    first_orders: u64,
    last_orders: u64,
    reads: u32,
    broken_reads: u32,
}

impl Race {
    fn start(
        backlog: &Backlog,
        setup: &Setup,
        contender: Contender,
        round_trip: Duration,
    ) -> Result<Self> {
        let replica = backlog.new_replica()?;
        let destination = syncer_into(&at_distance(*replica, round_trip)?);
        let syncer = format!("{}\n{destination}\n{}", contender.syncer_keys, contender.to_keys);
        let name = format!("drainer{}", replica.port());
        let drainer = backlog.source.start_drainer(setup, &name, &syncer, backlog.after_load)?;
        Ok(Race { contender, round_trip, drainer, replica })
    }

    /// A checkpoint shows that the safe mode timer has started.
    fn suspend(&mut self) -> Result<()> {
        let has_checkpoint = |_: &Process| {
            self.replica
                .sql("SELECT 1 FROM tidb_binlog.checkpoint")
                .is_ok_and(|rows| !rows.is_empty())
        };
        self.drainer.wait_for(PATIENCE, "checkpoint", has_checkpoint)?;
        self.drainer.signal(Signal::STOP)
    }

    fn measure(
        mut self,
        backlog: &Backlog,
        transactions: u64,
        duration: Duration,
    ) -> Result<Report> {
        let label = format!("{} at {:?}", self.contender.name, self.round_trip);
        let has_begun = |_: &Process| {
            self.replica.sql("SELECT 1 FROM tpcc.orders LIMIT 1").is_ok_and(|rows| !rows.is_empty())
        };
        self.drainer.wait_for(PATIENCE, "first order", has_begun)?;
        std::thread::sleep(WARM_UP);
        let seen = rpc::runtime()?.block_on(self.watch(duration)).context(label.clone())?;
        let orders = backlog.warehouse.orders;
        ensure!(self.drainer.is_running(), "{label} has ended: {}", self.drainer.output());
        ensure!(seen.last_orders < orders, "{label} has run out of work: raise --num");
        ensure!(seen.broken_reads == 0 || !self.contender.is_consistent, "{label} breaks a rule");
        let applied = (seen.last_orders - seen.first_orders) * transactions / orders;
        print_error(&format!("{label} has applied {applied} transactions"));
        Ok(Report::new("tpcc", applied, 0, &Usage { written: 0, ..seen.usage })
            .with(
                "reads that break a rule, %",
                f64::from(100 * seen.broken_reads) / f64::from(seen.reads),
            )
            .with_note(format!("{label}; an op is a transaction that writes")))
    }

    async fn watch(&self, duration: Duration) -> Result<Seen> {
        let mut session = MySqlConnection::connect(&self.replica.url()).await?;
        let mut read =
            async || sqlx::query_as::<_, (u64, bool)>(READ).fetch_one(&mut session).await;
        let (first_orders, _) = read().await?;
        let meter = Meter::start(Some(self.drainer.pid()))?;
        let mut seen = Seen {
            usage: meter.usage()?,
            first_orders,
            last_orders: first_orders,
            reads: 0,
            broken_reads: 0,
        };
        while seen.usage.elapsed < duration {
            tokio::time::sleep(READ_PAUSE).await;
            let (orders, keeps_rules) = read().await?;
            seen.usage = meter.usage()?;
            seen.last_orders = orders;
            seen.reads += 1;
            seen.broken_reads += u32::from(!keeps_rules);
        }
        Ok(seen)
    }
}
