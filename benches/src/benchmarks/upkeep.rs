//! Measures the drainer's table copy and consistency check, from a real TiDB to MariaDB.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use binlog_testkit::{Mariadb, Replica, SqlClient, SqlServer, TidbCluster};
use futures::TryStreamExt as _;
use sqlx::{AssertSqlSafe, Connection as _, MySqlConnection};
use tokio::runtime::Runtime;

use crate::live_source::{Key, LiveSource};
use crate::process::Meter;
use crate::report::Report;
use crate::session::Session;

pub(super) const ROW_BYTES: u64 = 190;
/// The drainer's default.
const WRITERS: usize = 16;

pub(super) struct Site {
    pub(super) replica: Replica,
    pub(super) destination: SqlServer,
    pub(super) source: LiveSource,
    pub(super) runtime: Runtime,
}

impl Site {
    pub(super) fn start(rows: u64, key: Key) -> anyhow::Result<Self> {
        let source = LiveSource::start(rows, key)?;
        let client = source.client();
        client.sql(
            "CREATE TABLE sb.other (id INT PRIMARY KEY, n INT); INSERT INTO sb.other VALUES (1, 0)",
        )?;
        let destination = Mariadb::start()?;
        let runtime = Runtime::new()?;
        // Whoever reads first would fill the caches for the other.
        runtime.block_on(read_all(client))?;
        let replica = Replica::new(
            &std::env::current_exe()?.with_file_name("drainer"),
            &source.cluster.pd_url(),
            &client.url(),
            Some(*destination),
        )?;
        Ok(Site { replica, destination, source, runtime })
    }

    /// Runs `work` concurrently with a writer of another table. Returns the maximum replication lag
    /// of that writer's changes.
    pub(super) fn lag_beside(
        &self,
        work: impl FnOnce() -> anyhow::Result<String> + Send,
    ) -> anyhow::Result<f64> {
        std::thread::scope(|threads| {
            let work = threads.spawn(work);
            let lag = self.runtime.block_on(async {
                let mut source = MySqlConnection::connect(&self.source.client().url()).await?;
                let mut destination = MySqlConnection::connect(&self.destination.url()).await?;
                let read = || sqlx::query_scalar::<_, i32>("SELECT n FROM sb.other");
                let first = read().fetch_one(&mut source).await?;
                let mut commits = Vec::new();
                let mut lag = Duration::ZERO;
                while !work.is_finished() {
                    sqlx::raw_sql("UPDATE sb.other SET n = n + 1").execute(&mut source).await?;
                    commits.push(Instant::now());
                    tokio::time::sleep(Duration::from_millis(20)).await;
                    let arrived =
                        usize::try_from(read().fetch_one(&mut destination).await? - first)
                            .unwrap_or(0);
                    lag = lag.max(commits.get(arrived).map(Instant::elapsed).unwrap_or_default());
                }
                anyhow::Ok(lag.as_secs_f64() * 1000.0)
            });
            work.join().ok().context("the work has panicked")?.and(lag)
        })
    }
}

pub(super) fn copy(session: &mut Session) -> anyhow::Result<Report> {
    let rows = session.options.num;
    let mut site = Site::start(rows, Key::Integer)?;
    let dumpling =
        site.source.programs.find("dumpling").context("BINLOG_CLUSTER has no dumpling")?;
    let dump = site.source.folder.path().join("dump");
    let drainer = site.replica.launch(&["-copy"])?;
    let meter = Meter::start(Some(drainer.pid()))?;
    drainer.wait_for_output("the initial load is complete", Duration::from_secs(86_400))?;
    let usage = meter.usage()?;
    site.replica.ctl("compare", 0)?;

    let other = Mariadb::start()?;
    let flags = format!(
        "-h127.0.0.1 -P{} -uroot -Tsb.t -r200000 -F8MiB --status-addr=",
        site.source.client().port()
    );
    let flags = flags.split(' ').map(str::to_owned).chain([format!("-o{}", dump.display())]);
    let begun = Instant::now();
    TidbCluster::run_tool(&dumpling, &flags.collect::<Vec<_>>())?;
    let dump_time = begun.elapsed();
    site.runtime.block_on(load(*other, &dump))?;
    let baseline = begun.elapsed();
    ensure!(
        other.sql("SELECT COUNT(*) FROM sb.t")?.trim() == rows.to_string(),
        "rows are missing after the load"
    );
    drop(other);

    let alone = site.lag_beside(|| site.destination.sql("DO SLEEP(5)"))?;
    let beside = site.lag_beside(|| site.replica.ctl("copy-table -table sb.t", 0))?;
    Ok(Report::new("copy", rows, rows * ROW_BYTES, &usage)
        .with("Dumpling s", dump_time.as_secs_f64())
        .with("Dumpling and load s", baseline.as_secs_f64())
        .with("time/Dumpling and load", usage.elapsed.as_secs_f64() / baseline.as_secs_f64())
        .with("highest lag ms alone", alone)
        .with("highest lag ms beside copy-table", beside)
        .with_note("an op is a row; cpu and peak of the drainer"))
}

