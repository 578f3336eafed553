//! Sink configuration.

use std::fmt;
use std::sync::Arc;

use binlog_sql_client::{MySqlDestination, StatementObserver};
use binlog_types::{ClusterId, CommitTs};

use crate::RecycleBin;

/// Settings of a sink.
#[derive(Clone, Debug)]
pub struct SinkOptions {
    /// ID of the upstream cluster: the key of the checkpoint row.
    pub cluster_id: ClusterId,
    /// Number of connections that write rows (MySQL). Minimum: 1.
    pub workers: usize,
    /// Number of rows per statement. Statements grow beyond this when there is a large backlog.
    /// Minimum: 1.
    pub batch_rows: usize,
    /// Preserve transaction atomicity, so that readers of a downstream server see only states that
    /// existed upstream, even after a crash. A single connection applies whole transactions in
    /// order, and commits them together with their position.
    pub keep_transactions_whole: bool,
    /// The upstream timestamp at startup. No earlier run has applied a change above it. Zero:
    /// unknown.
    pub opened_at: CommitTs,
    /// DDLs up to this commit_ts may already have been applied by a run with a different
    /// checkpoint.
    pub repeats_through: CommitTs,
    /// Schema of the checkpoint, progress and intent tables (MySQL).
    pub checkpoint_schema: String,
    /// Name of the checkpoint table (MySQL).
    pub checkpoint_table: String,
    /// Keep the checkpoint for this Kafka topic, in the Go arbiter's table format (MySQL). Its
    /// schema version must be 0.
    pub checkpoint_topic: Option<String>,
    /// Another server for the checkpoint table (MySQL). The progress and intent tables stay
    /// downstream.
    pub checkpoint_destination: Option<MySqlDestination>,
    /// Marks the sink's transactions, for bidirectional replication (MySQL). `None`: no marks.
    pub loopback_marks: Option<LoopbackMarks>,
    /// Skip the values of columns that do not exist downstream (MySQL).
    pub skip_missing_columns: bool,
    /// Skip a DDL with a warning if the downstream lacks the database, table, column or index that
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
    /// saves extra state, and a TiDB downstream's timestamp is rarely saved with the checkpoint.
    ///
    /// A submitted transaction may also carry the net keyless changes of many records. It then has
    /// the position of the last of these changes.
    pub late_rows: bool,
    /// Which dropped and truncated tables to keep.
    pub recycle_bin: RecycleBin,
    /// The upstream compares strings bytewise, regardless of their collation. The sink creates
    /// tables that do the same.
    pub source_compares_bytes: bool,
    /// Reports which tables receive only some of their changes (MySQL).
    pub change_filter: Option<Arc<dyn ChangeFilter>>,
    /// The caller repairs suspect tables by copying them again. A missing row then flags its table
    /// as suspect instead of causing an error.
    pub expects_repairs: bool,
    /// Quarantine a table instead of failing when the downstream rejects one of its changes. The
    /// caller must copy the table, and then call [`Doubts::take_back`](crate::Doubts::take_back).
    /// Has no effect without `keep_checkpoint`.
    pub quarantines_tables: bool,
    /// Detect downstream-only unique indexes, and report each row that a change displaces through
    /// one of them. In SQLite, also preserve the values of downstream-only columns.
    pub guards_own_rows: bool,
}

/// Identifies the tables for which the caller deliberately filters out inserts, updates or deletes.
///
/// Such a table retains rows that no longer exist upstream, and a later row may reuse their unique
/// values. The sink applies its changes one at a time, so that the result does not depend on batch
/// boundaries.
pub trait ChangeFilter: fmt::Debug + Send + Sync {
    /// Whether some row changes of this table are filtered out.
    fn leaves_out_changes(&self, database: &str, table: &str) -> bool;

    /// Whether some row changes or DDLs of this table are filtered out. A table copy would defeat
    /// the filter, so the sink never quarantines such a table.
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
            quarantines_tables: false,
        }
    }
}

/// Configuration for bidirectional replication. Each transaction of a sink also updates a row in a
/// mark table, so that the drainer for the opposite direction recognizes the transaction and does
/// not replicate it back.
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
