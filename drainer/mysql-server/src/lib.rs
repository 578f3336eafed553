//! The drainer's MySQL port: acts as a MySQL server from which replicas and CDC tools read the
//! binlog and their initial snapshot.
//!
//! This crate is internal: its items may change in any release.
//!
//! These clients expect a snapshot and a binlog position that match. The server reads rows from
//! TiDB at a snapshot timestamp, and maps that timestamp to a position in the binlog files that the
//! drainer generates (`moments`). It implements the protocol itself, because `opensrv-mysql` does
//! not support binlog dump and pulls in a second version of the TLS stack. See
//! `docs/design/mysql-binlog.md`.
//!
//! [`run`] accepts connections, which share a `server`. `wire` frames their packets, and `login`
//! authenticates the client. A `connection` then reads each command:
//!
//! - `dump` streams the binlog files.
//! - `binlog_mysql_query` parses SQL, and the `session` executes it against the upstream, the `catalog`,
//!   the `binary_logs` or the `processes`, and writes the result to a `reply`.
//! - `prepared` holds prepared statements, whose rows a client can fetch from a `cursor`.
//!
//! `locate` converts positions for the HTTP endpoint `/locate`.

mod binary_logs;
mod binary_values;
mod catalog;
mod certificate;
mod clients;
mod connection;
mod context;
mod cursor;
mod dump;
#[cfg(test)]
mod fuzz;
mod locate;
mod login;
mod moments;
mod prepared;
mod processes;
mod reply;
mod server;
mod session;
mod tidb;
mod unsent_results;
mod wire;

use std::collections::VecDeque;
use std::io;
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::time::Duration;

use binlog_cli::tls::{self, Handshake};
use binlog_mysql_query::charset::Charset;
use tokio::io::Interest;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use self::connection::Connection;

use binlog_upstream::{Failure, Source};

use self::login::Tls;
use self::server::Server;
use self::wire::{CommandError, Wire};
use crate::clients::Client;

pub use clients::Clients;
pub use context::{BinlogFiles, BinlogWriter, Context, PortSettings};
pub use locate::locate;

/// The most connections that are still logging in. One more closes the oldest, so that silent
/// connections cannot lock out other clients.
const MAX_LOGINS: usize = 200;
/// Some clients keep the id of a connection in a signed integer.
const MAX_ID: u32 = i32::MAX.cast_unsigned();

/// What [`run`] needs.
pub struct Port {
    server: Arc<Server>,
    tls: Tls,
}

/// Creates the server's shared state. Checks the TLS files and the upstream.
pub async fn open(
    context: Context,
    settings: PortSettings,
    source: Option<Source>,
) -> Result<Arc<Port>, Failure> {
    let configured =
        Handshake::new(&settings.tls).map_err(|error| Failure::Permanent(error.to_string()))?;
    let tls = if settings.tls.is_on() {
        Tls::Required(configured)
    } else if settings.offers_own_certificate.unwrap_or_else(|| {
        certificate::is_offered_by_default(&context.data_dir, &context.files.dir)
    }) {
        Tls::Offered(certificate::open(&context.data_dir)?)
    } else {
        Tls::Off
    };
    if let Some(source) = &source {
        match source.reader().await {
            Err(Failure::Transient(why)) => {
                tracing::warn!(why, "-source does not answer; only snapshots need it")
            }
            reader => reader?.close().await,
        }
    }
    let server = Server::new(Arc::new(context), settings, source);
    Ok(Arc::new(Port { server: Arc::new(server), tls }))
}

/// Accepts clients forever. Dropping the future closes all sessions.
pub async fn run(port: Arc<Port>, listener: TcpListener) {
    tokio::join!(Arc::clone(&port.server).release_holds(), accept_clients(port, listener));
}

async fn accept_clients(port: Arc<Port>, listener: TcpListener) {
    let mut tasks = JoinSet::new();
    let mut logins = VecDeque::<oneshot::Sender<()>>::new();
    // A client that reconnects kills its old connection by id. After a restart of the drainer, that
    // id should not be another client's.
    let mut id = (port.server.context.clock.unix_millis() % u64::from(MAX_ID)) as u32;
    loop {
        let (stream, address) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a client");
                sleep(Duration::from_secs(1)).await;
                continue;
            }
        };
        // Reap the tasks of closed connections.
        while tasks.try_join_next().is_some() {}
        // Dropping a slot aborts its login.
        let (login_slot, evicted) = oneshot::channel();
        logins.retain(|login| !login.is_closed());
        logins.push_front(login_slot);
        logins.truncate(MAX_LOGINS);
        id = id % MAX_ID + 1;
        let client = Arc::new(Client::new(id, address, Arc::clone(&port.server.context.clock)));
        let port = Arc::clone(&port);
        tasks.spawn(async move {
            if let Err(error) = Box::pin(serve(&port, &client, stream, evicted)).await {
                tracing::debug!(client = %address, %error, "the connection of a client has ended");
            }
        });
    }
}

async fn serve(
    port: &Port,
    client: &Arc<Client>,
    stream: TcpStream,
    evicted: oneshot::Receiver<()>,
) -> io::Result<()> {
    let Port { server, tls } = port;
    let clients = &server.context.clients;
    stream.set_nodelay(true)?;
    let duplicate = || stream.as_fd().try_clone_to_owned().map(std::net::TcpStream::from);
    // Otherwise a host that has vanished keeps its place for as long as nothing is sent to it.
    TcpSocket::from_std_stream(duplicate()?).set_keepalive(true)?;
    let watched = TcpStream::from_std(duplicate()?)?;
    let handshake = async {
        let wire = Wire::new(tls::Connection::Plain(stream));
        let mut greeted = login::greet(wire, client.id, tls).await?;
        client.note_tls(&greeted.wire.stream);
        let login = greeted.log_in(&server.settings, tls).await;
        Ok::<_, CommandError>((greeted.wire, login))
    };
    let handshake = tokio::select! {
        result = timeout(login::TIMEOUT, handshake) => result?,
        _ = evicted => return Err(io::Error::other("too many clients are logging in")),
    };
    let (mut wire, login) = match handshake {
        Ok(handshake) => handshake,
        Err(error) => {
            clients.note_failed_login(client, &error.for_client()?);
            return Ok(());
        }
    };
    let session = async {
        let login = login?;
        let _admission = clients.admit(client)?;
        let connection = Connection::open(server, client, &mut wire, login).await?;
        tracing::info!(client = %client.address, id = client.id, "a client has logged in");
        tokio::select! {
            biased;
            result = connection.run() => result?,
            result = wait_for_hangup(&watched) => result?,
        }
        Ok::<_, CommandError>(wire.close().await?)
    };
    let Err(error) = session.await else { return Ok(()) };
    let error = error.for_client()?;
    clients.note_failed_login(client, &error);
    wire.out.error(&error, Charset::UTF8MB4);
    wire.close().await
}

/// Notices that a client has left while its statement runs, when nothing reads its socket.
async fn wait_for_hangup(socket: &TcpStream) -> io::Result<()> {
    loop {
        sleep(Duration::from_secs(1)).await;
        if socket.ready(Interest::READABLE).await?.is_read_closed() {
            return Ok(());
        }
    }
}
