//! Errors that occur when reading from pumps.

use binlog_proto::store::error_detail::Kind;
use binlog_types::{ClusterId, CommitTs, Gap, JobId, NodeId, SchemaVersion, StartTs};
use tonic::{Code, Status};

/// An error that occurred when reading from pumps. The streams retry the errors for which
/// [`Error::is_retryable`] holds. All others end the stream.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The reader needs tables that no pump has captured.
    #[error("pump {pump} {why}")]
    NotCaptured {
        /// The pump.
        pump: NodeId,
        /// Which tables the pump has, and what the user can do.
        why: String,
    },
    /// The pump has purged binlogs of the requested range.
    #[error(
        "pump {pump}: binlogs in ({after}, {safe_point}] are purged. Copy the data again from a \
         backup taken at {safe_point} or later, or continue without these binlogs, and let a \
         drainer with -source repair the tables: drainer -accept-gap={pump}:{after}-{safe_point}"
    )]
    Purged {
        /// The pump that reported the error.
        pump: NodeId,
        /// The exclusive lower bound of the request.
        after: CommitTs,
        /// Records at or below it may be deleted.
        safe_point: CommitTs,
    },
    /// The pump reports a gap in the requested range: binlogs may be missing there.
    #[error(
        "pump {pump}: binlogs in ({after}, {through}] are incomplete: {}. Repair the rows that \
         they changed by hand, or let a drainer with -source repair them, and continue without \
         these binlogs: drainer -accept-gap={pump}:{after}-{through}",
        .gap.reason, after = .gap.range.after, through = .gap.range.through
    )]
    Gap {
        /// The pump that reported the error.
        pump: NodeId,
        /// The gap.
        gap: Gap,
    },
    /// The pump belongs to another cluster.
    #[error(
        "pump {pump} belongs to cluster {actual}, not to {requested} (0: not known). Check the \
         pump's address"
    )]
    WrongCluster {
        /// The pump that reported the error.
        pump: NodeId,
        /// The cluster of the request, or 0 if unknown.
        requested: ClusterId,
        /// The cluster of the pump, or 0 if unknown.
        actual: ClusterId,
    },
    /// The pump has a different store than before, or an older state of the same store.
    #[error(
        "pump {pump}: {why}. Some binlogs may be missing: check the pump's data directory. If the \
         earlier store is lost, accept this one: drainer -accept-store={pump}:{uuid}"
    )]
    WrongStore {
        /// The pump.
        pump: NodeId,
        /// What differs.
        why: String,
        /// The uuid of the store that the pump has now.
        uuid: String,
    },
    /// The identity of a pump's store, or a gap that the operator has accepted, cannot be
    /// persisted.
    #[error("cannot save the state of pump {pump}: {why}")]
    StateNotSaved {
        /// The pump.
        pump: NodeId,
        /// The cause.
        why: String,
    },
    /// The range ends above the pump's watermark, up to which its binlogs are complete.
    #[error("pump {pump} is complete only up to {watermark} so far")]
    EndsAboveWatermark {
        /// The pump that reported the error.
        pump: NodeId,
        /// The pump's watermark.
        watermark: CommitTs,
    },
    /// The pump has not read the schema history far enough yet.
    #[error("pump {pump} knows the schema only up to version {known} so far")]
    SchemaNotYet {
        /// The pump that reported the error.
        pump: NodeId,
        /// The last version that the pump has.
        known: SchemaVersion,
    },
    /// The pump does not serve this call in its present state.
    #[error("pump {pump} is {state}")]
    NotOnline {
        /// The pump that reported the error.
        pump: NodeId,
        /// The pump's state.
        state: String,
    },
    /// The address of a pump cannot be used.
    #[error("pump {pump}: bad address {host:?}: {why}")]
    BadAddress {
        /// The pump.
        pump: NodeId,
        /// The address as the registry has it.
        host: String,
        /// What is wrong with it.
        why: String,
    },
    /// A call failed for any other reason.
    #[error("{}: {} ({:?})", name_and_address(.pump, .host), .status.message(), .status.code())]
    Rpc {
        /// The pump.
        pump: NodeId,
        /// Its `host:port`.
        host: String,
        /// The gRPC status.
        status: Box<Status>,
    },
    /// The pump closed the stream before the end of the range.
    #[error("{} closed the stream too early", name_and_address(.pump, .host))]
    ClosedTooEarly {
        /// The pump.
        pump: NodeId,
        /// Its `host:port`.
        host: String,
    },
    /// The pump sent something that is unreadable or breaks the protocol.
    #[error("pump {pump}: cannot read its binlogs after {after}: {why}")]
    InvalidResponse {
        /// The pump.
        pump: NodeId,
        /// Everything at or below it was received.
        after: CommitTs,
        /// What is wrong.
        why: String,
    },
    /// A record arrived after the stream had passed its position.
    #[error(
        "pump {pump} sent the transaction at commit_ts {commit_ts} too late: the stream has \
         already passed {returned_through}. The transaction was not applied. Restart from a \
         checkpoint below {commit_ts}"
    )]
    LateRecord {
        /// The pump.
        pump: NodeId,
        /// The record's commit_ts.
        commit_ts: CommitTs,
        /// The stream has returned everything at or below it.
        returned_through: CommitTs,
    },
    /// Two pumps sent different payloads for the same transaction.
    #[error(
        "pumps {first_pump} and {second_pump} have different contents for the transaction at \
         commit_ts {commit_ts} (start_ts {start_ts}): one of their stores is corrupt"
    )]
    PayloadConflict {
        /// One pump.
        first_pump: NodeId,
        /// The other.
        second_pump: NodeId,
        /// The commit_ts of the transaction.
        commit_ts: CommitTs,
        /// Its start_ts.
        start_ts: StartTs,
    },
    /// Two pumps have different definitions for one version of a database, table or DDL job.
    #[error(
        "pumps have different definitions of {object} at schema version {version}: one of their \
         schema histories is corrupt"
    )]
    SchemaConflict {
        /// Kind and id.
        object: String,
        /// The version.
        version: SchemaVersion,
    },
    /// No pump serves the schema history, and there is no other source for it.
    #[error(
        "cannot decode rows: none of the pumps ({pumps}) has the schema history, and there is no \
         TiKV to read it from. Add at least one pump of this version"
    )]
    NoPumpHasSchema {
        /// The pumps that were asked.
        pumps: String,
    },
    /// A record cannot be interpreted.
    #[error("{source}")]
    InvalidRecord {
        /// The commit_ts of the record.
        commit_ts: CommitTs,
        /// The cause.
        source: Box<binlog_catalog::Error>,
    },
    /// The payload of a record is not a binlog.
    #[error("cannot decode the record at commit_ts {commit_ts}: {source}")]
    InvalidPayload {
        /// The commit_ts of the record.
        commit_ts: CommitTs,
        /// The cause.
        source: prost::DecodeError,
    },
    /// The schema history that the pumps sent is unreadable.
    #[error("invalid schema history: {source}")]
    InvalidSchemaHistory {
        /// The cause.
        source: Box<binlog_catalog::Error>,
    },
    /// A record needs a later schema version than the history has, and the history is no longer
    /// growing.
    #[error(
        "schema version {needed} is needed, but the schema history in the stores ends at version \
         {known}"
    )]
    SchemaHistoryEnds {
        /// The version that the record needs.
        needed: SchemaVersion,
        /// The last version of the history.
        known: SchemaVersion,
    },
    /// A DDL's job is missing from the schema history, which is no longer growing.
    #[error("the schema history in the stores is missing DDL job {job}")]
    DdlJobMissing {
        /// The job.
        job: JobId,
    },
    /// Something that a record needs is missing from the schema history, which is no longer
    /// growing.
    #[error(
        "cannot decode the record at commit_ts {commit_ts}: {source}. Read from a running pump, \
         too (-from-pump), or end the range before this record"
    )]
    RecordWithoutSchema {
        /// The commit_ts of the record.
        commit_ts: CommitTs,
        /// [`Error::SchemaHistoryEnds`] or [`Error::DdlJobMissing`].
        source: Box<Error>,
    },
    /// The schema history cannot be read from TiKV, which is the fallback if no pump serves it.
    #[error("cannot read the schema history from TiKV: {why}")]
    SchemaFromTikv {
        /// The cause.
        why: String,
    },
    /// A large transaction cannot be written to its temporary file, or cannot be read back.
    #[error(
        "cannot keep a large transaction in a temporary file: {source}. Free space there, or give \
         reparo another directory with -temp-dir"
    )]
    SpoolFailed {
        /// The cause.
        source: std::io::Error,
    },
    /// The task that reads from a pump panicked. This is a bug.
    #[error(
        "the task that reads from pump {pump} panicked, which is a bug. Start the program again"
    )]
    TaskPanicked {
        /// The pump.
        pump: NodeId,
    },
}

