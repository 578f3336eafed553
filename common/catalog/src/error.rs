//! The errors of this crate.

use binlog_types::{CommitTs, JobId, SchemaVersion, TableId};

use crate::codec::CodecError;

/// Why a record or a schema object cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A single value is malformed.
    #[error(transparent)]
    Codec(#[from] CodecError),
    /// A row does not match its table.
    #[error("{0}")]
    Row(String),
    /// A column's value is malformed or does not fit the column's type.
    #[error("column {column}: {source}")]
    Column {
        /// The column's name.
        column: String,
        /// What is wrong with the value.
        source: CodecError,
    },
    /// A row of a record cannot be decoded. No rows of the transaction have been returned, except
    /// for earlier chunks of a large transaction.
    #[error("record with commit_ts {commit_ts}: table {table}: {what}: {source}")]
    Record {
        /// The record's commit_ts.
        commit_ts: CommitTs,
        /// The table's ID and name.
        table: String,
        /// Which row change it is.
        what: String,
        /// What is wrong with the row.
        source: Box<Error>,
    },
    /// The record is not a valid protocol buffer.
    #[error("record with commit_ts {commit_ts}: {source}")]
    Undecodable {
        /// The record's commit_ts.
        commit_ts: CommitTs,
        /// What is wrong with the bytes.
        source: prost::DecodeError,
    },
    /// The schema history has no definition of the table.
    #[error(
        "record with commit_ts {commit_ts}: table {table} is missing in the schema history at \
         version {version}; the history starts too late, or a version is missing"
    )]
    UnknownTable {
        /// The record's commit_ts.
        commit_ts: CommitTs,
        /// The table's ID.
        table: TableId,
        /// The schema version under which the rows were written.
        version: SchemaVersion,
    },
    /// The DDL has a kind that this program does not know, and the policy is
    /// [`Stop`](crate::UnknownDdlPolicy::Stop).
    #[error(
        "record with commit_ts {commit_ts}: DDL job {job} has the unknown kind {kind}, so it may \
         change rows without a binlog: {query}. Run it in the downstream yourself and set \
         unknown-ddl = \"skip\", or set unknown-ddl = \"store\" to apply its schema change"
    )]
    UnknownDdl {
        /// The record's commit_ts.
        commit_ts: CommitTs,
        /// The DDL job's ID.
        job: JobId,
        /// TiDB's number for this kind of job.
        kind: u8,
        /// The statement.
        query: String,
    },
    /// The schema history has the DDL job, but it cannot be parsed.
    #[error(
        "record with commit_ts {commit_ts}: DDL job {job} cannot be read: {reason}; statement: \
         {query}. Set unknown-ddl = \"skip\" to continue without this DDL"
    )]
    UnreadableJob {
        /// The record's commit_ts.
        commit_ts: CommitTs,
        /// The DDL job's ID.
        job: JobId,
        /// The statement.
        query: String,
        /// Why it cannot be parsed.
        reason: String,
    },
    /// A spooled record cannot be read back from its file.
    #[error("cannot read a large transaction back from its temporary file: {0}")]
    SpoolFailed(std::io::Error),
    /// A schema object's JSON cannot be parsed.
    #[error("cannot parse the {what}: {source}")]
    Json {
        /// Which kind of object.
        what: String,
        /// What is wrong with the JSON.
        source: serde_json::Error,
    },
    /// A schema object contradicts itself or the schema history.
    #[error("{0}")]
    Schema(String),
    /// Two pumps have different definitions of the same version of an object, so they belong to
    /// different clusters.
    #[error(
        "{kind} {id} has two different definitions at schema version {version}; check that all \
         pumps belong to the same cluster"
    )]
    Conflict {
        /// "database", "table" or "DDL job".
        kind: &'static str,
        /// The object's ID.
        id: i64,
        /// The schema version.
        version: i64,
    },
}

impl Error {
    pub(crate) fn row(what: impl Into<String>) -> Self {
        Error::Row(what.into())
    }
}
