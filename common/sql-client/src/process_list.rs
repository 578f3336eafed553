//! Finds one of our sessions from another session, and kills it.
//!
//! Behind a load balancer, the two may be on different servers. TiDB lists and kills sessions
//! cluster-wide: <https://docs.pingcap.com/tidb/stable/sql-statement-kill>.

use std::time::Duration;

use sqlx::mysql::MySqlConnection;
use sqlx::{AssertSqlSafe, Row as _};

use crate::error_class::server_code;
use crate::time_limit::{OPEN_TIMEOUT, with_timeout};
use crate::{MySqlDestination, literal};

/// How much of a statement's text is compared.
const COMPARED_CHARS: usize = 200;
const NO_SUCH_SESSION: u32 = 1094;

/// Identifies a session, so that a later one can kill it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionId {
    id: u64,
    /// Name of the server, because several servers may share one address.
    server: String,
    /// `None` if the server hides the client's address, or has no named locks.
    fingerprint: Option<Fingerprint>,
}

/// Distinguishes a session from a later one with the same ID. A server reuses its IDs after a
/// restart.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Fingerprint {
    /// The client's address and port, as the server sees them.
    Address(String),
    /// The name of a lock that the session holds. Used for a unix socket, where all clients have
    /// the same address.
    Lock(String),
}

impl SessionId {
    pub(crate) async fn of(
        connection: &mut MySqlConnection,
        destination: &MySqlDestination,
    ) -> sqlx::Result<Self> {
        let sql = "SELECT CAST(CONNECTION_ID() AS UNSIGNED), CONCAT(@@hostname, ':', @@port)";
        let row = sqlx::raw_sql(sql).fetch_one(&mut *connection).await?;
        let id = row.try_get(0)?;
        let fingerprint = match destination.socket {
            Some(_) => take_new_lock(connection).await.map(Fingerprint::Lock),
            None => address_of(connection, id).await.map(Fingerprint::Address),
        };
        Ok(SessionId { id, server: row.try_get_unchecked(1)?, fingerprint })
    }

    /// The value of `CONNECTION_ID()` when the session began.
    pub fn number(&self) -> u64 {
        self.id
    }

    /// Asks what the session does, which should be running `statement`. `asker` is the session of
    /// `connection`.
    pub(crate) async fn activity(
        &self,
        connection: &mut MySqlConnection,
        asker: &SessionId,
        statement: &str,
    ) -> sqlx::Result<Activity> {
        let Some(found) = self.find(connection, asker).await? else {
            return Ok(Activity::OutOfSight);
        };
        if found.iter().any(|process| !process.is_idle) {
            return Ok(Activity::Running);
        }
        // A proxy may run the statement in a session with another id.
        let start: String = statement.chars().take(COMPARED_CHARS).collect();
        let has_text = format!("LEFT(INFO, {COMPARED_CHARS}) = {}", literal::text(&start));
        let elsewhere = match in_cluster(connection, &has_text).await? {
            Some(found) => found,
            None => on_server(connection, &has_text).await?,
        };
        if !elsewhere.is_empty() {
            return Ok(Activity::Running);
        }
        // The list of the cluster also lacks the sessions of a server that does not answer.
        let is_sure = !found.is_empty() || asker.server == self.server;
        Ok(if is_sure { Activity::Idle } else { Activity::OutOfSight })
    }

    /// Ends the session from `asker`, the session of `connection`. Returns false if it may live on.
    pub(crate) async fn end(&self, connection: &mut MySqlConnection, asker: &SessionId) -> bool {
        match self.find(connection, asker).await {
            Ok(Some(found)) => match found.first() {
                Some(process) => process.end(connection).await,
                None => true,
            },
            Ok(None) => false,
            Err(error) => {
                tracing::warn!(%error, id = self.id, "cannot look for a lost session");
                false
            }
        }
    }

    /// Returns the session's entry, unless it has ended. `None`: it is on a server that `asker`
    /// cannot see.
    async fn find(
        &self,
        connection: &mut MySqlConnection,
        asker: &SessionId,
    ) -> sqlx::Result<Option<Vec<Process>>> {
        let id = self.id;
        let condition = match &self.fingerprint {
            Some(Fingerprint::Address(address)) => {
                format!("ID = {id} AND HOST = {}", literal::text(address))
            }
            Some(Fingerprint::Lock(name)) => {
                format!("ID = {id} AND NOT IS_FREE_LOCK({})", literal::text(name))
            }
            None => format!("ID = {id}"),
        };
        if asker.server == self.server {
            return on_server(connection, &condition).await.map(Some);
        }
        in_cluster(connection, &condition).await
    }
}

/// What a server says of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Activity {
    Running,
    /// It waits for a statement, or has ended.
    Idle,
    /// It is on another server, which this one cannot see.
    OutOfSight,
}