impl Error {
    /// Whether the pumps are missing records that another pump might have.
    pub fn is_lack_of_records(&self) -> bool {
        matches!(self, Error::NotCaptured { .. } | Error::Gap { .. } | Error::Purged { .. })
    }

    /// Whether the same call may succeed later without any change by the operator.
    pub fn is_retryable(&self) -> bool {
        match self {
            Error::EndsAboveWatermark { .. }
            | Error::SchemaNotYet { .. }
            | Error::NotOnline { .. }
            | Error::SchemaFromTikv { .. }
            | Error::ClosedTooEarly { .. } => true,
            Error::NotCaptured { .. } => false,
            Error::Rpc { status, .. } => match status.code() {
                Code::Ok
                | Code::Cancelled
                | Code::Unknown
                | Code::DeadlineExceeded
                | Code::ResourceExhausted
                | Code::Aborted
                | Code::Internal
                | Code::Unavailable => true,
                Code::InvalidArgument
                | Code::NotFound
                | Code::AlreadyExists
                | Code::PermissionDenied
                | Code::FailedPrecondition
                | Code::OutOfRange
                | Code::Unimplemented
                | Code::DataLoss
                | Code::Unauthenticated => false,
            },
            Error::Purged { .. }
            | Error::Gap { .. }
            | Error::WrongCluster { .. }
            | Error::WrongStore { .. }
            | Error::BadAddress { .. }
            | Error::InvalidResponse { .. }
            | Error::LateRecord { .. }
            | Error::PayloadConflict { .. }
            | Error::SchemaConflict { .. }
            | Error::NoPumpHasSchema { .. }
            | Error::InvalidRecord { .. }
            | Error::InvalidPayload { .. }
            | Error::InvalidSchemaHistory { .. }
            | Error::SchemaHistoryEnds { .. }
            | Error::DdlJobMissing { .. }
            | Error::RecordWithoutSchema { .. }
            | Error::StateNotSaved { .. }
            | Error::SpoolFailed { .. }
            | Error::TaskPanicked { .. } => false,
        }
    }

