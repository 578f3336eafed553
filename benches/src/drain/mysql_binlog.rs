//! Measures the drainer's MySQL binlog: write throughput, the throughput and latency with which
//! `mysqlbinlog` receives it, and how fast a replica applies it.

mod program;
mod replica;

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::ensure;
use binlog_drainer::Drainer;
use binlog_testkit::{Mysql, free_port, mysql_client};
use binlog_types::CommitTs;

use self::program::{Backlog, FILE};
use super::binlogs::Work;
use super::destination::Destination;
use super::site::{PHASE_LIMIT, Site};
use crate::latency::Latencies;
use crate::options::Options;
use crate::process::{Meter, Usage};
use crate::report::Report;

const WRITING_ROUNDS: usize = 9;
const FOLLOWERS: usize = 10;
const TIMED_TRANSACTIONS: usize = 1000;

async fn start(site: &Site, dir: &Path, port: Option<u16>) -> anyhow::Result<Drainer> {
    let mut config = site.drainer(&Destination::BinlogFiles(dir.to_owned()), 1);
    if let Some(port) = port {
        config.syncer.db_type = "mysql-binlog".to_owned();
        config.mysql_addr = format!("127.0.0.1:{port}");
        config.syncer.to.user = "repl".to_owned();
        config.syncer.to.password = "secret".to_owned();
    }
    Ok(Drainer::start(config).await?)
}

