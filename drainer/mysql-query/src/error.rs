//! An error as reported to a MySQL client.

use std::fmt::Display;

/// The result of any operation that a client's statement can cause to fail.
pub type SqlResult<T> = Result<T, SqlError>;

/// Why a statement failed. The connection remains usable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("error {code}: {message}")]
pub struct SqlError {
    /// The MySQL error code.
    pub code: u16,
    /// The text for the client.
    pub message: String,
}

impl SqlError {
    /// Creates an error with the MySQL error code `code`.
    pub fn new(code: u16, message: impl Into<String>) -> Self {
        SqlError { code, message: message.into() }
    }

    /// 1064: syntax error.
    pub fn syntax(why: impl Display) -> Self {
        Self::new(1064, format!("You have an error in your SQL syntax: {why}"))
    }

    /// 1235: the statement is valid in MySQL, but the drainer does not support it.
    pub fn unsupported(what: impl Display) -> Self {
        Self::new(1235, format!("the drainer does not support {what}"))
    }

    /// 1290: the statement would write, and the MySQL port is read-only.
    pub fn read_only() -> Self {
        Self::new(1290, "the drainer is read-only, so it cannot execute this statement")
    }

    /// 1046: a name needs the current database, and the session has none.
    pub fn no_database() -> Self {
        Self::new(1046, "No database selected")
    }

    /// 1049: the database does not exist, or is hidden.
    pub fn unknown_database(database: &str) -> Self {
        Self::new(1049, format!("Unknown database '{database}'"))
    }

    /// 1146: the table does not exist, or is hidden.
    pub fn unknown_table(database: &str, table: &str) -> Self {
        Self::new(1146, format!("Table '{database}.{table}' doesn't exist"))
    }

    /// Returns the SQLSTATE that MySQL sends with this error code.
    pub fn sql_state(&self) -> &'static str {
        match self.code {
            1040 | 1251 => "08004",
            1043 | 1047 | 1053 | 1153 | 1156 | 1158..=1161 => "08S01",
            1222 | 1241 | 1242 => "21000",
            1264 | 1690 => "22003",
            1292 | 1367 => "22007",
            3140 | 3141 => "22032",
            1052 => "23000",
            1568 => "25001",
            1792 => "25006",
            1045 => "28000",
            1046 => "3D000",
            1044 | 1049 | 1055 | 1056 | 1059 | 1064..=1066 | 1102 | 1103 | 1115 | 1139..=1143 => {
                "42000"
            }
            1149 | 1176 | 1226 | 1227 | 1231 | 1232 | 1235 | 1248 | 1250 | 1253 | 1305 => "42000",
            1425..=1427 | 1461 | 1582 | 1583 | 3061 | 3143 => "42000",
            1051 | 1109 | 1146 => "42S02",
            1060 => "42S21",
            1054 | 1247 => "42S22",
            1317 => "70100",
            1037 | 1038 => "HY001",
            _ => "HY000",
        }
    }
}