    /// Whether the pump does not implement the called method, as is the case for a Go pump.
    pub fn is_unimplemented(&self) -> bool {
        matches!(self, Error::Rpc { status, .. } if status.code() == Code::Unimplemented)
    }

    pub(crate) fn spool_failed(source: std::io::Error) -> Self {
        Error::SpoolFailed { source }
    }

    /// Turns the status of a failed call into a typed error. `after` is the start of the requested
    /// range, or 0.
    pub(crate) fn from_status(pump: &NodeId, host: &str, after: CommitTs, status: Status) -> Self {
        let pump = pump.clone();
        match binlog_proto::detail_of(&status) {
            Some(Kind::Purged(p)) => {
                Error::Purged { pump, after, safe_point: CommitTs::new(p.safe_point) }
            }
            Some(Kind::Gap(gap)) => Error::Gap { pump, gap: Gap::from(&gap) },
            Some(Kind::NotYet(n)) => {
                Error::EndsAboveWatermark { pump, watermark: CommitTs::new(n.watermark) }
            }
            Some(Kind::SchemaNotYet(n)) => {
                Error::SchemaNotYet { pump, known: SchemaVersion(n.known_version) }
            }
            Some(Kind::WrongCluster(w)) => Error::WrongCluster {
                pump,
                requested: ClusterId(w.requested),
                actual: ClusterId(w.own),
            },
            Some(Kind::WrongStore(w)) => Error::WrongStore {
                pump,
                why: format!("its store is {}, not {} as before", hex(&w.own), hex(&w.requested)),
                uuid: hex(&w.own),
            },
            Some(Kind::NotOnline(n)) => Error::NotOnline { pump, state: n.state },
            None if is_original_cluster_mismatch(&status) => {
                Error::WrongCluster { pump, requested: ClusterId(0), actual: ClusterId(0) }
            }
            None => Error::Rpc { pump, host: host.to_owned(), status: Box::new(status) },
        }
    }
}

/// Whether a Go pump reports a wrong cluster id. It sends the code `Unknown`, so only the
/// text tells.
fn is_original_cluster_mismatch(status: &Status) -> bool {
    status.code() == Code::Unknown && status.message().starts_with("cluster ID are mismatch")
}

/// The name and the address of a pump, for a message. Just the address if that is also the name, as
/// for a pump that the user gave by its address.
fn name_and_address(pump: &NodeId, host: &str) -> String {
    if pump.as_str() == host { format!("pump {pump}") } else { format!("pump {pump} at {host}") }
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|b| format!("{b:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use binlog_proto::store::Purged;
    use binlog_proto::typed_status;

    use super::*;

    fn typed(status: Status) -> Error {
        Error::from_status(&NodeId::new("p1").unwrap(), "h:1", CommitTs::new(7), status)
    }

    #[test]
    fn status_details_become_typed_errors() {
        let status = typed_status(Code::OutOfRange, "gone", Kind::Purged(Purged { safe_point: 9 }));
        let error = typed(status);
        assert!(matches!(&error, Error::Purged { safe_point, .. } if safe_point.raw() == 9));
        assert!(!error.is_retryable());
    }

    #[test]
    fn errors_of_original_pumps_are_recognised() {
        assert!(matches!(
            typed(Status::unknown("cluster ID are mismatch, 1 vs 2")),
            Error::WrongCluster { .. }
        ));
        assert!(typed(Status::unknown("something else")).is_retryable());
        assert!(typed(Status::unimplemented("")).is_unimplemented());
    }
}
