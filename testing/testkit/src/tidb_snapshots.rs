//! Makes several MariaDBs look like one TiDB that reads snapshots. Each has the rows of one moment.

use std::io;
use std::net::TcpListener as StdListener;
use std::sync::Arc;

use anyhow::ensure;
use binlog_types::Ts;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::SqlServer;

const READ_ID: &str = "SELECT CONNECTION_ID();";
const SET_SNAPSHOT: &str = "SET SESSION tidb_snapshot = ";
const PRESENT_TS: &str = "@@tidb_current_ts";
/// Three bytes of length, and the sequence number.
const HEADER_BYTES: usize = 4;
const COM_QUERY: u8 = 3;

/// What such a TiDB has.
#[derive(Clone, Copy, Debug)]
pub struct TidbSnapshots<'a> {
    /// The rows at these timestamps. A snapshot at any other one is an error, so a reader cannot be
    /// wrong by a tick. A moment at `Ts::MAX` has the rows of all snapshots from `present` on. A
    /// session without a snapshot sees the last server. Start each with [`Self::VERSION`], and the
    /// same accounts.
    pub moments: &'a [(Ts, &'a SqlServer)],
    /// The timestamp of each new transaction. If a later moment exists, its rows were committed
    /// just afterwards.
    pub present: Ts,
    /// Snapshots below it are too old.
    pub safe_point: Ts,
}

impl TidbSnapshots<'_> {
    /// The option with which a MariaDB says that it is a TiDB.
    pub const VERSION: &'static str = "--version=8.0.11-TiDB-v8.5.3";

    /// The statement with which a MariaDB says that a snapshot is too old.
    pub const TOO_OLD: &'static str = "SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 8055";

    /// Starts a proxy in front of the servers, and returns its port. It runs until the process
    /// ends.
    ///
    /// # Errors
    /// When there is no moment, or no free port.
    pub fn serve(self) -> anyhow::Result<u16> {
        self.serve_with(|_, sql| sql.to_owned())
    }

    /// Like [`Self::serve`]. `translate` gets each statement of a snapshot, beginning with its
    /// START TRANSACTION, and returns what the server runs instead.
    ///
    /// # Errors
    /// As [`Self::serve`].
    pub fn serve_with(
        self,
        translate: impl Fn(Ts, &str) -> String + Send + Sync + 'static,
    ) -> anyhow::Result<u16> {
        let present = self.present;
        self.serve_with_oracle(move || present, translate)
    }

    /// Like [`Self::serve_with`]. Each new transaction gets its timestamp from `oracle`.
    ///
    /// # Errors
    /// As [`Self::serve`].
    pub fn serve_with_oracle(
        self,
        oracle: impl Fn() -> Ts + Send + Sync + 'static,
        translate: impl Fn(Ts, &str) -> String + Send + Sync + 'static,
    ) -> anyhow::Result<u16> {
        ensure!(!self.moments.is_empty(), "a TiDB needs the rows of at least one moment");
        let listener = StdListener::bind("127.0.0.1:0")?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        let moments = self.moments.iter().map(|(ts, server)| (*ts, server.port())).collect();
        let proxy = Arc::new(Proxy {
            moments,
            present: self.present,
            safe_point: self.safe_point,
            oracle: Box::new(oracle),
            translate,
        });
        std::thread::Builder::new().name("tidb-snapshots".to_owned()).spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("a runtime for the proxy").block_on(async move {
                let listener = TcpListener::from_std(listener).expect("a listener for the proxy");
                while let Ok((client, _)) = listener.accept().await {
                    tokio::spawn(Arc::clone(&proxy).pass_on(client));
                }
            });
        })?;
        Ok(port)
    }
}

struct Proxy<T> {
    /// Each with the port of its server.
    moments: Vec<(Ts, u16)>,
    present: Ts,
    safe_point: Ts,
    oracle: Box<dyn Fn() -> Ts + Send + Sync>,
    translate: T,
}

/// The state of one client.
struct Session {
    /// A connection for each moment that the client can still choose.
    servers: Vec<(Ts, TcpStream)>,
    snapshot: Option<Ts>,
}

