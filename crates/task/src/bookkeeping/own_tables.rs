//! Everything that reparo keeps in a destination: the tables of the schema `tidb_binlog_reparo`,
//! and its locks.
//!
//! The schema also holds the checkpoint of a restore's sink, and the progress of a backup's load in
//! [`binlog_snapshot::LOAD_TABLES`].

use binlog_database::{MAX_IDLE_SECONDS, OwnTable, Session};
use binlog_snapshot::SCHEMA;
use binlog_types::CommitTs;

use crate::error::Error;

/// The last restore.
pub const RESTORE: OwnTable = OwnTable::new(
    SCHEMA,
    "restore",
    "id INT PRIMARY KEY, identity MEDIUMTEXT NOT NULL, finished INT NOT NULL, through_ts BIGINT \
     NOT NULL, after_ts BIGINT, first_ts BIGINT, holes MEDIUMTEXT",
);

/// Each undo in this database. `id` must be the first column, because `-of-undo` looks for it in
/// the binlogs.
pub const UNDO: OwnTable = OwnTable::new(
    SCHEMA,
    "undo",
    "id VARCHAR(64) PRIMARY KEY, state VARCHAR(16) NOT NULL, account VARCHAR(320) NOT NULL, \
     started_utc DATETIME NOT NULL, selection MEDIUMTEXT NOT NULL, through_ts BIGINT UNSIGNED NOT \
     NULL, conflicts_through_ts BIGINT UNSIGNED NOT NULL, plan_digest VARCHAR(64) NOT NULL, \
     total_changes BIGINT UNSIGNED NOT NULL, done_changes BIGINT UNSIGNED NOT NULL, \
     skipped_changes BIGINT UNSIGNED NOT NULL, take_back MEDIUMTEXT NOT NULL",
);

/// The rows that an undo has removed or left while a unit spanned transactions. The suffix of the
/// name is the format version.
pub const UNDO_ROWS: OwnTable = OwnTable::new(
    SCHEMA,
    "undo_rows_1",
    "undo_id VARCHAR(64), state VARCHAR(8), step BIGINT UNSIGNED, plan_row BIGINT UNSIGNED NOT \
     NULL, table_name VARCHAR(129) NOT NULL, copies BIGINT UNSIGNED NOT NULL, statement LONGTEXT \
     NOT NULL, PRIMARY KEY (undo_id, state, step)",
)
.with_options("CHARACTER SET utf8mb4 COLLATE utf8mb4_bin");

/// The action log.
pub const ACTIONS: OwnTable =
    OwnTable::new(SCHEMA, "actions", "id VARCHAR(64) PRIMARY KEY, action MEDIUMTEXT NOT NULL");

/// The tables that a restore into the source cluster has chosen.
pub const SELECTION: OwnTable =
    OwnTable::new(SCHEMA, "selection", "id INT PRIMARY KEY, selection LONGTEXT NOT NULL");

/// The commit_ts up to which each table of the source cluster is restored. The suffix of the name
/// is the format version.
pub const TABLE_POSITIONS: OwnTable = OwnTable::new(
    SCHEMA,
    "table_positions_1",
    "table_id BIGINT PRIMARY KEY, through_ts BIGINT UNSIGNED",
);

/// The scratch databases of a drill.
pub const DRILL: OwnTable = OwnTable::new(SCHEMA, "drill", "name VARCHAR(64) PRIMARY KEY")
    .with_options("CHARACTER SET utf8mb4 COLLATE utf8mb4_bin");

/// The lock that a drill holds on its server.
pub const DRILL_LOCK: &str = "tidb_binlog_reparo_drill";

/// How long to wait for the lock. After a restore was killed, the server releases its lock with a
/// short delay.
pub const LOCK_TIMEOUT_SECONDS: u32 = 10;

/// Locks the server against other restores and undos, until the connection ends. The connection may
/// then be idle for any time, while the sink runs a very long statement.
///
/// # Errors
/// [`Error::RestoreInProgress`] if another connection keeps the lock for `timeout_seconds`.
pub async fn lock_server(session: &mut Session, timeout_seconds: u32) -> Result<(), Error> {
    let is_locked =
        session.lock(SCHEMA, timeout_seconds, MAX_IDLE_SECONDS).await.map_err(Error::own_table)?;
    if is_locked { Ok(()) } else { Err(Error::RestoreInProgress) }
}

/// Returns the statement that changes a mark in [`UNDO`], for work that keeps its progress
/// elsewhere. The texts must need no escaping.
pub fn mark_statement(
    session: &Session,
    id: &str,
    state: &str,
    what: &str,
    at: CommitTs,
) -> String {
    format!(
        "INSERT INTO {} VALUES ('{id}', '{state}', USER(), UTC_TIMESTAMP(), '{what}', {at}, \
         {at}, '', 1, 0, 0, '') ON DUPLICATE KEY UPDATE state = '{state}', total_changes = \
         total_changes + 1",
        UNDO.quoted(session)
    )
}

/// Replaces backslashes by slashes, because only some servers read backslashes as escapes.
pub fn without_backslashes(text: &str) -> String {
    text.replace('\\', "/")
}
