//! Kills restores in the middle of their work. A kill after a pause may come before the work on a
//! loaded machine, and after it on a fast one.

use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use binlog_testkit::SqlServer;
use sqlx::{Connection as _, SqliteConnection};

use crate::support::is_restored;

/// A restore can end between a look at its progress and the kill. A test then tries again.
pub(crate) const MAX_ATTEMPTS: usize = 10;
const LIMIT: Duration = Duration::from_secs(120);
/// A small restore takes only milliseconds.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
const SIGKILL: i32 = 9;

/// Runs a command, and kills it as soon as `is_due`. Returns false if it has succeeded before.
pub(crate) fn kill_when(mut command: Command, is_due: impl Fn() -> bool) -> bool {
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut child = command.stdout(Stdio::null()).stderr(log.reopen().unwrap()).spawn().unwrap();
    let start = Instant::now();
    while child.try_wait().unwrap().is_none() && start.elapsed() < LIMIT && !is_due() {
        std::thread::sleep(POLL_INTERVAL);
    }
    child.kill().unwrap();
    let status = child.wait().unwrap();
    let log = fs::read_to_string(log).unwrap_or_default();
    assert!(start.elapsed() < LIMIT, "{command:?} makes no progress:\n{log}");
    let is_killed = status.signal() == Some(SIGKILL);
    assert!(is_killed || status.success(), "{command:?} ended with {status}:\n{log}");
    is_killed
}

/// Kills a command that has done a part of its work, but not all. After a kill that came too late,
/// `reset` prepares the destination for another attempt.
pub(crate) fn interrupt(
    command: impl Fn() -> Command,
    has_progress: impl Fn() -> bool,
    is_complete: impl Fn() -> bool,
    reset: impl Fn(),
) {
    for _ in 0..MAX_ATTEMPTS {
        if kill_when(command(), &has_progress) && !is_complete() {
            return;
        }
        reset();
    }
    panic!("{:?} has completed its work before each kill", command());
}

/// Interrupts a restore of the capture `txn` into a new SQLite file.
pub(crate) fn interrupt_restore_into_file(command: impl Fn() -> Command, file: &Path) {
    interrupt_at_table(command, file, "bank.accounts");
}

/// Interrupts a restore into a new SQLite file once that has a table whose name is like `pattern`.
pub(crate) fn interrupt_at_table(command: impl Fn() -> Command, file: &Path, pattern: &str) {
    let query = format!("SELECT 1 FROM sqlite_master WHERE name LIKE '{pattern}'");
    let has_table = || finds_row(file, &query);
    let reset = || {
        fs::remove_file(file).unwrap();
        for suffix in ["-wal", "-shm"] {
            // SQLite may have removed them.
            let _ = fs::remove_file(format!("{}{suffix}", file.display()));
        }
    };
    interrupt(command, has_table, || block_on(is_restored(file)), reset);
}

/// Whether a restore into `server` has started and not finished. Does not wait for its lock.
pub(crate) fn is_restoring(server: &SqlServer) -> bool {
    let stage = server.sql("SELECT finished FROM tidb_binlog_reparo.restore");
    stage.is_ok_and(|stage| stage.trim() == "0")
}

/// Like [`is_restoring`], for a SQLite file.
pub(crate) fn is_restoring_file(file: &Path) -> bool {
    finds_row(file, "SELECT 1 FROM \"tidb_binlog_reparo.restore\" WHERE finished = 0")
}

fn finds_row(file: &Path, sql: &str) -> bool {
    // Until the restore has turned on the write-ahead log, a reader would be in its way.
    if !Path::new(&format!("{}-wal", file.display())).exists() {
        return false;
    }
    let url = format!("sqlite://{}?mode=ro", file.display());
    block_on(async {
        let Ok(mut connection) = SqliteConnection::connect(&url).await else { return false };
        let is_found =
            sqlx::raw_sql(sqlx::AssertSqlSafe(sql)).fetch_one(&mut connection).await.is_ok();
        connection.close().await.unwrap();
        is_found
    })
}

/// Needs a runtime with several threads.
fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(work))
}
