//! The clients of a drainer's MySQL port.

use binlog_types::CommitTs;
use serde::Serialize;

/// What a drainer reports about its MySQL port.
#[derive(Clone, Debug, Serialize)]
pub struct MysqlPortReport {
    /// The connected clients, and then the latest that have left after a refusal or a dump.
    pub clients: Vec<ClientReport>,
    /// The logins that have failed since the drainer started.
    pub failed_logins: u64,
    /// The commands that have got an error since the drainer started.
    pub refusals: u64,
}

/// One connection to the port.
#[derive(Clone, Debug, Serialize)]
pub struct ClientReport {
    /// Its number, as KILL takes it.
    pub id: u32,
    /// The client's `host:port`.
    pub address: String,
    /// What it is doing.
    pub state: ClientState,
    /// How long it has been in this state.
    pub state_seconds: u64,
    /// The id under which it has asked for the binlog.
    pub server_id: Option<u32>,
    /// `FILE:POSITION` up to which the drainer has read the binlog for it.
    pub position: Option<String>,
    /// The age of the event at that position; 0 at the end. `None` unless it is following.
    pub lag_seconds: Option<u64>,
    /// The moment at which it holds TiKV's GC.
    pub hold: Option<CommitTs>,
    /// Whether it has the global read lock, which keeps new events from all clients.
    pub has_read_lock: bool,
    /// The last error that it has got.
    pub last_refusal: Option<ClientRefusal>,
}

/// What a client is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientState {
    /// The drainer waits for its next command.
    Idle,
    /// The drainer answers a statement.
    Querying,
    /// It reads the binlog.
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

/// An error that a client has got.
#[derive(Clone, Debug, Serialize)]
pub struct ClientRefusal {
    /// When, in milliseconds since 1970.
    pub unix_millis: u64,
    /// MySQL's number of the error.
    pub code: u16,
    /// Its text, without values.
    pub message: String,
}
