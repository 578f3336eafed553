//! The clients of a drainer's MySQL port.

use binlog_types::CommitTs;
use serde::Serialize;

/// What a drainer reports about its MySQL port.
#[derive(Clone, Debug, Serialize)]
pub struct MysqlPortReport {
    /// The connected clients, followed by the most recent ones that disconnected after an error or
    /// a binlog dump.
    pub clients: Vec<ClientReport>,
    /// The number of failed logins since the drainer started.
    pub failed_logins: u64,
    /// The number of commands that returned an error since the drainer started.
    pub refusals: u64,
}

/// One connection to the MySQL port.
#[derive(Clone, Debug, Serialize)]
pub struct ClientReport {
    /// Its connection ID, as used by KILL.
    pub id: u32,
    /// The client's `host:port`.
    pub address: String,
    /// What it is doing.
    pub state: ClientState,
    /// How long it has been in this state.
    pub state_seconds: u64,
    /// The server ID with which it requested the binlog.
    pub server_id: Option<u32>,
    /// `FILE:POSITION` up to which the drainer has read the binlog for it.
    pub position: Option<String>,
    /// The age of the event at that position, or 0 if the client has caught up. `None` unless it is
    /// reading the binlog.
    pub lag_seconds: Option<u64>,
    /// The snapshot timestamp at which it is holding back TiKV's GC.
    pub hold: Option<CommitTs>,
    /// Whether it holds the global read lock, which withholds new events from all clients.
    pub has_read_lock: bool,
    /// The last error that it received.
    pub last_refusal: Option<ClientRefusal>,
}

/// What a client is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientState {
    /// The drainer is waiting for its next command.
    Idle,
    /// The drainer is executing a statement for it.
    Querying,
    /// It is reading the binlog.
    Following,
    /// Its connection has ended.
    Left,
}

impl ClientState {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            ClientState::Idle => "idle",
            ClientState::Querying => "querying",
            ClientState::Following => "following",
            ClientState::Left => "left",
        }
    }
}

/// An error that was returned to a client.
#[derive(Clone, Debug, Serialize)]
pub struct ClientRefusal {
    /// When, in milliseconds since 1970.
    pub unix_millis: u64,
    /// The MySQL error code.
    pub code: u16,
    /// The error message, with row values removed.
    pub message: String,
}
