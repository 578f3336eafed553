//! Why an attempt to repair a batch has failed.

use binlog_snapshot::RepairError;
use binlog_sql_client::error_class::server_code;
use binlog_upstream::Failure;

/// Error codes: the account lacks a privilege for a database, a table, a column or a statement.
const ACCESS_DENIED: [u32; 4] = [1044, 1142, 1143, 8121];

#[derive(Debug, thiserror::Error)]
pub(super) enum BatchFailure {
    #[error("{}", RepairError::TooLarge)]
    TooLarge,
    #[error("the repair does not fit a short pause: a server is slow, or somebody holds a lock")]
    TooSlow,
    #[error("{0}")]
    NeedsCopy(String),
    #[error("{0}")]
    Denied(String),
    /// The destination may take the batch without some of its keys.
    #[error("{0}")]
    RowRefused(String),
    #[error(transparent)]
    Failed(#[from] Failure),
}

impl BatchFailure {
    /// Classifies an error of the transaction. Preparing has read the same rows, so a lasting error
    /// most likely comes from a value, a constraint or a trigger.
    pub(super) fn from_write_error(error: RepairError) -> Self {
        match error.into() {
            BatchFailure::Failed(Failure::Permanent(why)) => BatchFailure::RowRefused(why),
            other => other,
        }
    }
}

impl From<RepairError> for BatchFailure {
    fn from(error: RepairError) -> Self {
        let why = error.to_string();
        if error.cause().and_then(server_code).is_some_and(|code| ACCESS_DENIED.contains(&code)) {
            return BatchFailure::Denied(why);
        }
        match error {
            RepairError::TooLarge => BatchFailure::TooLarge,
            RepairError::NeedsCopy(_) => BatchFailure::NeedsCopy(why),
            RepairError::Refused(_) => Failure::Permanent(why).into(),
            RepairError::Unprepared => Failure::Transient(why).into(),
            RepairError::Read(error) => Failure::from(error).into(),
            RepairError::Destination(error) => Failure::from(error).into(),
        }
    }
}