async fn wait(is_done: impl Fn() -> bool) -> anyhow::Result<()> {
    let begun = Instant::now();
    while !is_done() {
        ensure!(begun.elapsed() < PHASE_LIMIT, "the binlog does not arrive");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    Ok(())
}

struct Drained {
    usage: Usage,
    end: CommitTs,
    drainer: Drainer,
    site: Site,
}

/// Measures a drainer that finds all binlogs in the pump, until its files are durable.
async fn write(work: Work, dir: &Path, port: Option<u16>) -> anyhow::Result<Drained> {
    let site = Site::start().await?;
    let (ends, phases) = site.split_phases(work).await?;
    for phase in phases {
        site.write_phase(phase).await?;
    }
    site.wait_for_watermark(ends.end).await?;
    let drainer = start(&site, dir, port).await?;
    let meter = Meter::start(None)?;
    wait(|| drainer.applied_through() >= ends.end).await?;
    Destination::BinlogFiles(dir.to_owned()).sync_files()?;
    Ok(Drained { usage: meter.usage()?, end: ends.end, drainer, site })
}

/// The command that copies the first file into a directory.
fn fetch(port: u16, into: &Path) -> anyhow::Result<Command> {
    std::fs::create_dir_all(into)?;
    let mut command = mysql_client("mysqlbinlog", port);
    command
        .args(["-R", "--raw", "--ssl-mode=DISABLED", "--get-server-public-key", FILE])
        .current_dir(into)
        .stderr(Stdio::null());
    Ok(command)
}

fn size(dir: &Path) -> u64 {
    dir.join(FILE).metadata().map_or(0, |file| file.len())
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Adds the throughput and CPU time of the `drainer` binary, relative to another build.
fn with_baseline(
    report: Report,
    backlog: &Backlog<'_>,
    drainer: &Path,
    baseline: &Path,
) -> anyhow::Result<Report> {
    let mut speeds = Vec::new();
    let mut cpu_times = Vec::new();
    for _ in 0..WRITING_ROUNDS {
        let ours = backlog.write_with(drainer)?.usage;
        let theirs = backlog.write_with(baseline)?.usage;
        speeds.push(theirs.elapsed.div_duration_f64(ours.elapsed));
        cpu_times.push(ours.cpu / theirs.cpu);
    }
    Ok(report
        .with("writing/baseline drainer", median(speeds))
        .with("cpu/baseline drainer", median(cpu_times)))
}

/// The median of five, in MB/s.
fn serving_speed(port: u16, original: &Path, into: &Path) -> anyhow::Result<f64> {
    let mut times = Vec::new();
    for _ in 0..5 {
        let begun = Instant::now();
        ensure!(
            fetch(port, into)?.status()?.success() && size(into) == size(original),
            "the copy is incomplete"
        );
        times.push(begun.elapsed().as_secs_f64());
        std::fs::remove_dir_all(into)?;
    }
    Ok(size(original) as f64 / 1e6 / median(times))
}

fn speed_of_mysql(original: &Path, dir: &Path) -> anyhow::Result<f64> {
    std::fs::create_dir(dir)?;
    std::fs::copy(original.join(FILE), dir.join(FILE))?;
    std::fs::write(dir.join("tidb-bin.index"), format!("{}\n", dir.join(FILE).display()))?;
    let mysql = Mysql::start_with(&[
        &format!("--log-bin={}/tidb-bin", dir.display()),
        "--gtid-mode=ON",
        "--enforce-gtid-consistency",
    ])?;
    mysql.sql("CREATE USER repl IDENTIFIED BY 'secret'; GRANT REPLICATION SLAVE ON *.* TO repl")?;
    serving_speed(mysql.port(), original, &dir.join("copy"))
}

/// The p99 in microseconds, from before a transaction goes to the pump until a client has written
/// it.
async fn latency(work: Work, dir: &Path) -> anyhow::Result<u64> {
    let site = Site::start().await?;
    let port = free_port();
    let copy = dir.join("copy");
    let (ends, [created, small, _]) = site.split_phases(work).await?;
    let drainer = start(&site, dir, Some(port)).await?;
    site.write_phase(created).await?;
    // The client exits when its connection closes.
    let mut client = fetch(port, &copy)?.arg("--stop-never").spawn()?;
    wait(|| drainer.applied_through() >= ends.created && size(&copy) == size(dir)).await?;
    let latencies = Latencies::new();
    let mut recorder = latencies.recorder();
    for transaction in small.one_by_one().take(TIMED_TRANSACTIONS) {
        let before = size(dir);
        let begun = Instant::now();
        site.write_phase(transaction).await?;
        wait(|| size(dir) > before && size(&copy) == size(dir)).await?;
        recorder.record_since(begun);
    }
    drop((recorder, drainer));
    client.wait()?;
    Ok(latencies.summary().0.p99)
}

pub(crate) fn write_and_serve(options: &Options, dir: &Path) -> anyhow::Result<Report> {
    let work = || Work::from_options(options);
    let files = dir.join("binlog");
    let port = free_port();
    tokio::runtime::Runtime::new()?.block_on(async {
        let own = write(work()?, &dir.join("own"), None).await?.usage;
        let rows = work()?.size();
        let Drained { usage, end, drainer, site } = write(work()?, &files, Some(port)).await?;
        let meter = Meter::start(None)?;
        let alone = meter.usage()?.peak;
        let followers = (0..FOLLOWERS)
            .map(|number| Ok(fetch(port, &dir.join(format!("followers/{number}")))?.spawn()?));
        for mut follower in followers.collect::<anyhow::Result<Vec<_>>>()? {
            ensure!(follower.wait()?.success(), "a follower has failed");
        }
        let added = meter.usage()?.peak.saturating_sub(alone);
        std::fs::remove_dir_all(dir.join("followers"))?;
        let speed = serving_speed(port, &files, &dir.join("copy"))?;
        let gtids = replica::gtids_of(port)?;
        drop(drainer);

        let operations = rows.bulk_rows + rows.small_rows;
        let mut report = Report::new("mysql-binlog", operations, size(&files), &usage);
        let backlog = Backlog { site: &site, end, dir };
        let program = std::env::current_exe()?.with_file_name("drainer");
        if let Some(baseline) = &options.baseline_drainer {
            report = with_baseline(report, &backlog, &program, baseline)?;
        }
        let served = backlog.write_with(&program)?;
        let catch_ups = replica::measure(served.port, &gtids)?;
        let catch_up = median(catch_ups.from_drainer);
        drop((served, site));
        Ok(report
            .with("replica rows/s", operations as f64 / catch_up)
            .with("replica/from MySQL", median(catch_ups.from_mysql) / catch_up)
            .with(
                "writing/our binlog files",
                own.elapsed.as_secs_f64() / usage.elapsed.as_secs_f64(),
            )
            .with("serving MB/s", speed)
            .with("serving/MySQL", speed / speed_of_mysql(&files, &dir.join("mysql"))?)
            .with("MB for ten followers", added as f64 / 1e6)
            .with("p99 us to a client", latency(work()?, &dir.join("timed")).await? as f64)
            .with_note("an op is a row; cpu and peak of pump and drainer"))
    })
}
