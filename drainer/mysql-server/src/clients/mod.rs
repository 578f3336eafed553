//! The central list of the MySQL port's clients. The drainer's page, `/status`, the metrics, SHOW
//! PROCESSLIST, SHOW REPLICAS and KILL all use it.

mod client;
mod tally;

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use binlog_formats::mysql_binlog::Position;
use binlog_mysql_query::SqlError;
use binlog_sql_client::shorten_sql;
use binlog_status_page::{ClientRefusal, MysqlPortReport};
use binlog_types::ClockHandle;
use parking_lot::Mutex;

use self::client::ReplicaId;
pub(crate) use self::client::{Activity, Client, Registration};
use binlog_status_page::without_values;

use self::tally::Tally;

/// Ends the error of a client that has failed at the TLS which the drainer offers by itself.
pub(crate) const OLD_CLIENT_ADVICE: &str =
    ". For a client without TLS 1.2, start the drainer with -mysql-own-certificate=false";
/// How long `/status` names such a client.
const FAILED_HANDSHAKE_MEMORY: Duration = Duration::from_secs(3600);

const MAX_CONNECTED: usize = 100;
const MAX_DEPARTED: usize = 20;
const MAX_MESSAGE_CHARS: usize = 512;
const UUID_CHARS: usize = 36;

/// The connected clients, and the recently rejected logins and commands.
#[derive(Debug)]
pub struct Clients {
    clock: ClockHandle,
    /// By the monotonic clock.
    started_at: Duration,
    /// Locked before the facts of any client.
    list: Mutex<List>,
}

#[derive(Debug, Default)]
struct List {
    connected: BTreeMap<u32, Arc<Client>>,
    /// Clients that have left after a refusal or a dump. The latest is first.
    departed: VecDeque<Arc<Client>>,
    failed_logins: Tally,
    /// The last client that has got [`OLD_CLIENT_ADVICE`], and when.
    failed_handshake: Option<(IpAddr, Duration)>,
    refusals: Tally,
    statements: u64,
}

/// A client's place in the list. Dropping it makes the client leave.
pub(crate) struct Admission<'a> {
    clients: &'a Clients,
    client: &'a Arc<Client>,
}

impl Drop for Admission<'_> {
    fn drop(&mut self) {
        let mut list = self.clients.list.lock();
        list.connected.remove(&self.client.id);
        list.remember(self.client);
    }
}

impl List {
    /// Keeps a client that has left. One that fails again and again takes only one place.
    fn remember(&mut self, client: &Arc<Client>) {
        client.begin(Activity::Left);
        client.set_hold(None);
        client.set_read_lock(false);
        let replica = |client: &Client| client.facts().replica;
        let code = |client: &Client| client.facts().last_refusal.map(|refusal| refusal.code);
        if replica(client).is_none() && code(client).is_none() {
            return;
        }
        self.departed.retain(|other| {
            other.address.ip() != client.address.ip()
                || replica(other) != replica(client)
                || code(other) != code(client)
        });
        self.departed.push_front(Arc::clone(client));
        self.departed.truncate(MAX_DEPARTED);
    }
}

impl Clients {
    /// Creates an empty list.
    pub fn new(clock: ClockHandle) -> Self {
        Clients { started_at: clock.monotonic(), clock, list: Mutex::default() }
    }

    pub(crate) fn uptime(&self) -> Duration {
        self.clock.monotonic().saturating_sub(self.started_at)
    }

    pub(crate) fn count_statement(&self) {
        self.list.lock().statements += 1;
    }

    pub(crate) fn statements(&self) -> u64 {
        self.list.lock().statements
    }

    /// Adds a client that has logged in.
    pub(crate) fn admit<'a>(&'a self, client: &'a Arc<Client>) -> Result<Admission<'a>, SqlError> {
        let connected = &mut self.list.lock().connected;
        // An id can be taken after the ids have wrapped around.
        if connected.len() >= MAX_CONNECTED || connected.contains_key(&client.id) {
            return Err(SqlError::new(1040, "Too many connections"));
        }
        connected.insert(client.id, Arc::clone(client));
        Ok(Admission { clients: self, client })
    }

    /// The clients that have logged in, by id.
    pub(crate) fn connected(&self) -> Vec<Arc<Client>> {
        self.list.lock().connected.values().cloned().collect()
    }

