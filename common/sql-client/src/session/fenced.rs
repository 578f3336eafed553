//! Short transactions that write to a sink's tables while the sink is paused.
//!
//! Such a transaction must not commit after the sink has resumed, so it is *fenced*: it locks the
//! row that holds the ID of the sink's [`Writer`]. A later sink writes that row first, and
//! therefore waits for the transaction to end. SQLite needs no fence, because it allows only one
//! writer at a time.

use super::{Backend, Session};
use crate::DbKind;
use crate::error::Error;
use crate::writer::Writer;

const BEGIN: &str = "BEGIN /*T! PESSIMISTIC */";
/// The server ends the transaction of a client that is silent for this long.
const MAX_SILENT_SECONDS: u32 = 10;
/// How long to wait for another writer of a SQLite file.
const SQLITE_WAIT_MILLIS: u32 = 100;

impl Session {
    /// Begins a fenced transaction, with the shortest lock wait timeout that the database allows.
    /// The session no longer reconnects, and cannot be reused after the transaction.
    ///
    /// # Errors
    /// If another sink has taken over from `writer`, or the database is busy.
    pub async fn begin_fenced(&mut self, writer: Option<&Writer>) -> Result<(), Error> {
        if self.is_sqlite() {
            self.execute(&format!("PRAGMA busy_timeout = {SQLITE_WAIT_MILLIS}")).await?;
            return self.execute("BEGIN IMMEDIATE").await.map(drop);
        }
        // Only MariaDB accepts a timeout of 0.
        let seconds = if self.kind == DbKind::MariaDb { 0 } else { 1 };
        let timeouts = format!(
            "SET SESSION innodb_lock_wait_timeout = {seconds}, lock_wait_timeout = {seconds}, \
             wait_timeout = {MAX_SILENT_SECONDS}"
        );
        self.execute(&timeouts).await?;
        // TiDB has no shared locks: <https://docs.pingcap.com/tidb/stable/pessimistic-transaction>.
        let lock = if self.is_tidb() { "FOR UPDATE" } else { "LOCK IN SHARE MODE" };
        self.begin_with_lock(writer, lock).await
    }

    /// The locking clause that makes a SELECT in a fenced transaction lock its rows, or fail
    /// immediately.
    pub fn row_lock_clause(&self) -> &'static str {
        match self.kind {
            DbKind::MySql => "FOR UPDATE /*!80001 NOWAIT */",
            DbKind::MariaDb => "FOR UPDATE",
            DbKind::TiDb => "FOR UPDATE NOWAIT",
            DbKind::Sqlite => "",
        }
    }

    /// After a failed COMMIT, waits until the fenced transaction has either committed or rolled
    /// back.
    ///
    /// # Errors
    /// If it may still commit. The call may be retried.
    pub async fn wait_for_fenced(&mut self, writer: Option<&Writer>) -> Result<(), Error> {
        if self.is_sqlite() {
            return Ok(());
        }
        self.abandon_statement();
        self.begin_with_lock(writer, "FOR UPDATE").await?;
        self.execute("COMMIT").await.map(drop)
    }

    async fn begin_with_lock(&mut self, writer: Option<&Writer>, lock: &str) -> Result<(), Error> {
        self.execute(BEGIN).await?;
        let in_begin = Error::in_statement(BEGIN);
        let (Backend::MySql(connection), Some(writer)) = (&mut self.backend, writer) else {
            return Err(in_begin(sqlx::Error::Configuration("the sink has no checkpoint".into())));
        };
        connection.must_keep_session = true;
        let session = connection.session().await.map_err(&in_begin)?;
        writer.lock_id(session, lock).await.map_err(in_begin)
    }
}
