//! Measures how fast drainer and reparo apply a backlog to MariaDB, compared with the Go
//! implementation.
//!
//! Each side has its own cluster and pump, and the default configuration. A round counts only if
//! the downstream table then matches the upstream.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_testkit::{Mariadb, Process, SqlClient, SqlServer, TidbPrograms};
use binlog_types::Ts;

use super::site::{Setup, Source, connection_keys, syncer_into, tidb_programs};
use crate::process::{Meter, Usage};
use crate::report::Report;
use crate::session::Session;
use crate::{reparo, rpc};

const ROUNDS: usize = 3;
const TRANSACTION_ROWS: u64 = 100;
const PATIENCE: Duration = Duration::from_secs(3600);
/// The Go pump serves its last transaction after its next tick, within three seconds.
const LAST_TICK: Duration = Duration::from_secs(4);
const CHECKSUM: &str = "SELECT COUNT(*), SUM(CRC32(CONCAT_WS(',', id, k, c, pad))) FROM sb.t";

pub(crate) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let programs = tidb_programs()?;
    ensure!(
        programs.has_binlogs(),
        "this TiDB sends no binlogs, which the Go implementation needs"
    );
    let dir = session.options.original.as_ref().context("catch-up needs --original")?;
    let rows = session.options.num.next_multiple_of(TRANSACTION_ROWS);
    let original = measure(&programs, Setup::original(dir)?, rows)?;
    let ours = measure(&programs, Setup::ours(session)?, rows)?;

    let report = |usage: &Usage, program: &str| {
        Report::new("catch-up", 2 * rows, 0, &Usage { written: 0, ..*usage })
            .with_note(format!("{program}; an op is a changed row"))
    };
    let beside = |ours: &Usage, original: &Usage, program: &str| {
        report(ours, program)
            .with("speed/original", original.elapsed.div_duration_f64(ours.elapsed))
            .with("cpu/original", ours.cpu / original.cpu)
    };
    session.add_report(report(&original.drainer, "Go drainer"))?;
    session.add_report(beside(&ours.drainer, &original.drainer, "our drainer"))?;
    session.add_report(report(&original.reparo, "Go reparo"))?;
    Ok(beside(&ours.reparo, &original.reparo, "our reparo"))
}

/// The median rounds of one side.
struct Side {
    drainer: Usage,
    reparo: Usage,
}

fn measure(programs: &TidbPrograms, setup: Setup, rows: u64) -> anyhow::Result<Side> {
    let backlog = Backlog::write(programs, setup, rows)?;
    let drainer = median_round(|round| backlog.drain(round))?;
    let files = backlog.write_files()?;
    let reparo = median_round(|_| backlog.restore(&files))?;
    Ok(Side { drainer, reparo })
}

fn median_round(run: impl Fn(usize) -> anyhow::Result<Usage>) -> anyhow::Result<Usage> {
    let mut rounds = (0..ROUNDS).map(run).collect::<anyhow::Result<Vec<_>>>()?;
    rounds.sort_by_key(|usage| usage.elapsed);
    Ok(rounds[ROUNDS / 2])
}

/// A pump with changes that no drainer has read.
struct Backlog {
    setup: Setup,
    source: Source,
    after: Ts,
    through: Ts,
    checksum: String,
}

impl Backlog {
    fn write(programs: &TidbPrograms, setup: Setup, rows: u64) -> anyhow::Result<Self> {
        let source = Source::start(programs, &setup)?;
        let client = source.cluster.client();
        let after = source.cluster.now()?;
        insert_and_update(client, rows)?;
        // Both drainers finish all rows before they run a DDL.
        client.sql("CREATE TABLE sb.done (id INT PRIMARY KEY)")?;
        let through = source.cluster.now()?;
        let checksum = client.sql(CHECKSUM)?;
        std::thread::sleep(LAST_TICK);
        Ok(Backlog { setup, source, after, through, checksum })
    }

    fn drain(&self, round: usize) -> anyhow::Result<Usage> {
        let destination = Mariadb::start()?;
        let name = format!("drainer{round}");
        let syncer = syncer_into(&destination);
        let mut drainer = self.source.start_drainer(&self.setup, &name, &syncer, self.after)?;
        let meter = Meter::start(Some(drainer.pid()))?;
        let is_done = |_: &Process| {
            // Each poll starts a client, which takes CPU from the processes being measured.
            std::thread::sleep(Duration::from_millis(100));
            destination.sql("SELECT 1 FROM sb.done").is_ok()
        };
        drainer.wait_for(PATIENCE, "last table in the downstream", is_done)?;
        let usage = meter.usage()?;
        self.check(&destination)?;
        Ok(usage)
    }

    /// Has a drainer write the backlog as binlog files, the only input that the Go reparo accepts.
    fn write_files(&self) -> anyhow::Result<PathBuf> {
        let syncer = "db-type = 'file'";
        let mut drainer = self.source.start_drainer(&self.setup, "files", syncer, self.after)?;
        let dir = self.source.folder.path().join("files");
        let checkpoint = || {
            let savepoint = std::fs::read_to_string(dir.join("savepoint")).ok()?;
            let number = savepoint.lines().find_map(|line| line.strip_prefix("commitTS = "))?;
            number.parse().ok().map(Ts::new)
        };
        let has_all = |_: &Process| checkpoint().is_some_and(|ts| ts >= self.through);
        drainer.wait_for(PATIENCE, "checkpoint after the backlog", has_all)?;
        drainer.stop(PATIENCE)?;
        Ok(dir)
    }

    fn restore(&self, files: &Path) -> anyhow::Result<Usage> {
        let destination = Mariadb::start()?;
        let config = self.source.folder.path().join("reparo.toml");
        let text = format!(
            "data-dir = '{}'\ndest-type = 'mysql'\nlog-level = 'error'\n[dest-db]\n{}\n",
            files.display(),
            connection_keys(&destination)
        );
        std::fs::write(&config, text)?;
        let mut command = Command::new(&self.setup.reparo);
        command.arg("-config").arg(&config);
        let usage = rpc::runtime()?.block_on(reparo::measure(&mut command))?;
        self.check(&destination)?;
        Ok(usage)
    }

    fn check(&self, destination: &SqlServer) -> anyhow::Result<()> {
        let found = destination.sql(CHECKSUM)?;
        ensure!(found == self.checksum, "the source has {}, the copy {found}", self.checksum);
        Ok(())
    }
}

/// Inserts `rows` rows, and then updates each of them once.
fn insert_and_update(client: SqlClient, rows: u64) -> anyhow::Result<()> {
    let mut script = "CREATE DATABASE sb; USE sb;
        CREATE TABLE t (id BIGINT PRIMARY KEY, k INT, c CHAR(128), pad CHAR(40));\n"
        .to_owned();
    let firsts = (0..rows).step_by(TRANSACTION_ROWS as usize);
    for first in firsts.clone() {
        let row = |id: u64| format!("({id}, 0, SHA2({id}, 512), SHA1({id}))");
        let values: Vec<String> = (first..first + TRANSACTION_ROWS).map(row).collect();
        writeln!(script, "INSERT INTO t VALUES {};", values.join(","))?;
    }
    for first in firsts {
        let end = first + TRANSACTION_ROWS;
        writeln!(
            script,
            "UPDATE t SET k = CRC32(id) % 1000 + 1 WHERE id >= {first} AND id < {end};"
        )?;
    }
    client.run_script(&script)
}
