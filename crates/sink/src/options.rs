//! The settings of a sink.

use std::fmt;
use std::sync::Arc;

use binlog_database::{MySqlDestination, StatementObserver};
use binlog_types::{ClusterId, CommitTs};

use crate::RecycleBin;

/// Settings of a sink.
#[derive(Clone, Debug)]
pub struct SinkOptions {
    /// ID of the source cluster: the key of the checkpoint row.
    pub cluster_id: ClusterId,
    /// Number of connections that write rows (MySQL). Minimum: 1.
    pub workers: usize,
    /// Number of rows in a statement. If many rows are waiting, statements get longer than this.
    /// Minimum: 1.
    pub batch_rows: usize,
    /// Let readers of a server see only states that the source had, also after a crash. One
    /// connection writes whole transactions in order, and commits them with their position.
    pub keep_transactions_whole: bool,
    /// The source's time. No earlier run has applied a change above it. Zero: unknown.
    pub opened_at: CommitTs,
    /// Up to here, a run with another checkpoint may have applied the same DDLs.
    pub repeats_through: CommitTs,
    /// Schema of the checkpoint, progress and intent tables (MySQL).
    pub checkpoint_schema: String,
    /// Name of the checkpoint table (MySQL).
    pub checkpoint_table: String,
    /// Keep the checkpoint of this Kafka topic, in the table format of the original's arbiter
    /// (MySQL). Its schema version must be 0.
    pub checkpoint_topic: Option<String>,
    /// Another server for the checkpoint table (MySQL). The progress and intent tables stay in the
    /// destination.
    pub checkpoint_destination: Option<MySqlDestination>,
    /// Marks the sink's transactions, for two clusters that replicate to each other (MySQL).
    /// `None`: no marks.
    pub loopback_marks: Option<LoopbackMarks>,
    /// Skip the values of columns that the destination lacks (MySQL).
    pub skip_missing_columns: bool,
    /// Skip a DDL with a warning if the destination lacks the database, table, column or index that
    /// it changes. False: it is an error (MySQL).
    pub skip_ddl_of_missing_objects: bool,
    /// Observes the statements, for metrics (MySQL).
    pub observer: Option<Arc<dyn StatementObserver>>,
    /// Keep a checkpoint for later runs. False: write only the data, for a restore that is never
    /// resumed.
    pub keep_checkpoint: bool,
    /// Allows rows of tables with a key to arrive out of order: after later DDLs of other tables,
    /// and after later rows of keyless tables. They must still arrive before the next DDL of their
    /// own table ([`Sink::ddl_scope`](crate::Sink::ddl_scope)). With this option, a SQLite sink
    /// saves extra state, and a TiDB destination's timestamp is rarely saved with the checkpoint.
    ///
    /// A submitted transaction may also carry the net keyless changes of many records. It then has
    /// the position of the last of these changes.
    pub late_rows: bool,
    /// Which dropped and truncated tables to keep.
    pub recycle_bin: RecycleBin,
    /// The source compares texts by their bytes, whatever the collation. The sink creates tables
    /// that do the same.
    pub source_compares_bytes: bool,
    /// Tells which tables get only some of their changes (MySQL).
    pub change_filter: Option<Arc<dyn ChangeFilter>>,
    /// The caller repairs tables in doubt by copying them again. A missing row then adds a doubt
    /// instead of causing an error.
    pub expects_repairs: bool,
    /// Set a table aside if the destination refuses one of its changes, instead of failing. The
    /// caller must copy it, and then call [`Doubts::take_back`](crate::Doubts::take_back). Has no
    /// effect without `keep_checkpoint`.
    pub sets_tables_aside: bool,
    /// Look for unique indexes that only the destination has, and report each row that a change
    /// displaces through one. In SQLite, also keep the values of such columns.
    pub guards_own_rows: bool,
}

/// Knows the tables of which the caller leaves out inserts, updates or deletes on purpose.
///
/// Such a table keeps rows that the source no longer has, and a later row may take their unique
/// values. The sink applies its changes one by one, so that the result does not depend on the
/// batches.
pub trait ChangeFilter: fmt::Debug + Send + Sync {
    /// Whether some changes of this table are left out.
    fn leaves_out_changes(&self, database: &str, table: &str) -> bool;

    /// Whether some row changes or DDLs of this table are left out. A copy would undo that, so the
    /// sink never sets such a table aside.
    fn leaves_out_events(&self, database: &str, table: &str) -> bool {
        self.leaves_out_changes(database, table)
    }
}

impl Default for SinkOptions {
    fn default() -> Self {
        SinkOptions {
            cluster_id: ClusterId(0),
            workers: 1,
            batch_rows: 20,
            keep_transactions_whole: false,
            opened_at: CommitTs::ZERO,
            repeats_through: CommitTs::ZERO,
            checkpoint_schema: "tidb_binlog".to_owned(),
            checkpoint_table: "checkpoint".to_owned(),
            checkpoint_topic: None,
            checkpoint_destination: None,
            loopback_marks: None,
            skip_missing_columns: false,
            skip_ddl_of_missing_objects: false,
            observer: None,
            keep_checkpoint: true,
            late_rows: false,
            recycle_bin: RecycleBin::Off,
            source_compares_bytes: false,
            change_filter: None,
            expects_repairs: false,
            guards_own_rows: false,
            sets_tables_aside: false,
        }
    }
}

/// Settings for two clusters that replicate to each other. Each transaction of a sink also updates
/// a row of a mark table, so that the drainer in the other direction recognises the transaction and
/// does not send it back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoopbackMarks {
    /// The channel ID written into the mark. A drainer skips transactions marked with its own
    /// channel ID.
    pub channel: i64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ipv6_address_has_brackets() {
        let text = |host: &str| {
            let host = host.to_owned();
            let user = "root".to_owned();
            MySqlDestination { host, port: 4000, user, ..MySqlDestination::default() }.to_string()
        };
        assert_eq!(
            (text("::1"), text("db")),
            ("root@[::1]:4000".to_owned(), "root@db:4000".to_owned())
        );
    }
}
