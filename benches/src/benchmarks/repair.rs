//! Measures how a drainer with `-repair` keeps a MariaDB consistent with a real TiDB.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::SqlClient;
use sqlx::{AssertSqlSafe, Connection as _, MySqlConnection};

use super::upkeep::{ROW_BYTES, Site};
use crate::live_source::Key;
use crate::process::{Meter, Usage};
use crate::report::Report;
use crate::session::Session;

const FLAGS: [&str; 3] = ["-copy", "-repair", "-compare-rate=0"];
const COMPARE: &str = "compare -table sb.t";
/// The exit code of `binlogctl compare` after a difference.
const DIFFERS: i32 = 3;
const WRONG_ROWS: u64 = 10;
const READER_SECONDS: u32 = 5;
/// MariaDB refreshes its list of transactions only if nobody has read it for 100 ms.
const WRITE_INTERVAL: Duration = Duration::from_millis(120);
const DAY: Duration = Duration::from_secs(86_400);

/// A command of `binlogctl` that has run under writes.
struct Measured {
    usage: Usage,
    highest_lag_ms: f64,
    writes: Writes,
}

#[derive(Default)]
struct Writes {
    rows: u64,
    /// The age of the oldest downstream transaction seen, in whole seconds.
    oldest_snapshot: i64,
}

pub(super) fn integer_key(session: &mut Session) -> Result<Report> {
    large_table("repair", session.options.num, Key::Integer)
}

pub(super) fn text_key(session: &mut Session) -> Result<Report> {
    large_table("repair-text", session.options.num, Key::CompositeText)
}

fn large_table(name: &'static str, rows: u64, key: Key) -> Result<Report> {
    ensure!(rows >= 100 * WRONG_ROWS, "--num must be at least {}", 100 * WRONG_ROWS);
    let mut site = Site::start(rows, key)?;
    site.source.client().sql("CREATE TABLE sb.small (id INT PRIMARY KEY)")?;
    let drainer = site.replica.launch(&FLAGS)?;
    let pid = drainer.pid();
    let meter = Meter::start(Some(pid))?;
    drainer.wait_for_output("the initial load is complete", DAY)?;
    let copy = meter.usage()?;
    catch_up(&site)?;
    let comparison = compare_under_writes(&site, pid, 0)?;

    let step = rows / WRONG_ROWS;
    let wrong = format!("id % {step} = 1 AND id < {}", step * WRONG_ROWS);
    site.destination.sql(&format!("UPDATE sb.t SET k = -1 WHERE {wrong}"))?;
    site.destination.sql("SET GLOBAL userstat = 1")?;
    let repair = compare_under_writes(&site, pid, DIFFERS)?;
    let changed = number(
        *site.destination,
        "SELECT rows_changed FROM information_schema.table_statistics WHERE table_name = 't'",
    )?;
    let left = number(*site.destination, "SELECT COUNT(*) FROM sb.t WHERE k = -1")?;
    ensure!(left == 0, "{left} rows are still wrong");

    let swap_lag_ms = swap_beside_reader(&site)?;
    let whole = comparison.usage.elapsed;
    let interrupted = interrupted_comparison(&mut site, whole * 3 / 4)?;
    let oldest_snapshot = comparison.writes.oldest_snapshot.max(repair.writes.oldest_snapshot);
    Ok(Report::new(name, rows, rows * ROW_BYTES, &repair.usage)
        .with("first copy s", copy.elapsed.as_secs_f64())
        .with("first copy peak MB", copy.peak as f64 / 1e6)
        .with("comparison s", whole.as_secs_f64())
        .with("repair/comparison", repair.usage.elapsed.div_duration_f64(whole))
        .with("rows written", changed as f64 - repair.writes.rows as f64)
        .with("extra s after kill -9", interrupted.as_secs_f64() - whole.as_secs_f64())
        .with("oldest snapshot s", oldest_snapshot as f64)
        .with("highest lag ms", comparison.highest_lag_ms.max(repair.highest_lag_ms))
        .with("highest lag ms beside a reader", swap_lag_ms)
        .with_note("an op is a row of the table; cpu and peak of the drainer during the repair"))
}

fn compare_under_writes(site: &Site, drainer: u32, exit_code: i32) -> Result<Measured> {
    let measured = std::thread::scope(|threads| {
        let command = threads.spawn(|| {
            let meter = Meter::start(Some(drainer))?;
            let highest_lag_ms = site.lag_beside(|| site.replica.ctl(COMPARE, exit_code))?;
            anyhow::Ok((meter.usage()?, highest_lag_ms))
        });
        let writes = site.runtime.block_on(write_until(site, || command.is_finished()))?;
        let (usage, highest_lag_ms) = command.join().ok().context("a thread has panicked")??;
        anyhow::Ok(Measured { usage, highest_lag_ms, writes })
    })?;
    catch_up(site)?;
    Ok(measured)
}

