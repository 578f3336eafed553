//! Identifies the database system.

/// An SQL expression for the server's version. TiDB's setting `server-version` can remove "TiDB"
/// from `VERSION()`, so the expression appends that word in a comment that only TiDB executes. See
/// <https://docs.pingcap.com/tidb/stable/comment-syntax/#tidb-specific-comment-syntax>.
pub const VERSION: &str = "CONCAT(VERSION() /*T! , ' TiDB' */)";

/// The database system of the downstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DbKind {
    /// MySQL.
    MySql,
    /// MariaDB.
    MariaDb,
    /// TiDB.
    TiDb,
    /// A SQLite file.
    Sqlite,
}

impl DbKind {
    /// Identifies the system from the result of [`VERSION`].
    pub fn of_version(version: &str) -> Self {
        if version.contains("TiDB") {
            DbKind::TiDb
        } else if version.contains("MariaDB") {
            DbKind::MariaDb
        } else {
            DbKind::MySql
        }
    }

    /// Whether the system has CREATE SEQUENCE.
    pub fn has_sequences(self) -> bool {
        matches!(self, DbKind::TiDb | DbKind::MariaDb)
    }

    /// Whether JSON is a native type, rather than being stored as TEXT.
    pub fn has_json_type(self) -> bool {
        matches!(self, DbKind::MySql | DbKind::TiDb)
    }
}
