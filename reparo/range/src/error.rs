//! Errors from reading a range.
//!
//! The messages name the flags of `reparo`. Where the flags of `tools` differ, they name both.

use std::path::PathBuf;

use binlog_types::{CommitTs, NodeId, SourceGap, local_time};

/// An error from reading a range. All events that were returned before it are valid.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The settings are contradictory or cannot be parsed.
    #[error("{0}")]
    InvalidSettings(String),
    /// The reader needs tables that none of the pumps has captured.
    #[error("{0}")]
    NotCaptured(String),
    /// No binlog mentions a database or table that the user named.
    #[error("{flag}={requested}: the binlogs have no such name. {suggestion}")]
    UnknownName {
        /// The flag that contains the name.
        flag: &'static str,
        /// The name.
        requested: String,
        /// A sentence with similar names.
        suggestion: String,
    },
    /// The TSO of a full backup cannot be read.
    #[error(transparent)]
    InvalidBackup(#[from] binlog_formats::backup::Error),
    /// PD or the registry cannot be read.
    #[error("cannot reach the cluster")]
    ClusterUnavailable(#[from] binlog_cluster::Error),
    /// An entry of the registry is unreadable.
    #[error(
        "cannot read the registry's entry {key}: {why}. It may be a pump that the range needs. \
         Correct the entry, or name all pumps (-from-pump=HOST:PORT,…) without the registry"
    )]
    InvalidRegistryEntry {
        /// The key in etcd, or the file.
        key: String,
        /// What is wrong.
        why: String,
    },
    /// There is no pump to read from.
    #[error(
        "no pump to read from: the registry has none, or only offline ones. Name the pumps \
         (-from-pump=HOST:PORT,…), or read their data directories (reparo -from DIR, binlog-tools \
         -store DIR). Without any pump, `reparo -from tikv://PD` reads what TiKV still has"
    )]
    NoPump,
    /// The registry lists a pump that the caller did not name.
    #[error(
        "the registry also has pump {pump} at {host}, which was not named: its binlogs would be \
         missing from the range. Add it to -from-pump, or write -from-pump without addresses to \
         read from all pumps"
    )]
    PumpNotNamed {
        /// The pump.
        pump: NodeId,
        /// Its `host:port`.
        host: String,
    },
    /// A pump does not respond.
    #[error(
        "cannot read from pump {host}: {message}. A complete range needs all pumps: start this \
         one, or add its data directory (-from DIR). -allow-gaps continues without it"
    )]
    PumpUnreachable {
        /// Its `host:port`.
        host: String,
        /// What went wrong.
        message: String,
    },
    /// Two of the named pumps belong to different clusters.
    #[error(
        "pump {host} belongs to cluster {cluster}, the others to {expected}: name only pumps of \
         one cluster"
    )]
    MixedClusters {
        /// The `host:port` of one of them.
        host: String,
        /// Its cluster.
        cluster: u64,
        /// The cluster of the others.
        expected: u64,
    },
    /// The range starts before the oldest binlog that a pump or a store retains.
    #[error(
        "{holder} no longer holds all binlogs above {after}: those up to {safe_point} are purged. \
         Start from a newer backup (-after-tso={safe_point} or higher), or add -allow-gaps to \
         continue without them"
    )]
    Purged {
        /// The source, such as `pump p1`.
        holder: String,
        /// The start of the range, exclusive.
        after: CommitTs,
        /// Binlogs at or below it are deleted.
        safe_point: CommitTs,
    },
    /// The range starts before any pump received its first binlog.
    #[error(
        "the range starts after {after}, but the pumps have binlogs only since {begins_after} \
         ({time}); earlier ones may be missing. Start there (-after-tso={begins_after}), omit the \
         start to read everything there is, or add -allow-gaps"
    )]
    StartsBeforePumps {
        /// The start of the range, exclusive.
        after: CommitTs,
        /// The first pump has binlogs above this TSO.
        begins_after: CommitTs,
        /// The time of this TSO.
        time: String,
    },
    /// A source knows that binlogs inside the range are missing.
    #[error(
        "binlogs inside the range are missing: {0}. Add -allow-gaps to continue without them, or \
         end the range before the gap or start after it"
    )]
    Gap(SourceGap),
    /// The range ends above the watermark of a pump or a store, up to which its binlogs are
    /// complete.
    #[error(
        "the range ends at {}, but {holder} is complete only through {}. End the range there \
         (-stop {watermark}), or try again later if the pump is running",
        local_time(through.ts()), local_time(watermark.ts())
    )]
    EndsAboveWatermark {
        /// The source, such as `pump p1`.
        holder: String,
        /// The source is complete through this commit_ts.
        watermark: CommitTs,
        /// The end of the range.
        through: CommitTs,
    },
    /// TiKV's change feed cannot be read.
    #[error("cannot read the changes from TiKV: {0}")]
    CaptureFailed(Box<binlog_capture::Error>),
    /// TiKV's GC has deleted versions of the range.
    #[error(
        "the range starts at {}, but TiKV only has the changes after {}. Start there (-after-tso \
         {oldest}), or read from pumps",
        local_time(after.ts()), local_time(oldest.ts())
    )]
    StartsBeforeTikv {
        /// The start of the range, exclusive.
        after: CommitTs,
        /// TiKV has the changes above this TSO.
        oldest: CommitTs,
    },
    /// A store directory cannot be opened or read.
    #[error("cannot read the store {path}")]
    StoreFailed {
        /// The directory.
        path: PathBuf,
        /// What went wrong.
        #[source]
        source: Box<binlog_storage::Error>,
    },
    /// A directory contains no store, or one that cannot be read together with the others.
    #[error("store {path}: {why}")]
    UnusableStore {
        /// The directory.
        path: PathBuf,
        /// What is wrong.
        why: String,
    },
    /// The archive of a pump cannot be read.
    #[error(transparent)]
    Archive(#[from] binlog_archive::Error),
    /// The store of one of the cluster's pumps was not given.
    #[error(
        "pump {pump} may have binlogs of the range, but is not read ({holder} last saw it at \
         {last_seen}). Add its data directory or its archive (reparo -from DIR, binlog-tools \
         -store DIR), or add -allow-gaps to continue without its binlogs"
    )]
    StoreNotGiven {
        /// The store or registry that knows the pump.
        holder: String,
        /// The pump.
        pump: NodeId,
        /// When the pump was last seen.
        last_seen: String,
    },
    /// Binlog files cannot be read further.
    #[error("cannot read the binlog files")]
    ArchiveFailed(#[from] binlog_formats::files::Error),
    /// A relay log cannot be read further.
    #[error("cannot read the relay log")]
    RelayLogFailed(#[from] binlog_formats::relay::Error),
    /// The range begins before a relay log, or ends after it.
    #[error(
        "{holder} does not cover the range: it reaches only from {covered}. A drainer deletes the \
         files that it has applied, and writes nothing while it is down. Read from the pumps: \
         reparo restore -from pd://PD:2379 -after-tso {} -stop {} -into URL",
        requested.after,
        requested.through
    )]
    RelayLogTooShort {
        /// The relay log.
        holder: String,
        /// The times between which it is complete.
        covered: String,
        /// The range.
        requested: binlog_types::Range,
    },
    /// The DDL statements in binlog files are not sufficient to derive a table's definition.
    #[error(
        "the binlog files do not tell SQLite enough at commit_ts {commit_ts}: {why}. Restore into \
         a new file, and stop before it with -before or leave the table out. Or restore into \
         MySQL, MariaDB or TiDB"
    )]
    NoDefinition {
        /// The commit_ts of the DDL or of the rows.
        commit_ts: CommitTs,
        /// What is not known.
        why: String,
    },
    /// Binlog files have records of two clusters in the range.
    #[error(
        "the binlog files change from cluster {earlier} to cluster {cluster} at commit_ts \
         {commit_ts}. Read the part before it and the part from there on separately"
    )]
    ClusterChanges {
        /// The first record of the second cluster.
        commit_ts: CommitTs,
        /// The first cluster.
        earlier: binlog_types::ClusterId,
        /// The second cluster.
        cluster: binlog_types::ClusterId,
    },
    /// A record in a store cannot be decoded.
    #[error("the record at commit_ts {commit_ts} cannot be read: {why}")]
    InvalidRecord {
        /// Its commit_ts.
        commit_ts: CommitTs,
        /// What is wrong.
        why: String,
    },
    /// The reader thread panicked.
    #[error(
        "a panic ended reading after {position}. This is a bug: please report it with the panic's \
         message"
    )]
    ReaderPanicked {
        /// Everything at or below it was returned.
        position: CommitTs,
    },
    /// The reader timed out waiting for new binlogs.
    #[error(
        "no new binlogs after {position} for {seconds} s: {waits_for}. Check that the pumps run \
         and can be reached"
    )]
    Stalled {
        /// Everything at or below it was returned.
        position: CommitTs,
        /// How long the reader waited.
        seconds: u64,
        /// What the reader waits for.
        waits_for: String,
    },
    /// Reading failed.
    #[error("cannot read the binlogs after {position}")]
    ReadFailed {
        /// Everything at or below it was returned.
        position: CommitTs,
        /// What went wrong.
        #[source]
        source: binlog_pump_client::Error,
    },
}
