//! The reasons for refusing an in-place restore into the upstream cluster.

use binlog_types::CommitTs;

/// Why reparo refuses to restore tables into the upstream cluster.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InPlaceError {
    /// The restore may start before the backup, and has changes that are not idempotent.
    #[error(
        "{tables}: the range has DDL or keyless changes for these, and the backup may have some of \
         them already. Name the backup with -full-backup, so that the restore starts exactly after \
         it. For a dump, run `reparo restore -full-backup DIR -loaded`"
    )]
    NeedsFullBackup {
        /// The tables.
        tables: String,
    },
    /// The range contains a DDL that would also modify a live object.
    #[error(
        "one DDL of the range changes {objects}, and only some of them were dropped and recreated. \
         Stop before this DDL, or restore into another cluster"
    )]
    SharedDdl {
        /// What the DDL changes.
        objects: String,
    },
    /// The restore does not start where an earlier restore of a table ended.
    #[error(
        "an earlier restore has brought {table} up to commit_ts {through}, and this one does not \
         start there. For later changes, give -after-tso {through} in place of -full-backup, \
         -continue and the start. For an earlier moment, drop the table, and take it from the \
         backup again"
    )]
    RestoredTable {
        /// The table.
        table: String,
        /// Where the earlier restore ended.
        through: CommitTs,
    },
    /// An interrupted restore has modified a table, and can no longer resume.
    #[error(
        "an earlier restore has changed {table}, and has not recorded its end. Drop the table, and \
         take it from the backup again"
    )]
    PartlyRestoredTable {
        /// The table.
        table: String,
    },
    /// The restore would drop a table that was just recovered from a backup.
    #[error(
        "the range drops {table} again, by the DDL at commit_ts {commit_ts}. \
         Stop before it with -before {commit_ts}, or select the other tables with -db or -table"
    )]
    StopAfterDrop {
        /// The table.
        table: String,
        /// The DDL that drops it.
        commit_ts: CommitTs,
    },
}
