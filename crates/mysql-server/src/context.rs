//! All that the server gets from the drainer.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use binlog_cli::HostPort;
use binlog_cluster::Oracle;
use binlog_selection::Routes;
use binlog_sink::mysql_binlog::{Tail, VirtualColumns};
use binlog_types::{ByteSize, ClockHandle, CommitTs, TlsConfig};
use tokio::sync::watch;

use crate::clients::Clients;

/// The operator's settings of the port.
#[derive(Clone)]
pub struct PortSettings {
    /// The address to listen on.
    pub addr: HostPort,
    /// The one account of all clients.
    pub user: String,
    /// Its password.
    pub password: String,
    /// If this is on, clients must use TLS.
    pub tls: TlsConfig,
    /// Whether to offer TLS although `tls` is off. `None`: the operator has not said it.
    pub offers_own_certificate: Option<bool>,
    /// How long a client may keep a snapshot.
    pub max_snapshot_age: Duration,
    /// Whether a client may get the end of the files while they lack later commits.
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
    /// The size at which the next file begins.
    pub file_size: ByteSize,
    /// How long they stay. `None`: forever.
    pub retention: Option<Duration>,
    /// Their durable end.
    pub tail: watch::Sender<Tail>,
    /// The names that tables have in them.
    pub routes: Routes,
    /// Whether these tables have their virtual columns.
    pub virtual_columns: VirtualColumns,
    /// Whether the source ignores collations.
    pub compares_bytes: bool,
}

/// The replication that writes the files.
pub trait BinlogWriter: Send + Sync {
    /// Lets the files reach `wanted` without waiting for idle pumps.
    fn request_advance(&self, wanted: CommitTs);

    /// What keeps the files from growing, as a text for operators.
    fn waits_for(&self) -> String;
}

/// The parts of a running drainer that the server uses.
pub struct Context {
    /// What clients read.
    pub files: BinlogFiles,
    /// What writes it.
    pub writer: Arc<dyn BinlogWriter>,
    /// Where the server keeps its own certificate.
    pub data_dir: PathBuf,
    /// The list of clients, which the drainer's page shows.
    pub clients: Arc<Clients>,
    /// Gives the timestamps of snapshots.
    pub oracle: Oracle,
    /// This machine's time.
    pub clock: ClockHandle,
}
