//! Opens sessions with the settings that the sink needs.

use std::time::Duration;

use sqlx::mysql::{MySqlConnectOptions, MySqlConnection, MySqlSslMode};
use sqlx::{AssertSqlSafe, ConnectOptions, Connection as _, Row as _};

use crate::error_class::server_code;
use crate::{MySqlDestination, literal};

/// Time limit for opening a session, and for asking the server about another session or ending it.
pub(super) const OPEN_TIMEOUT: Duration = Duration::from_secs(30);

/// Settings that every server must accept. The SQL modes have these effects:
///
/// - `NO_AUTO_VALUE_ON_ZERO`: an explicit 0 in an AUTO_INCREMENT column stays 0.
/// - `ALLOW_INVALID_DATES`: dates like 2020-02-31 are stored as they are.
/// - `STRICT_ALL_TABLES`: the server refuses values that it cannot store (see
///   [`crate::changed_values`]).
///
/// This also removes the mode `IGNORE_SPACE`, which sqlx sets. That mode makes function names such
/// as `count` reserved words.
const REQUIRED_SETTINGS: [&str; 5] = [
    "SET SESSION sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES,STRICT_ALL_TABLES'",
    "SET SESSION time_zone = '+00:00'",
    "SET NAMES utf8mb4",
    "SET SESSION foreign_key_checks = 0",
    "SET SESSION autocommit = 1",
];

/// The SQL modes in [`REQUIRED_SETTINGS`].
const REQUIRED_MODES: &str = "NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES,STRICT_ALL_TABLES";

/// Settings that some servers do not have, or allow only to some accounts. The server may refuse
/// them.
const OPTIONAL_SETTINGS: [&str; 16] = [
    // Restore the usual defaults, in case the server's configuration overrides them.
    "SET SESSION sql_safe_updates = 0",
    "SET SESSION sql_select_limit = 18446744073709551615",
    "SET SESSION completion_type = 0",
    "SET SESSION transaction_read_only = 0",
    "SET SESSION default_storage_engine = 'InnoDB'",
    // No time limit for statements: the sink has its own. MariaDB uses the second name, other
    // servers the first.
    "SET SESSION max_execution_time = 0",
    "SET SESSION max_statement_time = 0",
    // Accept a table even if its longest possible row does not fit a page.
    "SET SESSION innodb_strict_mode = 0",
    // Allow the searches for rows in keyless tables.
    "SET SESSION sql_big_selects = 1",
    // Otherwise MariaDB turns a long IN list into a join with a temporary table, whose column types
    // may be wrong.
    "SET SESSION in_predicate_conversion_threshold = 0",
    "SET SESSION check_constraint_checks = 0",
    "SET SESSION explicit_defaults_for_timestamp = 1",
    "SET SESSION allow_auto_random_explicit_insert = 1",
    "SET SESSION tidb_txn_mode = 'optimistic'",
    // In pessimistic transactions, report duplicate keys at each statement instead of at COMMIT.
    "SET SESSION tidb_constraint_check_in_place_pessimistic = 1",
    "SET SESSION tidb_placement_mode = 'ignore'",
];

/// Makes MariaDB round fractions of a second as MySQL and TiDB do. Otherwise, changing a column's
/// type could produce values that differ from the source's. The mode is in an executable comment,
/// which other servers ignore.
const ROUND_TIMES_SETTING: &str = "SET SESSION sql_mode = CONCAT(@@SESSION.sql_mode, '' /*M!100401 \
    , ',TIME_ROUND_FRACTIONAL' */)";

