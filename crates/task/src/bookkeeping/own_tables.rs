//! The tables and the lock that several commands use in a destination.
//!
//! Their schema, `tidb_binlog_reparo`, also holds the tables of single commands, the checkpoint of
//! a restore's sink, and the progress of a backup's load in [`binlog_snapshot::LOAD_TABLES`].

use binlog_database::{MAX_IDLE_SECONDS, OwnTable, Session};
use binlog_snapshot::SCHEMA;
use binlog_types::CommitTs;

use crate::error::Error;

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

/// The action log.
pub const ACTIONS: OwnTable =
    OwnTable::new(SCHEMA, "actions", "id VARCHAR(64) PRIMARY KEY, action MEDIUMTEXT NOT NULL");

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
