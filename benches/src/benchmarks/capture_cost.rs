//! Measures how much more CPU a real TiKV needs while a pump captures from it.

use std::ffi::OsStr;
use std::time::Duration;

use anyhow::Context as _;
use binlog_testkit::{TidbCluster, TidbPart, TidbPrograms};

use super::capture::wait_for_watermark;
use crate::child::Pump;
use crate::process::Meter;
use crate::report::{Report, print_error};
use crate::rpc;
use crate::session::Session;

const TABLE_ROWS: u64 = 5000;
const ROWS_PER_TRANSACTION: u64 = 10;
const ROW_BYTES: u64 = 190;
/// The setups rotate so that each runs first once, because old MVCC versions slow TiKV down over
/// time.
const ROUNDS: usize = 3;
/// The time that TiKV gets to send the last changes.
const AFTERMATH: Duration = Duration::from_secs(2);

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let programs = TidbPrograms::given()?
        .context("set BINLOG_CLUSTER to a directory with pd-server, tikv-server and tidb-server")?;
    let mut cluster = TidbCluster::for_benchmarks(&programs, false)?;
    cluster.start(TidbPart::Tidb)?;
    cluster.client().sql(&format!(
        "SET GLOBAL tidb_enable_auto_analyze = 0; SET cte_max_recursion_depth = {TABLE_ROWS}; \
         CREATE DATABASE sb;
         CREATE TABLE sb.t (id BIGINT PRIMARY KEY, k INT, c CHAR(128), pad CHAR(40), KEY (k));
         INSERT INTO sb.t WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i \
         + 1 < {TABLE_ROWS})
         SELECT i, CRC32(i) % 100000, SHA2(i, 512), SHA1(i) FROM n"
    ))?;
    let setups: [Option<&[&str]>; ROUNDS] = [None, Some(&[]), Some(&["-table=sb.t"])];
    let meter = Meter::start(cluster.pid(TidbPart::Tikv))?;
    let mut cpu = [0.0; ROUNDS];
    for round in 0..ROUNDS {
        print_error(&format!("round {} of {ROUNDS}", round + 1));
        for index in (round..round + ROUNDS).map(|turn| turn % ROUNDS) {
            let pump =
                setups[index].map(|flags| start_pump(session, &cluster, flags)).transpose()?;
            cpu[index] += cpu_of_updates(&cluster, session.options.num)?;
            if let Some(pump) = pump {
                catch_up(&cluster, &pump)?;
                pump.stop()?;
            }
        }
    }
    let rows = session.options.num * ROWS_PER_TRANSACTION * (ROUNDS * ROUNDS) as u64;
    Ok(Report::new("capture-cost", rows, rows * ROW_BYTES, &meter.usage()?)
        .with("cpu with all tables/without a pump", cpu[1] / cpu[0])
        .with("cpu with rows only/without a pump", cpu[2] / cpu[0])
        .with_note("an op is an updated row with one index; cpu and peak of TiKV"))
}

fn start_pump(
    session: &Session,
    cluster: &TidbCluster,
    selection: &[&str],
) -> anyhow::Result<Pump> {
    let dir = session.create_dir(&format!("cost-{}", cluster.now()?))?;
    let pd_url = cluster.pd_url();
    let flags = ["-capture", "-pd-urls", &pd_url];
    let flags: Vec<&OsStr> = flags.iter().chain(selection).map(OsStr::new).collect();
    let pump = Pump::start_with(&session.program("pump")?, &dir, &flags)?;
    catch_up(cluster, &pump)?;
    Ok(pump)
}

fn catch_up(cluster: &TidbCluster, pump: &Pump) -> anyhow::Result<()> {
    rpc::runtime()?.block_on(wait_for_watermark(&pump.target(), cluster.now()?))
}

/// Returns TiKV's CPU time in seconds.
fn cpu_of_updates(cluster: &TidbCluster, transactions: u64) -> anyhow::Result<f64> {
    let update = |number: u64| {
        let first = number * ROWS_PER_TRANSACTION % TABLE_ROWS;
        format!(
            "UPDATE sb.t SET k = k + 1 WHERE id >= {first} AND id < {};\n",
            first + ROWS_PER_TRANSACTION
        )
    };
    let meter = Meter::start(cluster.pid(TidbPart::Tikv))?;
    cluster.client().run_script(&(0..transactions).map(update).collect::<String>())?;
    std::thread::sleep(AFTERMATH);
    Ok(meter.usage()?.cpu)
}
