//! The downstream state tables and the lock that several commands share.
//!
//! Their schema, `tidb_binlog_reparo`, also holds the tables of individual commands, the checkpoint
//! of a restore's sink, and the progress of a backup load in [`binlog_snapshot::LOAD_TABLES`].

use binlog_error::Error;
use binlog_snapshot::SCHEMA;
use binlog_sql_client::{MAX_IDLE_SECONDS, OwnTable, Session};
use binlog_types::CommitTs;

/// One row for each undo in this database. `id` must be the first column, because `-of-undo` looks
/// for it in the binlogs. `take_back` holds the command that reverts the undo.
pub const UNDO: OwnTable = OwnTable::new(
    SCHEMA,
    "undo",
    "id VARCHAR(64) PRIMARY KEY, state VARCHAR(16) NOT NULL, account VARCHAR(320) NOT NULL, \
     started_utc DATETIME NOT NULL, selection MEDIUMTEXT NOT NULL, through_ts BIGINT UNSIGNED NOT \
     NULL, conflicts_through_ts BIGINT UNSIGNED NOT NULL, plan_digest VARCHAR(64) NOT NULL, \
     total_changes BIGINT UNSIGNED NOT NULL, done_changes BIGINT UNSIGNED NOT NULL, \
     skipped_changes BIGINT UNSIGNED NOT NULL, take_back MEDIUMTEXT NOT NULL",
);

/// The audit log of the changes that reparo has made to this database.
pub const ACTIONS: OwnTable =
    OwnTable::new(SCHEMA, "actions", "id VARCHAR(64) PRIMARY KEY, action MEDIUMTEXT NOT NULL");

/// How long to wait for the lock. When a restore is killed, the server releases its lock only after
/// a short delay.
pub const LOCK_TIMEOUT_SECONDS: u32 = 10;

/// Takes the server lock, which excludes other restores and undos until the connection closes. The
/// connection may then stay idle indefinitely, for example while the sink runs a very long
/// statement.
///
/// # Errors
/// [`Error::RestoreInProgress`] if another connection keeps the lock for `timeout_seconds`.
pub async fn lock_server(session: &mut Session, timeout_seconds: u32) -> Result<(), Error> {
    let is_locked =
        session.lock(SCHEMA, timeout_seconds, MAX_IDLE_SECONDS).await.map_err(Error::own_table)?;
    if is_locked { Ok(()) } else { Err(Error::RestoreInProgress) }
}

/// Returns the statement that upserts a marker row in [`UNDO`], for work that stores its progress
/// elsewhere. The string arguments must not need escaping.
///
/// A *marker row* is written in the same transaction as the user's rows. It appears in the binlogs,
/// where it tells readers that the transaction is reparo's and not the application's. A marker
/// written on its own publishes a state, such as the end of a `reparo rescue`.
pub fn marker_row_upsert(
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