/// Sends the statements in Dumpling's files as they are.
async fn load(server: SqlClient, dump: &Path) -> anyhow::Result<()> {
    server.sql(&format!(
        "CREATE DATABASE sb; USE sb; {}",
        std::fs::read_to_string(dump.join("sb.t-schema.sql"))?
    ))?;
    let files = std::fs::read_dir(dump)?.map(|entry| anyhow::Ok(entry?.path()));
    let load_file = |file: PathBuf| async move {
        if file.file_name().is_some_and(|name| name.to_string_lossy().starts_with("sb.t.")) {
            let mut connection = MySqlConnection::connect(&format!("{}/sb", server.url())).await?;
            for statement in std::fs::read_to_string(file)?.split_inclusive(";\n") {
                sqlx::raw_sql(AssertSqlSafe(statement)).execute(&mut connection).await?;
            }
        }
        Ok(())
    };
    futures::stream::iter(files).try_for_each_concurrent(WRITERS, load_file).await
}

async fn read_all(server: SqlClient) -> anyhow::Result<u64> {
    let mut connection = MySqlConnection::connect(&server.url()).await?;
    Ok(sqlx::raw_sql("SELECT * FROM sb.t")
        .fetch(&mut connection)
        .try_fold(0, async |rows, _| Ok(rows + 1))
        .await?)
}

pub(super) fn compare(session: &mut Session) -> anyhow::Result<Report> {
    let rows = session.options.num;
    let mut site = Site::start(rows, Key::Integer)?;
    site.replica.start(&["-copy"])?;
    site.replica.ctl("compare", 0)?;
    let pid = site.replica.launch(&["-compare-rate=0"])?.pid();
    site.replica.wait_for("replicating")?;
    let mut usage = None;
    let mut baseline = Duration::ZERO;
    let lag = site.lag_beside(|| {
        let meter = Meter::start(Some(pid))?;
        let result = site.replica.ctl("compare -table sb.t", 0);
        usage = Some(meter.usage()?);
        result
    })?;
    site.lag_beside(|| {
        let begun = Instant::now();
        let read = site.runtime.block_on(futures::future::try_join(
            read_all(site.source.client()),
            read_all(*site.destination),
        ))?;
        baseline = begun.elapsed();
        ensure!(read == (rows, rows), "the tables have {read:?} rows");
        Ok(String::new())
    })?;
    let id = rows / 2;
    site.destination.sql(&format!(
        "USE sb; DELETE FROM t WHERE id = 0; UPDATE t SET k = k + 1 WHERE id = {id}; INSERT INTO t \
         (id) VALUES ({rows})"
    ))?;
    let found = site.replica.ctl("compare -table sb.t", 3)?;
    ensure!(
        found.contains(&format!(
            "{rows}\n  missing: id = 0\n  changed: id = {id}\n  extra: id = {rows}\n"
        )) && found.matches(": id = ").count() == 3,
        "{found}"
    );
    let usage = usage.context("no comparison has run")?;
    Ok(Report::new("compare", rows, rows * ROW_BYTES, &usage)
        .with("speed/SELECT of both at once", baseline.as_secs_f64() / usage.elapsed.as_secs_f64())
        .with("highest lag ms", lag)
        .with_note("an op is a row; the time of binlogctl, and cpu and peak of the drainer"))
}
