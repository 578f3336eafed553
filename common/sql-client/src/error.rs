//! The error type for database operations.

use binlog_catalog::sql::statement_for_message;

use crate::error_class::{ErrorClass, advice, classify, is_refused_value, server_code};

/// An error of a connection or a session.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The database is unreachable, or rejects the session.
    #[error("cannot open {destination}: {source}")]
    Connect {
        /// Server or file.
        destination: String,
        /// The cause.
        source: sqlx::Error,
    },
    /// A statement failed.
    #[error("{source}{}; statement: {statement}", advice(source))]
    Statement {
        /// The start of the statement.
        statement: String,
        /// The cause.
        source: sqlx::Error,
    },
}

impl Error {
    /// Returns a closure that adds the statement to an error.
    pub fn in_statement(sql: &str) -> impl Fn(sqlx::Error) -> Self {
        move |source| Error::Statement { statement: shorten_sql(sql), source }
    }

    /// The error of the client or of the server.
    pub fn cause(&self) -> &sqlx::Error {
        let (Error::Connect { source, .. } | Error::Statement { source, .. }) = self;
        source
    }

    /// Whether the error may be transient: the server was down, busy or restarting.
    pub fn is_retryable(&self) -> bool {
        classify(self.cause()) != ErrorClass::Permanent
    }

    /// Whether a statement failed because another row has the same unique value.
    pub fn is_duplicate_key(&self) -> bool {
        matches!(server_code(self.cause()), Some(1062 | 1586))
    }

    /// Whether the server rejected a value that it may accept without strict mode.
    pub fn is_refused_value(&self) -> bool {
        is_refused_value(self.cause())
    }

    /// Whether a row does not fit a column, any partition, or a CHECK constraint.
    pub fn is_refused_row(&self) -> bool {
        self.is_refused_value() || matches!(server_code(self.cause()), Some(1526 | 3819 | 4025))
    }
}

/// Returns the start of a statement, for messages. Redacts row values if redaction is enabled.
pub fn shorten_sql(sql: &str) -> String {
    const MAX_CHARS: usize = 300;
    let sql = &statement_for_message(sql);
    match sql.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{}…", sql.get(..end).unwrap_or_default()),
        None => sql.to_string(),
    }
}
