//! Classifies database errors, to decide how the sink continues.

/// How to continue after a failed statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorClass {
    /// The statement had no effect (deadlock, lock wait, write conflict, full disk). Retry it on
    /// the same connection.
    Retry,
    /// The server does not accept writes now: it has become a replica, or is joining its cluster.
    /// The statement had no effect. Retry it on a new connection, which may reach another server.
    Reconnect,
    /// The connection is lost. The statement may have taken effect.
    ConnectionLost,
    /// A retry would fail, too.
    Permanent,
}

/// Returns the database's error code. `None`: not a database error.
pub fn server_code(error: &sqlx::Error) -> Option<u32> {
    let sqlx::Error::Database(error) = error else { return None };
    if let Some(error) = error.try_downcast_ref::<sqlx::mysql::MySqlDatabaseError>() {
        return Some(error.number().into());
    }
    error.code()?.parse().ok()
}

/// Decides how to continue after an error.
pub fn classify(error: &sqlx::Error) -> ErrorClass {
    match error {
        sqlx::Error::Io(_)
        | sqlx::Error::Tls(_)
        | sqlx::Error::Protocol(_)
        | sqlx::Error::PoolTimedOut
        | sqlx::Error::PoolClosed
        | sqlx::Error::WorkerCrashed => ErrorClass::ConnectionLost,
        sqlx::Error::Database(database_error) => {
            let mysql =
                database_error.try_downcast_ref::<sqlx::mysql::MySqlDatabaseError>().is_some();
            match (mysql, server_code(error)) {
                (false, Some(code)) if matches!(code & 0xff, SQLITE_BUSY | SQLITE_LOCKED) => {
                    ErrorClass::Retry
                }
                (true, Some(code)) => classify_mysql_code(code, database_error.message()),
                _ => ErrorClass::Permanent,
            }
        }
        _ => ErrorClass::Permanent,
    }
}

/// A suggested remedy, if the server's own message is misleading. It starts with a space.
pub fn advice(error: &sqlx::Error) -> &'static str {
    // Only the limit of a page is written as "(> 8126)". It applies only in InnoDB's strict mode.
    if server_code(error) == Some(1118) && error.to_string().contains("(> ") {
        return " Grant the account SESSION_VARIABLES_ADMIN, so that it can turn \
                innodb_strict_mode off, or turn that off in the server";
    }
    ""
}

/// Error code: Group Replication has rolled a transaction back. Either it is too large, or the
/// server has left its group:
/// <https://dev.mysql.com/doc/refman/8.0/en/group-replication-limitations.html>.
pub const REFUSED_BY_GROUP: u32 = 3100;

/// The name of the server limit that a transaction has exceeded. The codes are in
/// <https://dev.mysql.com/doc/mysql-errors/8.4/en/server-error-reference.html> and
/// <https://docs.pingcap.com/tidb/stable/error-codes/>.
pub fn exceeded_transaction_limit(error: &sqlx::Error) -> Option<&'static str> {
    let message = error.as_database_error()?.message();
    match server_code(error)? {
        1197 => Some("max_binlog_cache_size"),
        1206 => Some("innodb_buffer_pool_size"),
        REFUSED_BY_GROUP | 3231 => Some("group_replication_transaction_size_limit"),
        8004 => Some("performance.txn-total-size-limit"),
        8175 => Some("tidb_mem_quota_query"),
        8176 => Some("tidb_server_memory_limit"),
        1105 if message.contains("Out Of Memory Quota") => Some("tidb_mem_quota_query"),
        // Before these two had codes: <https://github.com/pingcap/tidb/issues/42044>.
        1105 if message.contains("tidb_mem_quota_query") => Some("tidb_mem_quota_query"),
        1105 if message.contains("tidb_server_memory_limit") => Some("tidb_server_memory_limit"),
        1105 if message.contains("exceeds the transaction limitation") => {
            Some("performance.stmt-count-limit")
        }
        1105 if message.contains("writeset size exceeded") => Some("wsrep_max_ws_size"),
        _ if message.contains("wsrep_max_ws_rows") => Some("wsrep_max_ws_rows"),
        _ => None,
    }
}

// SQLite's primary result codes. Extended codes add detail in the upper bytes.
const SQLITE_BUSY: u32 = 5;
const SQLITE_LOCKED: u32 = 6;

fn classify_mysql_code(code: u32, message: &str) -> ErrorClass {
    match code {
        // Too many connections, in total or of one account.
        1040 | 1203 | 1226 => ErrorClass::Retry,
        // Lock wait timeout, lock table full, deadlock, tables locked, too many concurrent
        // transactions.
        1205 | 1206 | 1213 | 1223 | 1637 => ErrorClass::Retry,
        // NOWAIT has found a locked row.
        3572 => ErrorClass::Retry,
        // MariaDB with snapshot isolation: another transaction has changed the row.
        1020 => ErrorClass::Retry,
        // The disk or a tablespace is full. Many other errors carry the system's reason in their
        // text.
        1021 | 1114 => ErrorClass::Retry,
        3..=29 | 1004..=1006 | 1026 | 1030 if is_about_full_disk(message) => ErrorClass::Retry,
        // The table definition changed during the statement. A cluster rolled the transaction back.
        1412 | 1615 | REFUSED_BY_GROUP | 3101 => ErrorClass::Retry,
        // TiDB's code for all errors without their own code. Most often PD or TiKV is unavailable.
        1105 => ErrorClass::Retry,
        // TiDB: timeout, schema changed, quota exceeded, region error, write conflict.
        8002 | 8022 | 8027 | 8028 | 8252 | 9001..=9008 | 9010 | 9011 => ErrorClass::Retry,
        // A read-only server or transaction. 3032: `offline_mode`.
        1792 | 1836 | 3032 => ErrorClass::Reconnect,
        // Error 1290 names the option that forbids the statement. Only `read_only` and its variants
        // go away after a failover.
        1290 if message.contains("read-only") || message.contains("read_only") => {
            ErrorClass::Reconnect
        }
        // Galera: "WSREP has not yet prepared node for application use".
        1047 if message.contains("WSREP") => ErrorClass::Reconnect,
        // Server shutdown, connection killed or idle for too long, query interrupted, incomplete
        // packets. 8501: TiDB does not know the outcome. 1153 (packet too large) is excluded,
        // because a retry would fail again.
        8501
        | 1053
        | 1077
        | 1152
        | 1154..=1161
        | 1184
        | 1317
        | 1927
        | 2002
        | 2003
        | 2006
        | 2013
        | 2055
        | 4031 => ErrorClass::ConnectionLost,
        _ => ErrorClass::Permanent,
    }
}

