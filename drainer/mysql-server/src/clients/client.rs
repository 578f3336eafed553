//! The state of a connection that other sessions can see, and the means to interrupt it.

use std::net::SocketAddr;
use std::time::Duration;

use binlog_cli::tls::Connection;
use binlog_formats::mysql_binlog::{Position, file_name};
use binlog_mysql_query::SqlError;
use binlog_status_page::{ClientRefusal, ClientReport, ClientState};
use binlog_types::{ClockHandle, CommitTs};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) id: u32,
    pub(crate) address: SocketAddr,
    /// Cancelled by KILL.
    pub(crate) killed: CancellationToken,
    /// The error with which the running command must end.
    interruption: watch::Sender<Option<SqlError>>,
    clock: ClockHandle,
    pub(super) facts: Mutex<Facts>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Facts {
    pub(crate) activity: Activity,
    /// When the activity began, by the monotonic clock.
    pub(crate) since: Duration,
    pub(crate) database: Option<String>,
    pub(crate) registration: Option<Registration>,
    pub(crate) replica: Option<ReplicaId>,
    /// Empty without TLS, as is the cipher.
    pub(crate) tls_version: String,
    pub(crate) tls_cipher: String,
    sent: Option<Sent>,
    hold: Option<CommitTs>,
    pub(super) has_read_lock: bool,
    pub(super) last_refusal: Option<ClientRefusal>,
}

#[derive(Clone, Debug, Default)]
pub(crate) enum Activity {
    #[default]
    Idle,
    /// With the start of the statement.
    Query(String),
    Dump {
        by_gtid: bool,
    },
    Left,
}

/// What a replica says about itself in COM_REGISTER_SLAVE.
#[derive(Clone, Debug)]
pub(crate) struct Registration {
    pub(crate) server_id: u32,
    pub(crate) host: String,
    pub(crate) port: u16,
}

/// Under which name a client has asked for the binlog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReplicaId {
    pub(crate) server_id: u32,
    pub(crate) uuid: Option<String>,
}

impl ReplicaId {
    /// As in MySQL, the server id counts only if neither has a UUID, and 0 is nobody.
    pub(super) fn is_same_replica(&self, other: &Self) -> bool {
        let has_same_id = self.server_id != 0 && self.server_id == other.server_id;
        self.uuid == other.uuid && (self.uuid.is_some() || has_same_id)
    }
}

#[derive(Clone, Copy, Debug)]
struct Sent {
    position: Position,
    event_seconds: u32,
}

impl Client {
    pub(crate) fn new(id: u32, address: SocketAddr, clock: ClockHandle) -> Self {
        Client {
            id,
            address,
            killed: CancellationToken::new(),
            interruption: watch::Sender::default(),
            facts: Mutex::new(Facts { since: clock.monotonic(), ..Facts::default() }),
            clock,
        }
    }

    pub(crate) fn facts(&self) -> Facts {
        self.facts.lock().clone()
    }

    /// Begins an activity, which an earlier KILL QUERY does not concern.
    pub(crate) fn begin(&self, activity: Activity) {
        let mut facts = self.facts.lock();
        if !self.killed.is_cancelled() {
            self.interruption.send_replace(None);
        }
        facts.activity = activity;
        facts.since = self.clock.monotonic();
    }

    /// Makes the running command end with `error`.
    pub(super) fn interrupt(&self, error: SqlError) {
        self.interruption.send_replace(Some(error));
    }

    /// Ends the running command and, unless `only_query`, the connection.
    pub(crate) fn kill(&self, only_query: bool) {
        let _no_activity_begins = self.facts.lock();
        if !only_query {
            self.killed.cancel();
        }
        self.interrupt(SqlError::new(1317, "Query execution was interrupted"));
    }

    /// Runs `work`, but drops it at an interruption. Work that interrupts itself fails, too.
    pub(crate) async fn interruptible<T, E: From<SqlError>>(
        &self,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let mut changes = self.interruption.subscribe();
        let check = || self.interruption.borrow().clone().map_or(Ok(()), Err);
        tokio::pin!(work);
        loop {
            check()?;
            tokio::select! {
                result = &mut work => {
                    let value = result?;
                    check()?;
                    return Ok(value);
                }
                _ = changes.changed() => {}
            }
        }
    }

    pub(crate) fn note_tls(&self, connection: &Connection) {
        let Connection::Tls(stream) = connection else { return };
        let (_, tls) = stream.get_ref();
        let version = tls.protocol_version().and_then(|version| version.as_str());
        let cipher = tls.negotiated_cipher_suite().and_then(|cipher| cipher.suite().as_str());
        let mut facts = self.facts.lock();
        facts.tls_version = version.unwrap_or_default().replace('_', ".");
        facts.tls_cipher = cipher.unwrap_or_default().replace("TLS13_", "TLS_");
    }

    pub(crate) fn set_database(&self, database: Option<&str>) {
        self.facts.lock().database = database.map(str::to_owned);
    }

    pub(crate) fn register(&self, registration: Registration) {
        self.facts.lock().registration = Some(registration);
    }

    /// Notes the moment at which the client holds TiKV's GC.
    pub(crate) fn set_hold(&self, hold: Option<CommitTs>) {
        self.facts.lock().hold = hold;
    }

    pub(crate) fn set_read_lock(&self, has_read_lock: bool) {
        self.facts.lock().has_read_lock = has_read_lock;
    }

    /// Notes how far its dump has read, and the time of the last event there. 0: there was none.
    pub(crate) fn set_sent(&self, position: Position, event_seconds: u32) {
        self.facts.lock().sent = Some(Sent { position, event_seconds });
    }

    /// `end` is the end of the binlog.
    pub(crate) fn report(&self, end: Position) -> ClientReport {
        let facts = self.facts();
        let state = match facts.activity {
            Activity::Idle => ClientState::Idle,
            Activity::Query(_) => ClientState::Querying,
            Activity::Dump { .. } => ClientState::Following,
            Activity::Left => ClientState::Left,
        };
        let lag = |sent: Sent| {
            let age = (self.clock.unix_millis() / 1000).saturating_sub(sent.event_seconds.into());
            if sent.position >= end { Some(0) } else { (sent.event_seconds != 0).then_some(age) }
        };
        let position = facts.sent.map(|sent| sent.position);
        ClientReport {
            id: self.id,
            address: self.address.to_string(),
            state,
            state_seconds: self.clock.monotonic().saturating_sub(facts.since).as_secs(),
            server_id: facts.replica.map(|replica| replica.server_id),
            position: position.map(|at| format!("{}:{}", file_name(at.file), at.offset)),
            lag_seconds: facts.sent.filter(|_| state == ClientState::Following).and_then(lag),
            hold: facts.hold,
            has_read_lock: facts.has_read_lock,
            last_refusal: facts.last_refusal,
        }
    }
}
