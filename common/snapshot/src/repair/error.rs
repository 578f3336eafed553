//! Errors that abort a repair without changing anything.

use crate::error::Error;

/// Why a repair was aborted without changing anything.
#[derive(Debug, thiserror::Error)]
pub enum RepairError {
    /// The downstream rejects the upstream rows. Operator intervention is required.
    #[error("{0}")]
    Refused(String),
    /// Only a copy of the whole table can help.
    #[error("{0}")]
    NeedsCopy(String),
    /// The batch is too large, and may succeed with fewer keys.
    #[error("the rows that must change together are too large for one transaction")]
    TooLarge,
    /// Rows must be saved, although the preparation found none to save.
    #[error("the rows have changed since the repair was prepared")]
    Unprepared,
    /// Rows cannot be read.
    #[error(transparent)]
    Read(#[from] Error),
    /// A statement has failed downstream.
    #[error(transparent)]
    Destination(#[from] binlog_sql_client::Error),
}

impl From<binlog_sink::Error> for RepairError {
    fn from(error: binlog_sink::Error) -> Self {
        match error {
            binlog_sink::Error::Database(error) => error.into(),
            binlog_sink::Error::Statement { statement, source, .. } => {
                binlog_sql_client::Error::Statement { statement, source }.into()
            }
            other => RepairError::Refused(other.to_string()),
        }
    }
}

impl RepairError {
    /// The error of a server, or of the connection to it.
    pub fn cause(&self) -> Option<&sqlx::Error> {
        match self {
            RepairError::Read(error) => error.cause(),
            RepairError::Destination(error) => Some(error.cause()),
            _ => None,
        }
    }

    /// The destination's message, if another row has the same unique value.
    pub(super) fn duplicate_message(&self) -> Option<&str> {
        let error = self.cause()?.as_database_error()?;
        error.is_unique_violation().then(|| error.message())
    }
}
