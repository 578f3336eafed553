//! Classifies the errors of table copies and consistency checks by how the work can continue.

use binlog_filter::RouteError;
use binlog_sql_client::error_class::{ErrorClass, classify, is_full};

/// An error, classified by how the work can continue.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// A server is down or busy. The work can be retried later.
    #[error("{0}")]
    Transient(String),
    /// The downstream is out of disk space.
    #[error("{0}")]
    Full(String),
    /// The work must start over with a new snapshot.
    #[error("{0}")]
    Outdated(String),
    /// Operator intervention is required.
    #[error("{0}")]
    Permanent(String),
}

impl Failure {
    fn of(is_transient: bool, error: &impl ToString) -> Self {
        if is_transient {
            Failure::Transient(error.to_string())
        } else {
            Failure::Permanent(error.to_string())
        }
    }

    /// The table's definition has changed since the snapshot.
    pub fn changed_by_ddl() -> Self {
        Failure::Outdated("a DDL has changed the table meanwhile".to_owned())
    }

    /// TiKV's GC has removed the versions that the snapshot needs.
    pub fn snapshot_collected() -> Self {
        Failure::Outdated("TiKV's GC has passed the snapshot".to_owned())
    }
}

impl From<binlog_snapshot::Error> for Failure {
    fn from(error: binlog_snapshot::Error) -> Self {
        if error.is_too_old() {
            return Failure::snapshot_collected();
        }
        match error.cause() {
            Some(cause) if is_full(cause) => Failure::Full(error.to_string()),
            cause => Failure::of(
                cause.is_some_and(|cause| classify(cause) != ErrorClass::Permanent),
                &error,
            ),
        }
    }
}

impl From<binlog_snapshot::SwapError> for Failure {
    fn from(error: binlog_snapshot::SwapError) -> Self {
        match error {
            binlog_snapshot::SwapError::Redefined => Failure::Outdated(error.to_string()),
            _ => Failure::of(error.is_retryable(), &error),
        }
    }
}

impl From<binlog_sql_client::Error> for Failure {
    fn from(error: binlog_sql_client::Error) -> Self {
        // SQLite's full disk is not retryable, unlike a server's.
        if !error.is_retryable() && is_full(error.cause()) {
            return Failure::Full(error.to_string());
        }
        Failure::of(error.is_retryable(), &error)
    }
}

impl From<binlog_sink::Error> for Failure {
    fn from(error: binlog_sink::Error) -> Self {
        Failure::of(error.is_retryable() || error.may_have_lost_rows(), &error)
    }
}

impl From<binlog_cluster::Error> for Failure {
    fn from(error: binlog_cluster::Error) -> Self {
        Failure::of(error.is_retryable(), &error)
    }
}

impl From<RouteError> for Failure {
    fn from(error: RouteError) -> Self {
        Failure::Permanent(error.to_string())
    }
}