/// Inserts rows into the large table, and monitors the downstream's transactions.
async fn write_until(site: &Site, has_ended: impl Fn() -> bool) -> Result<Writes> {
    const OLDEST: &str = "SELECT CAST(IFNULL(TIMESTAMPDIFF(SECOND, MIN(trx_started), NOW()), 0) AS \
                          SIGNED) FROM information_schema.innodb_trx";
    let mut source = MySqlConnection::connect(&site.source.client().url()).await?;
    let mut destination = MySqlConnection::connect(&site.destination.url()).await?;
    let mut writes = Writes::default();
    while !has_ended() {
        let id: i64 = rand::random();
        let sql = format!("INSERT INTO sb.t (id, pad) VALUES ({}, SHA1({id}))", id | i64::MIN);
        sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut source).await?;
        writes.rows += 1;
        let age: i64 = sqlx::query_scalar(OLDEST).fetch_one(&mut destination).await?;
        writes.oldest_snapshot = writes.oldest_snapshot.max(age);
        tokio::time::sleep(WRITE_INTERVAL).await;
    }
    Ok(writes)
}

/// Returns the highest lag of another table, in milliseconds.
fn swap_beside_reader(site: &Site) -> Result<f64> {
    let read = format!("BEGIN; SELECT * FROM sb.small; DO SLEEP({READER_SECONDS}); COMMIT");
    std::thread::scope(|threads| {
        let reader = threads.spawn(|| site.destination.sql(&read));
        let lag = site.lag_beside(|| site.replica.ctl("copy-table -table sb.small", 0));
        reader.join().ok().context("a thread has panicked")?.and(lag)
    })
}

/// Returns the duration of a consistency check, including a kill and the restart after it.
fn interrupted_comparison(site: &mut Site, kill_after: Duration) -> Result<Duration> {
    let ordered_at = site.source.cluster.now()?;
    let begun = Instant::now();
    site.replica.http("PUT", "/compare/sb.t")?;
    std::thread::sleep(kill_after);
    site.replica.start(&FLAGS)?;
    site.replica.wait_for_status(|status| {
        let mut tables = status["Tables"].as_array().into_iter().flatten();
        let large = tables.find(|table| table["table"] == "sb.t");
        large.is_some_and(|table| table["equal_as_of"].as_u64() >= Some(ordered_at.raw()))
    })?;
    Ok(begun.elapsed())
}

pub(super) fn many_tables(session: &mut Session) -> Result<Report> {
    let count = session.options.num;
    let names: Vec<String> = (0..count).map(|number| format!("sb.t{number}")).collect();
    let for_each =
        |sql: &str| -> String { names.iter().map(|name| sql.replace('?', name)).collect() };
    let mut site = Site::start(0, Key::Integer)?;
    let create = "CREATE TABLE ? (id INT PRIMARY KEY, k INT); INSERT INTO ? VALUES (1, 1);";
    site.source.client().sql(&for_each(create))?;
    let pid = site.replica.launch(&FLAGS)?.pid();
    site.replica.wait_for("replicating")?;
    catch_up(&site)?;
    let mend = |command: &str, exit_code| {
        site.destination.sql(&for_each("UPDATE ? SET k = 0;"))?;
        let meter = Meter::start(Some(pid))?;
        site.replica.ctl(command, exit_code)?;
        let usage = meter.usage()?;
        let values = site.destination.sql(&for_each("SELECT k FROM ?;"))?;
        ensure!(values == for_each("1\n"), "some rows are still wrong");
        Ok(usage)
    };
    let repair = mend("compare", DIFFERS)?;
    let copy = mend(&format!("copy-table -table {}", names.join(",")), 0)?;
    Ok(Report::new("repair-tables", count, count * ROW_BYTES, &repair)
        .with("repair s", repair.elapsed.as_secs_f64())
        .with("copy-table s", copy.elapsed.as_secs_f64())
        .with_note("an op is a table; the source is idle"))
}

fn catch_up(site: &Site) -> Result<()> {
    site.replica.wait_for_repairs(site.source.cluster.now()?)
}

fn number(server: SqlClient, query: &str) -> Result<u64> {
    server.sql(query)?.trim().parse().with_context(|| query.to_owned())
}
