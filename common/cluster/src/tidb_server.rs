//! The entry in which a running TiDB server describes itself in etcd.

use serde::Deserialize;

/// A running TiDB server. Its entry expires when it stops.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct TidbServer {
    /// A UUID that the server generates at each start.
    pub ddl_id: String,
    /// The server's advertised host name or IP address.
    pub ip: String,
    /// The port for SQL.
    pub listening_port: u16,
    /// The port for HTTP.
    pub status_port: u16,
    /// For example `8.0.11-TiDB-v7.5.1`.
    pub version: String,
    /// Whether the server sends binlogs. TiDB updates the entry when this changes.
    pub binlog_status: BinlogStatus,
}

/// Whether a TiDB server sends binlogs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub enum BinlogStatus {
    /// The server sends binlogs.
    On,
    /// `binlog.enable` is false.
    Off,
    /// The server commits without binlogs, because a write has failed and `binlog.ignore-error` is
    /// true.
    Skipping,
    /// The entry has no known status. TiDB 8.4 and later have no binlogs.
    #[default]
    #[serde(other)]
    Unknown,
}

impl TidbServer {
    /// The address for SQL, as `host:port`.
    pub fn address(&self) -> String {
        self.address_of(self.listening_port)
    }

    /// The address for HTTP, as `host:port`.
    pub fn status_address(&self) -> String {
        self.address_of(self.status_port)
    }

    fn address_of(&self, port: u16) -> String {
        if self.ip.contains(':') {
            format!("[{}]:{port}", self.ip)
        } else {
            format!("{}:{port}", self.ip)
        }
    }
}