    /// Whether a client is reading the binlog, or is still being sent the error that ends it.
    pub fn has_dumps(&self) -> bool {
        let clients = self.connected();
        clients.iter().any(|client| matches!(client.facts().activity, Activity::Dump { .. }))
    }

    /// Closes the connections that hold the global read lock.
    pub fn end_read_locks(&self) {
        for client in self.connected().iter().filter(|client| client.facts().has_read_lock) {
            client.kill(false);
        }
    }

    /// Notes who asks for the binlog. Ends an older dump of the same replica, whose connection
    /// has usually broken without notice.
    pub(crate) fn begin_dump(&self, client: &Client, server_id: u32, replica_uuid: Option<&str>) {
        // Debezium and Flink look for these words.
        const REPLACED: &str = "A replica with the same server_uuid/server_id as this replica has \
                                connected to the source";
        let uuid = replica_uuid.filter(|uuid| !uuid.is_empty());
        let uuid = uuid.map(|uuid| uuid.chars().take(UUID_CHARS).collect());
        let replica = ReplicaId { server_id, uuid };
        let list = self.list.lock();
        for other in list.connected.values().filter(|other| other.id != client.id) {
            let facts = other.facts.lock();
            if matches!(facts.activity, Activity::Dump { .. })
                && facts.replica.as_ref().is_some_and(|other| other.is_same_replica(&replica))
            {
                other.interrupt(SqlError::new(1236, REPLACED));
            }
        }
        client.facts.lock().replica = Some(replica);
    }

    /// Counts, lists and logs a client that did not get in.
    pub(crate) fn note_failed_login(&self, client: &Arc<Client>, error: &SqlError) {
        let why = self.keep_refusal(client, error);
        let mut list = self.list.lock();
        if error.message.ends_with(OLD_CLIENT_ADVICE) {
            list.failed_handshake = Some((client.address.ip(), self.clock.monotonic()));
        }
        list.remember(client);
        let line =
            list.failed_logins.count(client.address.ip(), error.code, self.clock.monotonic());
        drop(list);
        if let Some(not_logged) = line {
            let client = client.address;
            tracing::warn!(%client, code = error.code, why, not_logged, "a login has failed");
        }
    }

    /// The host of a client whose TLS handshake recently failed with the auto-generated
    /// certificate.
    pub fn failed_handshake(&self) -> Option<IpAddr> {
        let (host, at) = self.list.lock().failed_handshake?;
        (self.clock.monotonic() < at + FAILED_HANDSHAKE_MEMORY).then_some(host)
    }

    /// Counts, lists and logs the error of a client's current command.
    pub(crate) fn note_refusal(&self, client: &Client, error: &SqlError) {
        let why = self.keep_refusal(client, error);
        let statement = match client.facts().activity {
            Activity::Query(sql) => Some(shorten_sql(before_strings(&sql))),
            _ => None,
        };
        let code = error.code;
        let id = client.id;
        let client = client.address;
        let line = self.list.lock().refusals.count(client.ip(), code, self.clock.monotonic());
        if let Some(not_logged) = line {
            tracing::warn!(%client, id, code, why, statement, not_logged, "refused a command");
        } else {
            tracing::debug!(%client, id, code, why, statement, "refused a command");
        }
    }

    /// Keeps an error as the client's last one. Returns its text for the log.
    fn keep_refusal(&self, client: &Client, error: &SqlError) -> String {
        let message = match error.code {
            // The rest quotes the statement, which may have a password.
            1064 => "You have an error in your SQL syntax",
            _ if binlog_types::hides_values() => before_strings(&error.message),
            _ => &error.message,
        };
        let message: String = message.chars().take(MAX_MESSAGE_CHARS).collect();
        client.facts.lock().last_refusal = Some(ClientRefusal {
            unix_millis: self.clock.unix_millis(),
            code: error.code,
            message: without_values(&message),
        });
        message
    }

    /// Reports the state of the MySQL port and its clients. `end` is the end of the binlog.
    pub fn report(&self, end: Position) -> MysqlPortReport {
        let list = self.list.lock();
        let clients = list.connected.values().chain(&list.departed);
        MysqlPortReport {
            clients: clients.map(|client| client.report(end)).collect(),
            failed_logins: list.failed_logins.total,
            refusals: list.refusals.total,
        }
    }
}

fn before_strings(text: &str) -> &str {
    text.split(['\'', '"']).next().unwrap_or_default()
}