/// An entry of a process list.
struct Process {
    id: u64,
    is_idle: bool,
    /// Whether it is from the list of TiDB's whole cluster.
    is_remote: bool,
}

impl Process {
    /// Ends the session, and waits until it has ended. Otherwise its last statement could take
    /// effect after later ones. Returns false if it may live on.
    async fn end(&self, connection: &mut MySqlConnection) -> bool {
        let id = self.id;
        match self.kill_and_wait(connection).await {
            Ok(true) => return true,
            Err(error) if server_code(&error) == Some(NO_SUCH_SESSION) => return true,
            Ok(false) => tracing::warn!(id, "the server has not ended a lost session yet"),
            Err(error) => tracing::warn!(%error, id, "cannot end a lost session"),
        }
        false
    }

    async fn kill_and_wait(&self, connection: &mut MySqlConnection) -> sqlx::Result<bool> {
        let has_id = format!("ID = {}", self.id);
        // Without `enable-global-kill`, each TiDB has its own ids, and kills only its own sessions.
        if self.is_remote && !on_server(connection, &has_id).await?.is_empty() {
            return Ok(false);
        }
        for _ in 0..50 {
            let kill = sqlx::raw_sql(AssertSqlSafe(format!("KILL /*T! TIDB */ {}", self.id)));
            with_timeout(Some(OPEN_TIMEOUT), kill.execute(&mut *connection)).await?;
            tokio::time::sleep(Duration::from_millis(20)).await;
            if list(connection, self.is_remote, &has_id).await?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Ends the other sessions of this server that meet `condition`.
pub(crate) async fn end_sessions(
    connection: &mut MySqlConnection,
    condition: &str,
) -> sqlx::Result<()> {
    for process in on_server(connection, &format!("ID <> CONNECTION_ID() AND {condition}")).await? {
        tracing::info!(id = process.id, "ending a session whose work is given up");
        process.end(connection).await;
    }
    Ok(())
}

/// Ends the sessions whose statement has `comment` near its start, in TiDB on all servers.
pub(crate) async fn end_statements(
    connection: &mut MySqlConnection,
    comment: &str,
) -> sqlx::Result<()> {
    // In hexadecimal, so that this query does not find itself.
    let hex: String = comment.bytes().map(|byte| format!("{byte:02X}")).collect();
    let condition = format!("LOCATE('{hex}', HEX(LEFT(INFO, {COMPARED_CHARS}))) > 0");
    end_sessions(connection, &condition).await?;
    for process in in_cluster(connection, &condition).await?.into_iter().flatten() {
        process.end(connection).await;
    }
    Ok(())
}

async fn on_server(
    connection: &mut MySqlConnection,
    condition: &str,
) -> sqlx::Result<Vec<Process>> {
    list(connection, false, condition).await
}

/// `None`: the server has no list of a cluster, or does not show it.
async fn in_cluster(
    connection: &mut MySqlConnection,
    condition: &str,
) -> sqlx::Result<Option<Vec<Process>>> {
    match list(connection, true, condition).await {
        Err(error) if server_code(&error).is_some() => Ok(None),
        found => found.map(Some),
    }
}

async fn list(
    connection: &mut MySqlConnection,
    is_remote: bool,
    condition: &str,
) -> sqlx::Result<Vec<Process>> {
    let table = if is_remote { "CLUSTER_PROCESSLIST" } else { "PROCESSLIST" };
    let sql = format!(
        "SELECT CAST(ID AS UNSIGNED), COMMAND FROM information_schema.{table} WHERE {condition}"
    );
    let rows = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all(connection);
    let mut processes = Vec::new();
    for row in with_timeout(Some(OPEN_TIMEOUT), rows).await? {
        let command: String = row.try_get_unchecked(1)?;
        let is_idle = command.eq_ignore_ascii_case("sleep");
        processes.push(Process { id: row.try_get(0)?, is_idle, is_remote });
    }
    Ok(processes)
}

/// Returns the client address of session `id`, or `None` if the process list does not show that
/// session.
async fn address_of(connection: &mut MySqlConnection, id: u64) -> Option<String> {
    first_text(
        connection,
        format!("SELECT HOST FROM information_schema.PROCESSLIST WHERE ID = {id}"),
    )
    .await
}

/// Takes a lock with a name that nobody else uses, and returns the name. `None`: the server has no
/// locks.
async fn take_new_lock(connection: &mut MySqlConnection) -> Option<String> {
    let name = first_text(connection, "SELECT CONCAT('tidb-binlog ', UUID())".to_owned()).await?;
    let sql = format!("SELECT 'taken' FROM DUAL WHERE GET_LOCK({}, 0)", literal::text(&name));
    first_text(connection, sql).await.map(|_| name)
}

/// The first value of a query. `None`: there is none, or the query has failed.
async fn first_text(connection: &mut MySqlConnection, sql: String) -> Option<String> {
    let rows = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all(connection).await.ok()?;
    rows.first()?.try_get_unchecked(0).ok()
}
