//! Distinguishes table-specific errors from server-wide and account errors.
//!
//! A *refusal* is a rejection caused by a table's definition or rows, which a table copy may
//! therefore fix. An unknown error does not count as one, because stopping loses no data, whereas a
//! copy is expensive. The codes are documented in
//! <https://dev.mysql.com/doc/mysql-errors/8.4/en/server-error-reference.html>, TiDB's
//! `errno/errcode.go`, and <https://www.sqlite.org/rescode.html>.

use binlog_catalog::meta::job_type;
use binlog_catalog::{Ddl, SchemaChange};
use binlog_sql_client::error_class::server_code;
use sqlx::mysql::MySqlDatabaseError;

/// Whether the destination refuses a statement for good, because of the table that it changes.
pub(crate) fn is_refusal(error: &sqlx::Error) -> bool {
    const SQLITE_ERROR: u32 = 1;
    const SQLITE_CONSTRAINT: u32 = 19;
    const SQLITE_MISMATCH: u32 = 20;
    let Some(answer) = error.as_database_error() else { return false };
    let Some(code) = server_code(error) else { return false };
    match answer.try_downcast_ref::<MySqlDatabaseError>() {
        Some(answer) => is_server_refusal(code, answer.code().unwrap_or(""), answer.message()),
        None => matches!(code & 0xff, SQLITE_ERROR | SQLITE_CONSTRAINT | SQLITE_MISMATCH),
    }
}

/// Whether a TiDB cannot do this FLASHBACK, or wants SUPER for it. A copy needs no such privilege.
pub(crate) fn refuses_recovery(ddl: &Ddl, error: &sqlx::Error) -> bool {
    let recovers = ddl.changes.iter().any(|change| matches!(change, SchemaChange::RecoverTable(_)));
    recovers && (is_refusal(error) || matches!(server_code(error), Some(1227 | 8121)))
}

/// Whether the destination cannot convert the values of a column, although the source could.
pub(crate) fn refuses_conversion(ddl: &Ddl, error: &sqlx::Error) -> bool {
    matches!(ddl.job_type, job_type::MODIFY_COLUMN | job_type::MULTI_SCHEMA_CHANGE)
        && matches!(
            server_code(error),
            Some(1264 | 1265 | 1292 | 1366 | 1406 | 1690 | 3140 | 3144 | 3156)
        )
}

/// Whether a definition exceeds a limit of the server, so that a copy would be refused, too.
pub(crate) fn exceeds_limit(error: &sqlx::Error) -> bool {
    matches!(server_code(error), Some(1069..=1071 | 1074 | 1117 | 1118 | 1170 | 1709))
}

/// Whether the error says that the destination lacks the table.
pub(crate) fn is_missing_table(error: &sqlx::Error) -> bool {
    let Some(answer) = error.as_database_error() else { return false };
    matches!(server_code(error), Some(1017 | 1146)) || answer.message().starts_with("no such table")
}

fn is_server_refusal(code: u32, sql_state: &str, message: &str) -> bool {
    /// The classes of SQLSTATE for: a wrong count, a wrong value, a violated constraint, and a
    /// table, column or index that exists or is missing.
    const STATES: [&str; 4] = ["21", "22", "23", "42S"];
    /// How TiDB says that it cannot recover a dropped table: see `getRecoverTableByTableName` in
    /// <https://github.com/pingcap/tidb/blob/ad01574a71b3/executor/ddl.go>.
    const CANNOT_RECOVER: [&str; 3] =
        ["Can't find dropped", "Can't find localTemporary/dropped", "can not get 'tikv_gc_"];
    match code {
        // The database, table, column or index is missing, or the name belongs to a view.
        1017 | 1049 | 1072 | 1176 | 1288 | 1347 | 1348 | 1356 | 1471 => true,
        // The table's files are damaged or missing.
        1034 | 1194 | 1195 | 1712 | 1812 | 1814 | 1877 => true,
        // A value does not fit.
        1138 | 1265 | 1364 | 1366 | 1411 | 1525 | 3140 | 3144 | 3751 | 3752 | 3903..=3907 => true,
        // A trigger fails.
        1172 | 1305 | 1442 | 1449 | 1644 => true,
        // The new definition is invalid, or exceeds a limit.
        1067..=1071 | 1074 | 1075 | 1089 | 1090 | 1101 | 1117 | 1118 | 1170 | 1171 | 1283 => true,
        1709 | 3152 | 3522 => true,
        // A foreign key is in the way.
        1553 | 1701 | 1822 | 1826 | 1828..=1830 | 1832 | 1833 | 3730 | 3780 => true,
        1005 | 1025 => message.contains("errno: 150"),
        // A generated column, a CHECK constraint or an expression index is in the way.
        1906 | 3105..=3108 | 3819 | 3821 | 3822 | 3837 | 3940 | 3959 => true,
        // The table has other partitions.
        1481 | 1493 | 1495 | 1503 | 1505 | 1507 | 1508 | 1512 | 1517 | 1526 | 3855 => true,
        1732 | 1735..=1737 => true,
        // TiDB: GC has deleted the dropped table, or this table does not allow the DDL.
        8055 | 8200 | 8216 | 8242 => true,
        1105 => CANNOT_RECOVER.iter().any(|text| message.starts_with(text)),
        _ => STATES.iter().any(|class| sql_state.starts_with(class)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_the_server_or_the_account_are_no_refusals() {
        for (code, state, message) in [
            (1045, "28000", "Access denied for user"),
            (1142, "42000", "INSERT command denied to user"),
            (1114, "HY000", "The table 't' is full"),
            (1005, "HY000", "Can't create table `d`.`t` (errno: 28)"),
            (1036, "HY000", "Table 't' is read only"),
            (1290, "HY000", "The MySQL server is running with the --read-only option"),
            (1153, "08S01", "Got a packet bigger than 'max_allowed_packet' bytes"),
            (1205, "HY000", "Lock wait timeout exceeded"),
            (1105, "HY000", "rpc error: code = Unavailable"),
        ] {
            assert!(!is_server_refusal(code, state, message), "{code}");
        }
        assert!(is_server_refusal(1105, "HY000", "Can't find dropped database: d"));
    }
}
