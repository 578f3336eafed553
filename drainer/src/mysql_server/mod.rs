//! Acts as a MySQL server, from which replicas and CDC tools read the binlog and their initial
//! snapshot.
//!
//! [`run`] accepts the connections, which share a `server`. `wire` frames their packets, and
//! `login` authenticates the client. Then a `session` answers each command:
//!
//! - `dump` streams the binlog files.
//! - `statement` parses SQL. A SELECT of a table goes to the source, at the session's `snapshot`.
//! - The drainer answers other queries itself, from `variables` and `catalog`. `relation` filters
//!   and sends these results.
//!
//! `locate` converts positions for the HTTP endpoint `/locate`.

mod catalog;
mod dump;
mod locate;
mod login;
mod relation;
mod server;
mod session;
mod snapshot;
mod statement;
mod variables;
mod wire;

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use binlog_cli::tls::{Connection, Handshake};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

pub(crate) use self::locate::locate;
use self::server::Server;
use self::session::Session;
use self::wire::{Packets, Wire};
use crate::context::Context;
use crate::error::{Error, refuse};
use crate::settings::destination::Output;
use crate::source::Source;
use crate::source::failure::Failure;

const MAX_SESSIONS: usize = 100;
/// The most connections that are still logging in. One more closes the oldest, so that silent
/// connections cannot lock out other clients.
const MAX_LOGINS: usize = 200;
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Creates the server's shared state. Checks the TLS files and the source.
pub(crate) async fn open(context: &Arc<Context>) -> Result<Arc<Server>, Error> {
    let (Output::Files(files), Some(settings)) =
        (&context.settings.destination, context.settings.binlog.clone())
    else {
        return refuse("-mysql-addr needs -dest-db-type mysql-binlog");
    };
    let source = Source::of(context);
    let tls = Handshake::new(&settings.tls)?;
    if let Some(source) = &source {
        match source.reader().await {
            Err(Failure::Transient(why)) => {
                tracing::warn!(why, "-source does not answer; only snapshots need it")
            }
            reader => reader?.close().await,
        }
    }
    Ok(Arc::new(Server {
        context: Arc::clone(context),
        settings,
        dir: files.dir.clone(),
        tls,
        source,
    }))
}

/// Accepts clients forever. Dropping the future closes all sessions.
pub(crate) async fn run(server: Arc<Server>, listener: TcpListener) {
    let mut tasks = JoinSet::new();
    let mut logins = VecDeque::<oneshot::Sender<()>>::new();
    let mut id = 0_u32;
    let sessions = Arc::new(Semaphore::new(MAX_SESSIONS));
    tasks.spawn(Arc::clone(&server).release_holds());
    loop {
        let (stream, client) = match listener.accept().await {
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
        id = id.wrapping_add(1);
        let server = Arc::clone(&server);
        let sessions = Arc::clone(&sessions);
        tasks.spawn(async move {
            if let Err(error) = serve(&server, &sessions, stream, id, evicted).await {
                tracing::debug!(%client, %error, "the connection of a client has ended");
            }
        });
    }
}

async fn serve(
    server: &Server,
    sessions: &Semaphore,
    stream: TcpStream,
    id: u32,
    evicted: oneshot::Receiver<()>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let client = stream.peer_addr()?;
    let wire = Wire { stream: Connection::Plain(stream), out: Packets::default() };
    let login = login::login(wire, id, &server.settings, &server.tls);
    let (mut wire, database) = tokio::select! {
        result = timeout(LOGIN_TIMEOUT, login) => result??,
        _ = evicted => return Err(io::Error::other("too many clients are logging in")),
    };
    let Ok(_session) = sessions.try_acquire() else {
        return Err(wire.send_fatal_error(1040, "Too many connections").await);
    };
    tracing::info!(%client, id, "a client has logged in");
    Box::pin(Session::new(server, id, &database).run(&mut wire)).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packet(data: &[u8]) {
        let _ = (login::Response::parse(data), dump::Request::parse(data));
        let text = String::from_utf8_lossy(data);
        let _ = statement::tokenize(&text).map(|words| {
            variables::Variables::new().set(binlog_catalog::internals::Cursor::new(&words))
        });
        if let Ok(sql) = statement::tests::passed_on(&text) {
            let words = statement::tokenize(&sql).unwrap();
            assert_eq!(
                words.iter().filter(|word| word.is_word("select") || word.is_word("from")).count(),
                2,
                "{sql}"
            );
        }
    }

    #[test]
    fn no_packet_makes_the_server_panic_or_hides_a_second_query() {
        let one = 1_u64.to_le_bytes();
        let seeds = [
            [&[8, 2, 8, 0][..], &[0; 28], b"repl\0\x02abshop\0caching_sha2_password\0"].concat(),
            [&[dump::BY_GTID][..], &[0; 22], &one, &[7; 16], &one, &one, &one].concat(),
            b"SELECT /*!40001 a, */ `b``` FROM d.t WHERE c IN ('x\\' FROM', \"e\", 1e-3) -- \
             select\n/* from */"
                .to_vec(),
            b"@a = @@global.binlog_checksum, time_zone = 'UTC', NAMES utf8".to_vec(),
        ];
        crate::fuzz::drive::drive(&[("mysql_packet", packet)], &seeds);
    }
}
