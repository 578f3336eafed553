//! Shared functions of the tests.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use binlog_cluster::EmbeddedCluster;
use binlog_e2e::{commit_ts_of, program};
use binlog_proto::binlog::Binlog;
use binlog_testkit::{DatabaseContents, Launch, Process, SqlServer, fixtures, wait_until};
use prost::Message as _;
use sqlx::{Connection as _, Row as _, SqliteConnection};
use tempfile::TempDir;

/// The last commit_ts of a capture.
pub(crate) fn last_commit_ts(fixture: &str) -> u64 {
    let commits = fixtures::writes(fixture)
        .unwrap()
        .into_iter()
        .map(|frame| Binlog::decode(frame.payload).unwrap());
    commits.map(|binlog| binlog.commit_ts as u64).max().unwrap()
}

/// The databases that a capture has at any of its capture points.
pub(crate) fn schemas(fixture: &str) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    for point in fixtures::points(fixture).unwrap().keys() {
        all.extend(
            fixtures::contents(fixture, point)
                .unwrap()
                .tables
                .into_keys()
                .map(|(schema, _)| schema),
        );
    }
    all.sort();
    all.dedup();
    all
}

/// The contents of these databases.
pub(crate) fn dump(server: &SqlServer, schemas: &[String]) -> DatabaseContents {
    let schemas: Vec<&str> = schemas.iter().map(String::as_str).collect();
    server.dump(&schemas).unwrap()
}

/// Starts pumps of an embedded cluster in `folder`, and waits until they are online.
pub(crate) fn start_pumps(folder: &Path, count: usize) -> Vec<Process> {
    start_pumps_with(folder, count, &[])
}

/// Like [`start_pumps`], with more flags.
pub(crate) fn start_pumps_with(folder: &Path, count: usize, flags: &[&str]) -> Vec<Process> {
    let cluster = folder.join("cluster");
    EmbeddedCluster::open_or_create(&cluster).unwrap();
    let start = |number| {
        let pump =
            Launch::embedded(program("pump"), &cluster, folder.join(format!("pump{number}")));
        let pump = pump.flags(&[&format!("-node-id=pump{number}"), "-fake-binlog-interval=1"]);
        let mut pump = pump.flags(flags).start(&[]).unwrap();
        pump.wait_for_output("pump is online", Duration::from_secs(60)).unwrap();
        pump
    };
    (0..count).map(start).collect()
}

/// Starts a drainer of the embedded cluster in `folder`. `kind` is its `db-type`, `to` the content
/// of `[syncer.to]`.
pub(crate) fn start_drainer(folder: &Path, kind: &str, to: &str, flags: &[&str]) -> Process {
    let config = folder.join(format!("{kind}.toml"));
    fs::write(&config, format!("[syncer]\ndb-type = \"{kind}\"\n[syncer.to]\n{to}\n")).unwrap();
    let node = format!("drainer-{kind}");
    let drainer = Launch::embedded(program("drainer"), &folder.join("cluster"), folder.join(&node))
        .flags(&[&format!("-node-id={node}"), "-initial-commit-ts=0"]);
    // Kafka and binlog files have local times, which are ambiguous when the clocks change.
    drainer.path("-config", &config).flags(flags).start(&[("TZ", "UTC")]).unwrap()
}

/// Waits until the checkpoint of a running drainer is at or above `commit_ts`.
pub(crate) fn wait_for_checkpoint(
    drainer: &mut Process,
    commit_ts: u64,
    checkpoint: impl Fn() -> Option<u64>,
) {
    let done = || checkpoint().is_some_and(|reached| reached >= commit_ts);
    let in_time = wait_until(Duration::from_secs(120), || done() || !drainer.is_running());
    assert!(in_time && done(), "the drainer does not get there:\n{}", drainer.output());
}

/// Drops these databases.
pub(crate) fn clear(server: &SqlServer, schemas: &[String]) {
    for schema in schemas {
        server.sql(&format!("DROP DATABASE IF EXISTS `{schema}`")).unwrap();
    }
}

/// The drainer's checkpoint in a SQLite file; `None` if there is none yet. Needs a runtime with
/// several threads.
pub(crate) fn file_checkpoint(file: &Path) -> Option<u64> {
    let url = format!("sqlite://{}?mode=ro", file.display());
    let read = async {
        let mut connection = SqliteConnection::connect(&url).await.ok()?;
        let row = sqlx::raw_sql("SELECT checkPoint FROM \"tidb_binlog.checkpoint\"")
            .fetch_one(&mut connection)
            .await;
        let text: Option<String> = row.ok().and_then(|row| row.try_get(0).ok());
        connection.close().await.ok()?;
        commit_ts_of(&text?)
    };
    tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(read))
}

/// Runs `reparo` with a MySQL server as the destination.
#[derive(Debug)]
pub(crate) struct Reparo {
    _folder: TempDir,
    config: String,
}

impl Reparo {
    pub(crate) fn into(server: &SqlServer) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("reparo.toml");
        let text =
            format!("[dest-db]\nhost = \"127.0.0.1\"\nport = {}\nuser = \"root\"\n", server.port());
        fs::write(&path, text).unwrap();
        Reparo { _folder: folder, config: format!("-config={}", path.display()) }
    }

    /// The command line of a reparo command. `word` is the command; `None` restores.
    pub(crate) fn command(&self, word: Option<&str>, args: &[&str]) -> Command {
        let mut command = Command::new(program("reparo"));
        command.args(word).args(["-dest-type=mysql", &self.config]).args(args);
        command
    }

    /// Runs a command. Returns its standard output and standard error.
    pub(crate) fn run(
        &self,
        word: Option<&str>,
        args: &[&str],
    ) -> Result<(String, String), String> {
        output_of(self.command(word, args).output().unwrap())
    }
}

/// Runs one of our programs to completion. The result is that of [`output_of`].
pub(crate) fn run_program(name: &str, args: &[&str]) -> Result<(String, String), String> {
    output_of(Command::new(program(name)).args(args).output().unwrap())
}

/// Runs `reparo` to completion.
pub(crate) fn run_reparo(args: &[&str]) -> Result<(String, String), String> {
    run_program("reparo", args)
}

/// The standard output and standard error of a program. If it failed, an error with both.
pub(crate) fn output_of(output: Output) -> Result<(String, String), String> {
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    let out = text(output.stdout);
    let err = text(output.stderr);
    if output.status.success() {
        Ok((out, err))
    } else {
        Err(format!("{}\n{out}{err}", output.status))
    }
}

/// These columns of the last restore into `server`; empty if there was none. Waits for the last
/// statement of a killed restore.
pub(crate) fn last_restore(server: &SqlServer, columns: &str) -> String {
    let sql = format!(
        "DO GET_LOCK('tidb_binlog_reparo', 60); SELECT {columns} FROM tidb_binlog_reparo.restore"
    );
    server.sql(&sql).unwrap_or_default().trim().to_owned()
}

/// Whether the last restore into a SQLite file is complete. A kill can come after the end of the
/// work.
pub(crate) async fn is_restored(file: &Path) -> bool {
    let Ok(mut connection) =
        SqliteConnection::connect(&format!("sqlite://{}", file.display())).await
    else {
        return false;
    };
    let sql = "SELECT 1 FROM \"tidb_binlog_reparo.restore\" WHERE finished = 1";
    let row = sqlx::raw_sql(sql).fetch_one(&mut connection).await;
    connection.close().await.unwrap();
    row.is_ok()
}
