//! The configuration and dependencies that the drainer passes to the server.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use binlog_cli::HostPort;
use binlog_cluster::Oracle;
use binlog_filter::Routes;
use binlog_sink::mysql_binlog::{Tail, VirtualColumns};
use binlog_types::{ByteSize, ClockHandle, CommitTs, TlsConfig};
use tokio::sync::watch;

use crate::clients::Clients;

/// The configuration of the MySQL port.
#[derive(Clone)]
pub struct PortSettings {
    /// The address to listen on.
    pub addr: HostPort,
    /// The single account that all clients use.
    pub user: String,
    /// Its password.
    pub password: String,
    /// If this is on, clients must use TLS.
    pub tls: TlsConfig,
    /// Whether to offer TLS with an auto-generated certificate when `tls` is off. `None` if the
    /// option is not set.
    pub offers_own_certificate: Option<bool>,
    /// How long a client may hold a snapshot.
    pub max_snapshot_age: Duration,
    /// Whether a query for the current position may return the last written position when the files
    /// have not caught up.
    pub allows_stale_positions: bool,
}

impl fmt::Debug for PortSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PortSettings").field("addr", &self.addr).finish_non_exhaustive()
    }
}

/// The binlog files that the server serves.
#[derive(Debug)]
pub struct BinlogFiles {
    /// Their directory.
    pub dir: PathBuf,
    /// The size at which a file is rotated.
    pub file_size: ByteSize,
    /// How long they are retained. `None` means forever.
    pub retention: Option<Duration>,
    /// The end of their durable part.
    pub tail: watch::Sender<Tail>,
    /// The routes that determine the table names in the files.
    pub routes: Routes,
    /// Whether the tables in the files include their virtual columns.
    pub virtual_columns: VirtualColumns,
    /// Whether the upstream ignores collations.
    pub compares_bytes: bool,
}

/// The replication task that writes the files.
pub trait BinlogWriter: Send + Sync {
    /// Asks for the files to advance to `wanted` without waiting for idle pumps.
    fn request_advance(&self, wanted: CommitTs);

    /// Describes, for operators, what the writer is currently waiting for.
    fn waits_for(&self) -> String;
}

/// The parts of a running drainer that the server uses.
pub struct Context {
    /// The binlog files that clients read.
    pub files: BinlogFiles,
    /// The writer of these files.
    pub writer: Arc<dyn BinlogWriter>,
    /// Where the server keeps its auto-generated certificate.
    pub data_dir: PathBuf,
    /// The list of clients, which the drainer's page shows.
    pub clients: Arc<Clients>,
    /// The source of snapshot timestamps.
    pub oracle: Oracle,
    /// The local clock.
    pub clock: ClockHandle,
}