impl<T: Fn(Ts, &str) -> String> Proxy<T> {
    /// Until the client chooses its snapshot, each server gets its requests, so that all have the
    /// same session. Only the last server answers. If a connection fails, it is closed, and the
    /// client notices that.
    async fn pass_on(self: Arc<Self>, mut client: TcpStream) -> io::Result<()> {
        client.set_nodelay(true)?;
        let mut servers = Vec::new();
        for (ts, port) in &self.moments {
            let server = TcpStream::connect(("127.0.0.1", *port)).await?;
            server.set_nodelay(true)?;
            // A server takes no request before it has greeted.
            server.readable().await?;
            servers.push((*ts, server));
        }
        let mut session = Session { servers, snapshot: None };
        let mut received = Vec::with_capacity(1 << 16);
        let mut answer = vec![0; 1 << 16];
        loop {
            let last = session.servers.len() - 1;
            tokio::select! {
                length = client.read_buf(&mut received) => if length? == 0 {
                    return Ok(());
                },
                length = session.servers[last].1.read(&mut answer) => match length? {
                    0 => return Ok(()),
                    length => client.write_all(&answer[..length]).await?,
                }
            }
            while let Some(mut packet) = take_packet(&mut received) {
                if let Some(sql) = statement_in(&packet) {
                    // A reader sends two statements in one packet.
                    let (check, sql) =
                        sql.strip_prefix(READ_ID).map_or(("", sql), |rest| (READ_ID, rest));
                    let sql = self.for_mariadb(sql, &mut session).await?;
                    packet = query(&format!("{check}{sql}"));
                }
                for (_, server) in &mut session.servers {
                    server.write_all(&packet).await?;
                }
            }
        }
    }

    /// Returns a statement for MariaDB that has the effect of `sql` in TiDB.
    async fn for_mariadb(&self, sql: &str, session: &mut Session) -> io::Result<String> {
        if sql.contains(PRESENT_TS) {
            return Ok(sql.replace(PRESENT_TS, &(self.oracle)().to_string()));
        }
        // MariaDB has no ids of tables and partitions.
        if sql.contains("tidb_partition_id") {
            return Ok("SELECT 0 LIMIT 0".to_owned());
        }
        let Some(value) = sql.strip_prefix(SET_SNAPSHOT) else {
            let translated = session.snapshot.map(|snapshot| (self.translate)(snapshot, sql));
            return Ok(translated.unwrap_or_else(|| sql.to_owned()));
        };
        session.snapshot = None;
        match value.trim_matches('\'').parse() {
            Ok(snapshot) => self.choose(Ts::new(snapshot), session).await,
            Err(_) => Ok("ROLLBACK".to_owned()),
        }
    }

    /// Keeps only the server of a snapshot. Returns the statement that begins the snapshot there.
    async fn choose(&self, snapshot: Ts, session: &mut Session) -> io::Result<String> {
        if snapshot < self.safe_point {
            return Ok(TidbSnapshots::TOO_OLD.to_owned());
        }
        let has_rows = |ts: Ts| ts == snapshot || ts == Ts::MAX && snapshot >= self.present;
        let Some(index) = session.servers.iter().position(|(ts, _)| has_rows(*ts)) else {
            return Ok(signal(&format!("the test expects no snapshot at {snapshot}")));
        };
        let (moment, mut server) = session.servers.swap_remove(index);
        // Discard its answers to the earlier requests.
        const LAST_ANSWER: &str = "the snapshot begins here";
        server.write_all(&query(&signal(LAST_ANSWER))).await?;
        let mut answers = Vec::new();
        while !answers.ends_with(LAST_ANSWER.as_bytes()) {
            answers.push(server.read_u8().await?);
        }
        *session = Session { servers: vec![(moment, server)], snapshot: Some(snapshot) };
        Ok((self.translate)(snapshot, "START TRANSACTION READ ONLY"))
    }
}

/// Removes the first packet from `received`, if it is complete.
fn take_packet(received: &mut Vec<u8>) -> Option<Vec<u8>> {
    let &[low, middle, high] = received.first_chunk()?;
    let end = HEADER_BYTES + u32::from_le_bytes([low, middle, high, 0]) as usize;
    (received.len() >= end).then(|| received.drain(..end).collect())
}

fn statement_in(packet: &[u8]) -> Option<&str> {
    let [_, _, _, 0, COM_QUERY, text @ ..] = packet else { return None };
    std::str::from_utf8(text).ok()
}

fn signal(message: &str) -> String {
    format!("SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = '{message}'")
}

/// The packet of a short statement: three bytes of length, the sequence number 0, the command, and
/// the text.
fn query(sql: &str) -> Vec<u8> {
    [&(sql.len() as u32 + 1).to_le_bytes()[..], &[COM_QUERY], sql.as_bytes()].concat()
}