/// Whether the error says that the server's disk or a tablespace is full.
pub fn is_full(error: &sqlx::Error) -> bool {
    // SQLite's code 13 means something else in MySQL, so its text decides.
    matches!(server_code(error), Some(1021 | 1114)) || is_about_full_disk(&error.to_string())
}

fn is_about_full_disk(message: &str) -> bool {
    [
        "No space left on device",
        "Disk quota exceeded",
        "No more room in",
        "database or disk is full",
    ]
    .iter()
    .any(|text| message.contains(text))
}

/// Error codes: the statement creates something that exists, or drops something that does not.
pub const ALREADY_DONE: [u32; 9] = [1007, 1008, 1050, 1051, 1060, 1061, 1068, 1091, 1831];
/// Error codes: the statement changes something that does not exist. If the statement may have run
/// before, the sink treats it as already done.
pub const MISSING_OBJECT: [u32; 4] = [1049, 1054, 1146, 1176];
/// Error code: the statement adds a primary key to a table that has one.
pub const MULTIPLE_PRIMARY_KEYS: u32 = 1068;

/// `Field … doesn't have a default value`: the statement has no value for a column that only the
/// destination has.
pub(crate) const NO_DEFAULT_VALUE: u32 = 1364;

/// Errors that a server raises only in strict mode. In non-strict mode, it coerces the value
/// instead. The cases are: NULL in a multi-row INSERT, out of range, truncated, incorrect, no
/// default, division by zero, too long, overflow.
pub(crate) const REFUSED_VALUE: [u32; 12] =
    [1048, 1264, 1265, 1292, NO_DEFAULT_VALUE, 1365, 1366, 1406, 1411, 1441, 1525, 1916];

/// Whether the server refused a value that it would have changed without strict mode.
pub(crate) fn is_refused_value(error: &sqlx::Error) -> bool {
    server_code(error).is_some_and(|code| REFUSED_VALUE.contains(&code))
}

/// Whether the error says that the server does not support `GET_LOCK`. The codes mean: unknown
/// function, unsupported function, and the generic error of proxies.
pub(crate) fn has_no_named_locks(error: &sqlx::Error) -> bool {
    matches!(server_code(error), Some(1305 | 1235 | 1105))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_sqlite_file_is_full() {
        use sqlx::Connection as _;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let mut file = sqlx::SqliteConnection::connect("sqlite::memory:").await.unwrap();
            let fill = "PRAGMA max_page_count = 4; CREATE TABLE t AS SELECT zeroblob(1000000)";
            let error = sqlx::raw_sql(fill).execute(&mut file).await.unwrap_err();
            assert!(is_full(&error), "{error}");
            let error = sqlx::raw_sql("DROP TABLE missing").execute(&mut file).await.unwrap_err();
            assert!(!is_full(&error), "{error}");
        });
    }

    #[test]
    fn errors_are_classified() {
        for (code, message, class) in [
            (1213, "Deadlock found", ErrorClass::Retry),
            (1020, "Record has changed since last read", ErrorClass::Retry),
            (1105, "rpc error: code = Unavailable", ErrorClass::Retry),
            (
                1290,
                "The MySQL server is running with the --read-only option",
                ErrorClass::Reconnect,
            ),
            (1290, "running with the --secure-file-priv option", ErrorClass::Permanent),
            (1836, "Running in read-only mode", ErrorClass::Reconnect),
            (3032, "The server is currently in offline mode", ErrorClass::Reconnect),
            (1047, "WSREP has not yet prepared node for application use", ErrorClass::Reconnect),
            (1047, "Unknown command", ErrorClass::Permanent),
            (1317, "Query execution was interrupted", ErrorClass::ConnectionLost),
            (1153, "Got a packet bigger than 'max_allowed_packet' bytes", ErrorClass::Permanent),
            (1114, "The table 't' is full", ErrorClass::Retry),
            (
                3,
                "Error writing file './d/v.frm~' (Errcode: 28 \"No space left on device\")",
                ErrorClass::Retry,
            ),
            (
                3,
                "Error writing file './d/v.frm~' (Errcode: 13 \"Permission denied\")",
                ErrorClass::Permanent,
            ),
            (1062, "Duplicate entry", ErrorClass::Permanent),
        ] {
            assert_eq!(classify_mysql_code(code, message), class, "{code} {message}");
        }
    }
}
