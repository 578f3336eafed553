//! The destination and the settings of a sink.

use crate::RecycleBin;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use binlog_types::{ClusterId, TlsConfig};

use crate::StatementObserver;

/// A MySQL, MariaDB or TiDB server.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct MySqlDestination {
    /// Name or address.
    pub host: String,
    /// TCP port.
    pub port: u16,
    /// Account.
    pub user: String,
    /// Password of the account. Empty: none. Never logged.
    pub password: String,
    /// Path of a unix socket, in place of host and port.
    pub socket: Option<String>,
    /// TLS settings. The CA verifies the server's certificate. Without a CA, the sink uses unverified TLS if the server
    /// offers it.
    pub tls: TlsConfig,
    /// SQL modes to set besides those that the sink always sets.
    pub extra_sql_modes: Vec<String>,
    /// Names and values of session variables to set. If the server refuses one, the connection fails.
    pub session_variables: Vec<(String, String)>,
    /// Time zone for time literals in DDL text, used if the binlog does not specify one. Only used for TiDB, which gets
    /// the original text. `None`: the server's time zone.
    pub ddl_time_zone: Option<String>,
    /// Time limit for a statement, except for DDL and searches in keyless tables: these may run as long as the server
    /// says that it is working on them.
    pub read_timeout: Option<Duration>,
}

impl MySqlDestination {
    /// Whether the user asked for strict mode. The server then refuses values that it cannot store unchanged.
    pub(crate) fn is_strict(&self) -> bool {
        self.extra_sql_modes.iter().any(|mode| {
            let mode = mode.trim().to_ascii_uppercase();
            mode.starts_with("STRICT_") || mode == "TRADITIONAL"
        })
    }
}

impl fmt::Debug for MySqlDestination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for MySqlDestination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.socket {
            Some(path) => write!(f, "{}@{path}", self.user),
            // An IPv6 address.
            None if self.host.contains(':') => write!(f, "{}@[{}]:{}", self.user, self.host, self.port),
            None => write!(f, "{}@{}:{}", self.user, self.host, self.port),
        }
    }
}

/// The database to write to.
#[allow(clippy::large_enum_variant, reason = "a process has one")]
#[derive(Clone, Debug)]
pub enum Destination {
    /// A server. The sink asks it whether it is MySQL, MariaDB or TiDB.
    MySql(MySqlDestination),
    /// A SQLite file. Created if it does not exist.
    Sqlite(PathBuf),
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Destination::MySql(server) => server.fmt(f),
            Destination::Sqlite(path) => path.display().fmt(f),
        }
    }
}

/// Settings of a sink.
#[derive(Clone, Debug)]
pub struct SinkOptions {
    /// ID of the source cluster: the key of the checkpoint row.
    pub cluster_id: ClusterId,
    /// Number of connections that write rows (MySQL). Minimum: 1.
    pub workers: usize,
    /// Number of rows in a statement. If many rows are waiting, statements get longer than this. Minimum: 1.
    pub batch_rows: usize,
    /// Never let readers of the destination see only a part of a source transaction. The events of each
    /// [`Sink::submit`](crate::Sink::submit) become one transaction, and one connection writes them in order.
    pub keep_transactions_whole: bool,
    /// Schema of the checkpoint, progress and intent tables (MySQL).
    pub checkpoint_schema: String,
    /// Name of the checkpoint table (MySQL).
    pub checkpoint_table: String,
    /// Keep the checkpoint of this Kafka topic, in the table format of the original's arbiter (MySQL). Its schema
    /// version must be 0.
    pub checkpoint_topic: Option<String>,
    /// Another server for the checkpoint table (MySQL). The progress and intent tables stay in the destination.
    pub checkpoint_destination: Option<MySqlDestination>,
    /// Marks the sink's transactions, for two clusters that replicate to each other (MySQL). `None`: no marks.
    pub loopback_marks: Option<LoopbackMarks>,
    /// Skip the values of columns that the destination lacks (MySQL).
    pub skip_missing_columns: bool,
    /// Skip a DDL with a warning if the destination lacks the database, table, column or index that it changes.
    /// False: it is an error (MySQL).
    pub skip_ddl_of_missing_objects: bool,
    /// Observes the statements, for metrics (MySQL).
    pub observer: Option<Arc<dyn StatementObserver>>,
    /// Keep a checkpoint for later runs. False: write only the data, for a restore that is never resumed.
    pub keep_checkpoint: bool,
    /// Allows rows of tables with a key to arrive out of order: after later DDLs of other tables, and after later rows
    /// of keyless tables. They must still arrive before the next DDL of their own table
    /// ([`Sink::ddl_scope`](crate::Sink::ddl_scope)). With this option, a SQLite sink saves extra state, and a TiDB
    /// destination's timestamp is rarely saved with the checkpoint.
    ///
    /// A submitted transaction may also carry the net keyless changes of many records. It then has the position of the
    /// last of these changes.
    pub late_rows: bool,
    /// Which dropped and truncated tables to keep.
    pub recycle_bin: RecycleBin,
    /// The source compares texts by their bytes, whatever the collation. The sink creates tables that do the same.
    pub source_compares_bytes: bool,
    /// Tells which tables get only some of their changes (MySQL).
    pub change_filter: Option<Arc<dyn ChangeFilter>>,
}

/// Knows the tables of which the caller leaves out inserts, updates or deletes on purpose.
///
/// Such a table keeps rows that the source no longer has, and a later row may take their unique values. The sink applies
/// its changes one by one, so that the result does not depend on the batches.
pub trait ChangeFilter: fmt::Debug + Send + Sync {
    /// Whether some changes of this table are left out.
    fn leaves_out_changes(&self, database: &str, table: &str) -> bool;
}

impl Default for SinkOptions {
    fn default() -> Self {
        SinkOptions {
            cluster_id: ClusterId(0),
            workers: 1,
            batch_rows: 20,
            keep_transactions_whole: false,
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
        }
    }
}

/// Settings for two clusters that replicate to each other. Each transaction of a sink also updates a row of a mark
/// table, so that the drainer in the other direction recognises the transaction and does not send it back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoopbackMarks {
    /// The channel ID written into the mark. A drainer skips transactions marked with its own channel ID.
    pub channel: i64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ipv6_address_has_brackets() {
        let text = |host: &str| {
            let (host, user) = (host.to_owned(), "root".to_owned());
            MySqlDestination { host, port: 4000, user, ..MySqlDestination::default() }.to_string()
        };
        assert_eq!((text("::1"), text("db")), ("root@[::1]:4000".to_owned(), "root@db:4000".to_owned()));
    }
}
