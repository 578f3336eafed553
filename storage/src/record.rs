//! Defines what callers write into a store, and what they read from it.

use std::fmt;
use std::time::Duration;

use binlog_types::{CommitTs, Fragment, Range, SchemaVersion, StartTs};
use bytes::Bytes;

use crate::Error;

/// A prewrite binlog. The store does not interpret the key and the payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prewrite {
    /// The start_ts of the transaction, which identifies it.
    pub start_ts: StartTs,
    /// The schema version under which the rows were written.
    pub schema_version: SchemaVersion,
    /// Whether the transaction belongs to a DDL job.
    pub ddl: bool,
    /// The primary key of the transaction. The pump needs it to ask TiKV for the outcome.
    pub key: Bytes,
    /// The encoded rows, or the DDL.
    pub payload: Bytes,
}

/// A commit binlog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The start_ts of the transaction.
    pub start_ts: StartTs,
    /// The commit_ts of the transaction; above `start_ts`. Several transactions can share a
    /// commit_ts.
    pub commit_ts: CommitTs,
    /// Extra bytes of the commit binlog, which are stored alongside the payload.
    pub extra: Bytes,
}

/// A binlog to write, or the outcome of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    /// A transaction is about to commit.
    Prewrite(Prewrite),
    /// A transaction has committed.
    Commit(Commit),
    /// Like `Commit`, for a commit that the pump discovered itself. If the commit is too late, it
    /// fails with [`Error::LateCommit`] and changes nothing: the prewrite still waits for an
    /// outcome.
    CommitUnlessLate(Commit),
    /// A transaction has rolled back.
    Rollback(StartTs),
    /// The outcome of a prewrite can no longer be determined. The prewrite becomes a gap, unless
    /// its commit arrives after all. A rollback does not remove the gap.
    OutcomeLost {
        /// The start_ts of the transaction.
        start_ts: StartTs,
        /// If the transaction committed, its commit_ts is at or below this.
        through: CommitTs,
    },
    /// A fake binlog: a heartbeat that carries only this timestamp. Readers receive it as a record.
    Fake(CommitTs),
    /// A health check of the write path: stores nothing, but is acknowledged only after an fsync.
    Probe,
}

/// The result of a write. `Ok` acknowledges it.
pub type WriteResult = Result<(), Error>;

/// Receives the results of writes, all results of a batch in one call.
pub trait WriteCallback: Send + Sync {
    /// Receives the token and the result of each write, exactly once per write. It must not block,
    /// because the writer thread calls it.
    fn completed(&self, results: Vec<(u64, WriteResult)>);
}

/// A prewrite whose outcome is not known yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unresolved {
    /// The start_ts of the transaction.
    pub start_ts: StartTs,
    /// Whether it has a [primary key](crate::Store::primary_key).
    pub has_key: bool,
    /// The time since the prewrite arrived. For a recovered prewrite, the time since the store was
    /// opened.
    pub age: Duration,
    /// Whether the prewrite arrived before the store was opened.
    pub recovered: bool,
    /// Whether its client has [reported](crate::Store::report_rollback) a rollback. The store
    /// forgets this when it is closed.
    pub rolled_back: bool,
}

/// Whether a reader needs a version of a schema object. This depends on where in the stream the
/// reader starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaRelevance {
    /// The reader may need this version. The version is after the reader's start, or shortly before
    /// it.
    MayBeNeeded,
    /// The version is before the reader's start. It is needed only if it is the object's last
    /// version before that start.
    NeededIfLast,
    /// The version is before the reader's start, and drops the object. The reader does not need it.
    NotNeeded,
}

/// A version of a schema object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaEntry {
    /// The kind of object. The caller defines the numbers.
    pub kind: u8,
    /// The id of the object. Objects of different kinds can have the same id.
    pub id: i64,
    /// The first schema version in which the object has this content.
    pub schema_version: SchemaVersion,
    /// The content, which the store does not interpret.
    pub value: Bytes,
}

/// Identifies one version of a schema object. Sorts by version, then by kind and id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "see SchemaEntry")]
pub struct SchemaId {
    pub schema_version: SchemaVersion,
    pub kind: u8,
    pub id: i64,
}

impl SchemaEntry {
    /// The id of this entry.
    pub fn schema_id(&self) -> SchemaId {
        SchemaId { schema_version: self.schema_version, kind: self.kind, id: self.id }
    }
}

/// A prewrite, commit or record found by timestamp, for debugging. Large payloads are truncated
/// after about 4 MiB.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LookupResult {
    /// The timestamp is the start_ts of a prewrite that has no record yet.
    Prewrite {
        /// The prewrite, reassembled from its fragments.
        prewrite: Prewrite,
        /// The commit_ts of the transaction, if it has committed.
        commit_ts: Option<CommitTs>,
        /// Whether the payload is complete.
        payload_complete: bool,
    },
    /// The timestamp is the start_ts or the commit_ts of a commit without a prewrite.
    Commit(Commit),
    /// The fragments of a record. The timestamp is its commit_ts, or the start_ts of a recent
    /// transaction. If the record is large, the last fragments are missing.
    Record(Vec<Fragment>),
}

/// A range with corrupt data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CorruptRange {
    /// The range. Everything outside of it can be read.
    pub range: Range,
    /// What is corrupt, and where it is stored.
    pub problem: String,
}

impl fmt::Display for LookupResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LookupResult::Prewrite { prewrite: p, commit_ts, .. } => {
                write!(
                    f,
                    "prewrite start_ts={} schema_version={} ddl={} key={}B payload={}B",
                    p.start_ts,
                    p.schema_version,
                    p.ddl,
                    p.key.len(),
                    p.payload.len()
                )?;
                match commit_ts {
                    Some(ts) => write!(f, " commit_ts={ts}"),
                    None => f.write_str(" unresolved"),
                }
            }
            LookupResult::Commit(c) => write!(
                f,
                "commit without prewrite start_ts={} commit_ts={} extra={}B",
                c.start_ts,
                c.commit_ts,
                c.extra.len()
            ),
            LookupResult::Record(fragments) => {
                let payload: usize = fragments.iter().map(|fragment| fragment.payload.len()).sum();
                let Some(first) = fragments.first() else { return f.write_str("empty record") };
                write!(
                    f,
                    "record start_ts={} commit_ts={} schema_version={} ddl={} fake={} fragments={} \
                     extra={}B payload={payload}B",
                    first.start_ts,
                    first.commit_ts,
                    first.schema_version,
                    first.ddl,
                    first.fake,
                    fragments.len(),
                    first.extra.len()
                )
            }
        }
    }
}
