//! Mutual exclusion between processes that work on the same downstream.

use std::io;
use std::path::Path;
use std::time::Duration;

use binlog_fs::FileLock;
use tokio::time::{Instant, sleep};

use crate::error::Error;
use crate::error_class::has_no_named_locks;
use crate::literal;
use crate::session::Session;

/// The pause between two attempts to lock a file.
const FILE_LOCK_INTERVAL: Duration = Duration::from_millis(100);

/// The highest `wait_timeout`:
/// <https://dev.mysql.com/doc/refman/8.4/en/server-system-variables.html#sysvar_wait_timeout>.
pub const MAX_IDLE_SECONDS: u32 = 31_536_000;

impl Session {
    /// Takes a named lock with `GET_LOCK`. Also succeeds if this session already holds the lock.
    /// Returns false if another connection still holds it after `wait_seconds`.
    ///
    /// The lock is released when the connection closes, which the server forces after
    /// `idle_seconds` without a statement. If the server does not support named locks, this warns
    /// once and returns true. For SQLite, use [`lock_file`].
    ///
    /// # Errors
    /// If the server does not report who holds the lock.
    pub async fn lock(
        &mut self,
        name: &str,
        wait_seconds: u32,
        idle_seconds: u32,
    ) -> Result<bool, Error> {
        if let Err(error) =
            self.execute(&format!("SET SESSION wait_timeout = {idle_seconds}")).await
        {
            tracing::debug!(%error, "the server does not accept another wait_timeout");
        }
        let get_lock = format!("SELECT GET_LOCK({}, {wait_seconds})", literal::text(name));
        match self.fetch_number(&get_lock).await {
            Err(Error::Statement { source, .. }) if has_no_named_locks(&source) => {
                if !self.has_warned_of_locks {
                    self.has_warned_of_locks = true;
                    tracing::warn!(
                        "the server has no named locks ({source}). Make sure that no second \
                         process does the same work there"
                    );
                }
                Ok(true)
            }
            answer => Ok(answer? != 0),
        }
    }
}

/// Locks the empty file `path`, as a proxy for a SQLite database, because SQLite's own locks last
/// only for one transaction. The lock file is never deleted. Returns `None` if another process
/// still holds the lock after `wait_seconds`.
pub async fn lock_file(path: &Path, wait_seconds: u32) -> io::Result<Option<FileLock>> {
    let deadline = Instant::now() + Duration::from_secs(wait_seconds.into());
    loop {
        match FileLock::take(path)? {
            None if Instant::now() < deadline => sleep(FILE_LOCK_INTERVAL).await,
            lock => return Ok(lock),
        }
    }
}
