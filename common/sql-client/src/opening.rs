//! Opens sessions with the settings that the sink needs.

use binlog_types::SslMode;
use sqlx::mysql::{MySqlConnectOptions, MySqlConnection, MySqlSslMode};
use sqlx::{AssertSqlSafe, ConnectOptions};

use crate::error_class::server_code;
use crate::process_list::SessionId;
use crate::time_limit::{OPEN_TIMEOUT, with_timeout};
use crate::{MySqlDestination, literal, packet};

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
const OPTIONAL_SETTINGS: [&str; 18] = [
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
    FIRST_OF_TIDB,
    "SET SESSION allow_auto_random_explicit_insert = 1",
    // A late COMMIT must fail at its conflict, and not run its statements again.
    "SET SESSION tidb_disable_txn_auto_retry = 1",
    // In pessimistic transactions, report duplicate keys at each statement instead of at COMMIT.
    "SET SESSION tidb_constraint_check_in_place_pessimistic = 1",
    "SET SESSION tidb_placement_mode = 'ignore'",
    // TiFlash has only the newest schema, so it cannot read a snapshot from before a DDL:
    // <https://docs.pingcap.com/tidb/stable/stale-read#restrictions>.
    "SET SESSION tidb_isolation_read_engines = 'tikv,tidb'",
];

/// A server that refuses this setting knows none of the later ones.
const FIRST_OF_TIDB: &str = "SET SESSION tidb_txn_mode = 'optimistic'";

/// Makes MariaDB round fractions of a second as MySQL and TiDB do. Otherwise, changing a column's
/// type could produce values that differ from the source's. The mode is in an executable comment,
/// which other servers ignore.
const ROUND_TIMES_SETTING: &str = "SET SESSION sql_mode = CONCAT(@@SESSION.sql_mode, '' /*M!100401 \
    , ',TIME_ROUND_FRACTIONAL' */)";

/// Opens a session.
pub async fn open(destination: &MySqlDestination) -> sqlx::Result<(MySqlConnection, SessionId)> {
    with_timeout(Some(OPEN_TIMEOUT), async {
        let mut connection = connect(destination).await?;
        let session_id = SessionId::of(&mut connection, destination).await?;

        Ok((connection, session_id))
    })
    .await
}

/// Takes one round trip, and one more for each setting that the server refuses.
async fn apply_optional_settings(connection: &mut MySqlConnection) -> sqlx::Result<()> {
    // Unknown variable, no privilege, global variable, unknown value, read-only variable.
    const REFUSALS: [u32; 6] = [1193, 1227, 1228, 1229, 1231, 1238];
    let mut rest = &OPTIONAL_SETTINGS[..];
    while !rest.is_empty() {
        let mut accepted = Vec::new();
        match packet::execute(connection, rest.join(";").into(), &mut accepted).await {
            Err(error) if server_code(&error).is_some_and(|code| REFUSALS.contains(&code)) => {}
            result => return result,
        }
        rest = match rest.get(accepted.len()..) {
            Some([refused, later @ ..]) if *refused != FIRST_OF_TIDB => later,
            _ => &[],
        };
    }
    Ok(())
}

/// Whether the TLS handshake failed. sqlx reports the errors of rustls as invalid data.
fn is_failed_handshake(error: &sqlx::Error) -> bool {
    matches!(error, sqlx::Error::Io(error) if error.kind() == std::io::ErrorKind::InvalidData)
}

fn ssl_mode(destination: &MySqlDestination) -> MySqlSslMode {
    match destination.ssl_mode {
        Some(SslMode::Disabled) => MySqlSslMode::Disabled,
        Some(SslMode::Required) => MySqlSslMode::Required,
        Some(SslMode::VerifyCa) => MySqlSslMode::VerifyCa,
        Some(SslMode::VerifyIdentity) => MySqlSslMode::VerifyIdentity,
        None if destination.tls.is_on() => MySqlSslMode::VerifyIdentity,
        Some(SslMode::Preferred) | None => MySqlSslMode::Preferred,
    }
}

async fn log_in(destination: &MySqlDestination) -> sqlx::Result<MySqlConnection> {
    const ACCESS_DENIED: u32 = 1045;
    let Some(spare) = &destination.spare_password else {
        return log_in_with(destination, &destination.password).await;
    };
    if !spare.is_accepted() {
        match log_in_with(destination, &destination.password).await {
            Err(error) if server_code(&error) == Some(ACCESS_DENIED) => {}
            result => return result,
        }
    }
    let connection = log_in_with(destination, &spare.text).await?;
    spare.accept();
    Ok(connection)
}

async fn log_in_with(
    destination: &MySqlDestination,
    password: &str,
) -> sqlx::Result<MySqlConnection> {
    let mode = ssl_mode(destination);
    let tls = &destination.tls;
    let mut options = MySqlConnectOptions::new()
        .username(&destination.user)
        .ssl_mode(mode)
        .charset("utf8mb4")
        .pipes_as_concat(false)
        .no_engine_substitution(false)
        .timezone(None)
        .set_names(false)
        .disable_statement_logging();
    if !password.is_empty() {
        options = options.password(password);
    }
    if tls.is_on() {
        options = options.ssl_ca(&tls.ssl_ca);
    }
    if !tls.ssl_cert.is_empty() {
        options = options.ssl_client_cert(&tls.ssl_cert).ssl_client_key(&tls.ssl_key);
    }
    options = match &destination.socket {
        Some(path) => options.socket(path),
        None => options.host(&destination.host).port(destination.port),
    };
    match options.connect().await {
        // MySQL 5.7 offers TLS, but no cipher that rustls accepts. The user has not asked for TLS,
        // so connect without it.
        Err(error) if matches!(mode, MySqlSslMode::Preferred) && is_failed_handshake(&error) => {
            static WARNING: std::sync::Once = std::sync::Once::new();
            WARNING.call_once(|| {
                tracing::warn!(%error, "cannot agree on TLS with {destination}; connecting without \
                    it")
            });
            options.ssl_mode(MySqlSslMode::Disabled).connect().await
        }
        connected => connected,
    }
}

async fn connect(destination: &MySqlDestination) -> sqlx::Result<MySqlConnection> {
    let mut connection = log_in(destination).await?;
    sqlx::raw_sql(AssertSqlSafe(REQUIRED_SETTINGS.join(";"))).execute(&mut connection).await?;
    apply_optional_settings(&mut connection).await?;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_session_of_tidb_reads_from_tiflash() {
        let mut of_tidb = OPTIONAL_SETTINGS.iter().skip_while(|one| **one != FIRST_OF_TIDB);
        assert!(of_tidb.any(|one| one.ends_with("tidb_isolation_read_engines = 'tikv,tidb'")));
    }
}