/// Identifies a session, so that a later one can end it.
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
    async fn of(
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

    /// Whether the session is known to have ended, so that its ID may belong to another client.
    async fn has_ended(&self, connection: &mut MySqlConnection) -> bool {
        match &self.fingerprint {
            Some(Fingerprint::Address(address)) => {
                address_of(connection, self.id).await.is_some_and(|current| current != *address)
            }
            Some(Fingerprint::Lock(name)) => {
                let sql =
                    format!("SELECT 'free' FROM DUAL WHERE IS_FREE_LOCK({})", literal::text(name));
                first_text(connection, sql).await.is_some()
            }
            None => false,
        }
    }

    /// Whether the server says that the session is idle or closed. False if the server does not
    /// answer.
    pub(crate) async fn is_idle(&self, destination: &MySqlDestination) -> bool {
        let check = with_timeout(Some(OPEN_TIMEOUT), async {
            let mut connection = connect(destination).await?;
            if SessionId::of(&mut connection, destination).await?.server != self.server {
                return Ok(false);
            }
            let sql = format!(
                "SELECT COMMAND FROM information_schema.PROCESSLIST WHERE ID = {}",
                self.id
            );
            let rows = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all(&mut connection).await?;
            let command: Option<String> =
                rows.first().map(|row| row.try_get_unchecked(0)).transpose()?;
            connection.close().await?;
            Ok(command.is_none_or(|command| command.eq_ignore_ascii_case("sleep")))
        });
        check.await.unwrap_or_else(|error: sqlx::Error| {
            tracing::debug!(%error, id = self.id, "cannot check whether a session is idle");
            false
        })
    }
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

/// Returns the result of `work`, or an error after the time limit.
pub(crate) async fn with_timeout<T>(
    limit: Option<Duration>,
    work: impl Future<Output = sqlx::Result<T>>,
) -> sqlx::Result<T> {
    let Some(limit) = limit else { return work.await };
    let result = tokio::time::timeout(limit, work).await;
    result.unwrap_or_else(|_| Err(timeout_error(format!("no answer within {limit:?}"))))
}

/// Returns an I/O error, which makes the caller drop the connection. Otherwise, the next statement
/// could receive the late response to this one.
pub(crate) fn timeout_error(text: String) -> sqlx::Error {
    sqlx::Error::Io(std::io::Error::new(std::io::ErrorKind::TimedOut, text))
}

/// Opens a session. Ends the previous one, because it may still be running a statement.
pub async fn open(
    destination: &MySqlDestination,
    previous_session: Option<&SessionId>,
) -> sqlx::Result<(MySqlConnection, SessionId)> {
    with_timeout(Some(OPEN_TIMEOUT), async {
        let mut connection = connect(destination).await?;
        let session_id = SessionId::of(&mut connection, destination).await?;
        // On another server, the same ID may belong to an unrelated session.
        if let Some(previous) = previous_session
            && previous.server == session_id.server
            && !previous.has_ended(&mut connection).await
        {
            end_session(&mut connection, previous.id).await;
        }
        Ok((connection, session_id))
    })
    .await
}

/// Whether the TLS handshake failed. sqlx reports the errors of rustls as invalid data.
fn is_failed_handshake(error: &sqlx::Error) -> bool {
    matches!(error, sqlx::Error::Io(error) if error.kind() == std::io::ErrorKind::InvalidData)
}

async fn connect(destination: &MySqlDestination) -> sqlx::Result<MySqlConnection> {
    let tls = &destination.tls;
    let mut options = MySqlConnectOptions::new()
        .username(&destination.user)
        .ssl_mode(if tls.is_on() { MySqlSslMode::VerifyIdentity } else { MySqlSslMode::Preferred })
        .charset("utf8mb4")
        .pipes_as_concat(false)
        .no_engine_substitution(false)
        .timezone(None)
        .set_names(false)
        .disable_statement_logging();
    if !destination.password.is_empty() {
        options = options.password(&destination.password);
    }
    if tls.is_on() {
        options = options.ssl_ca(&tls.ssl_ca);
        if !tls.ssl_cert.is_empty() {
            options = options.ssl_client_cert(&tls.ssl_cert).ssl_client_key(&tls.ssl_key);
        }
    }
    options = match &destination.socket {
        Some(path) => options.socket(path),
        None => options.host(&destination.host).port(destination.port),
    };
    let mut connection = match Box::pin(options.connect()).await {
        // MySQL 5.7 offers TLS, but no cipher that rustls accepts. The user has not asked for TLS,
        // so connect without it.
        Err(error) if !tls.is_on() && is_failed_handshake(&error) => {
            static WARNING: std::sync::Once = std::sync::Once::new();
            WARNING.call_once(|| {
                tracing::warn!(%error, "cannot agree on TLS with {destination}; connecting without \
                    it")
            });
            Box::pin(options.ssl_mode(MySqlSslMode::Disabled).connect()).await?
        }
        connected => connected?,
    };
    for statement in REQUIRED_SETTINGS {
        sqlx::raw_sql(statement).execute(&mut connection).await?;
    }
    for statement in OPTIONAL_SETTINGS {
        match sqlx::raw_sql(statement).execute(&mut connection).await {
            Ok(_) => {}
            // Unknown variable, no privilege, global variable, unknown value, read-only variable.
            Err(error)
                if matches!(server_code(&error), Some(1193 | 1227 | 1228 | 1229 | 1231 | 1238)) => {
            }
            Err(error) => return Err(error),
        }
    }
    if !destination.extra_sql_modes.is_empty() {
        let modes = format!("{REQUIRED_MODES},{}", destination.extra_sql_modes.join(","));
        let sql = format!("SET SESSION sql_mode = {}", literal::text(&modes));
        sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut connection).await?;
    }
    sqlx::raw_sql(ROUND_TIMES_SETTING).execute(&mut connection).await?;
    for (name, value) in &destination.session_variables {
        // The program has checked the name. Do not quote numbers, because many variables accept
        // only a number.
        let value = if value.parse::<i64>().is_ok() { value.clone() } else { literal::text(value) };
        sqlx::raw_sql(AssertSqlSafe(format!("SET SESSION {name} = {value}")))
            .execute(&mut connection)
            .await?;
    }
    Ok(connection)
}

/// Ends a session, and waits until it has ended. Otherwise its last statement could take effect
/// after later ones. Errors are only logged, because the session has most often ended already.
pub(crate) async fn end_session(connection: &mut MySqlConnection, id: u64) {
    for _ in 0..50 {
        let kill = sqlx::raw_sql(AssertSqlSafe(format!("KILL {id}"))).execute(&mut *connection);
        match with_timeout(Some(OPEN_TIMEOUT), kill).await {
            Ok(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            // 1094: no such thread.
            Err(error) => {
                if server_code(&error) != Some(1094) {
                    tracing::debug!(%error, id, "cannot end the broken session");
                }
                return;
            }
        }
    }
    tracing::warn!(
        id,
        "the server is still running a statement of a lost connection, which may take effect after \
         later changes"
    );
}
