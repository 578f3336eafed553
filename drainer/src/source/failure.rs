//! Why a copy or a comparison has stopped, and how it can go on.

use binlog_database::error_class::{ErrorClass, classify, is_full};

use crate::error::Error;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// A server is down or busy. The work can continue later.
    #[error("{0}")]
    Passing(String),
    /// The destination has no room.
    #[error("{0}")]
    Full(String),
    /// The work must begin again, with a new snapshot.
    #[error("{0}")]
    Outdated(String),
    /// An operator must help.
    #[error("{0}")]
    Lasting(String),
}

impl Failure {
    fn of(may_pass: bool, error: &impl ToString) -> Self {
        if may_pass {
            Failure::Passing(error.to_string())
        } else {
            Failure::Lasting(error.to_string())
        }
    }

    pub(crate) fn ddl() -> Self {
        Failure::Outdated("a DDL has changed the table meanwhile".to_owned())
    }

    pub(crate) fn collected() -> Self {
        Failure::Outdated("TiKV's GC has passed the snapshot".to_owned())
    }
}

impl From<binlog_snapshot::Error> for Failure {
    fn from(error: binlog_snapshot::Error) -> Self {
        match error.cause() {
            _ if error.is_too_old() => Failure::collected(),
            _ if matches!(error, binlog_snapshot::Error::CopyIncomplete { .. }) => {
                Failure::Outdated(error.to_string())
            }
            Some(cause) if is_full(cause) => Failure::Full(error.to_string()),
            cause => Failure::of(
                cause.is_some_and(|cause| classify(cause) != ErrorClass::Permanent),
                &error,
            ),
        }
    }
}

impl From<binlog_database::Error> for Failure {
    fn from(error: binlog_database::Error) -> Self {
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

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Failure::Lasting(error.to_string())
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Error::Upkeep { may_pass: matches!(failure, Failure::Passing(_)), why: failure.to_string() }
    }
}
