//! Makes several MariaDBs look like one TiDB that reads snapshots. Each has the rows of one moment.

use std::io;
use std::net::TcpListener as StdListener;
use std::sync::Arc;

use anyhow::ensure;
use binlog_types::Ts;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::SqlServer;

const SET_SNAPSHOT: &[u8] = b"SET SESSION tidb_snapshot = '";
const READ_PRESENT_TS: &[u8] = b"SELECT CAST(@@tidb_current_ts AS UNSIGNED)";
const ROW_ID: &str = "_tidb_rowid";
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

    /// Starts a proxy in front of the servers, and returns its port. It runs until the process
    /// ends.
    ///
    /// # Errors
    /// When there is no moment, or no free port.
    pub fn serve(self) -> anyhow::Result<u16> {
        ensure!(!self.moments.is_empty(), "a TiDB needs the rows of at least one moment");
        let listener = StdListener::bind("127.0.0.1:0")?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        let moments = self.moments.iter().map(|(ts, server)| (*ts, server.port())).collect();
        let proxy = Arc::new(Proxy { moments, present: self.present, safe_point: self.safe_point });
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

struct Proxy {
    /// Each with the port of its server.
    moments: Vec<(Ts, u16)>,
    present: Ts,
    safe_point: Ts,
}

impl Proxy {
    /// Until the client chooses its snapshot, each server gets its requests, so that all have the
    /// same session. Only the last server answers. If a connection fails, it is closed, and the
    /// client notices that.
    async fn pass_on(self: Arc<Self>, mut client: TcpStream) -> io::Result<()> {
        client.set_nodelay(true)?;
        let mut servers = Vec::new();
        for (ts, port) in &self.moments {
            let server = TcpStream::connect(("127.0.0.1", *port)).await?;
            // A server takes no request before it has greeted.
            server.readable().await?;
            servers.push((*ts, server));
        }
        let mut request = vec![0; 1 << 16];
        let mut answer = vec![0; 1 << 16];
        loop {
            let last = servers.len() - 1;
            let length = tokio::select! {
                length = client.read(&mut request) => length?,
                length = servers[last].1.read(&mut answer) => match length? {
                    0 => return Ok(()),
                    length => {
                        client.write_all(&answer[..length]).await?;
                        continue;
                    }
                }
            };
            let replacement = match &request[..length] {
                [] => return Ok(()),
                request if after(request, READ_PRESENT_TS).is_some() => {
                    Some(format!("SELECT {}", self.present))
                }
                request => match after(request, SET_SNAPSHOT) {
                    Some(digits) => Some(self.choose(timestamp(digits), &mut servers).await?),
                    // MariaDB has no such column, and scans a table in one order anyway.
                    None => after(request, b"")
                        .and_then(|sql| std::str::from_utf8(sql).ok())
                        .filter(|sql| sql.contains(ROW_ID))
                        .map(|sql| sql.replace(ROW_ID, "NULL")),
                },
            };
            let replacement = replacement.map(|sql| query(&sql));
            for (_, server) in &mut servers {
                server.write_all(replacement.as_deref().unwrap_or(&request[..length])).await?;
            }
        }
    }

    /// Keeps only the server of a snapshot. Returns a statement for MariaDB that has the effect of
    /// TiDB's.
    async fn choose(&self, snapshot: Ts, servers: &mut Vec<(Ts, TcpStream)>) -> io::Result<String> {
        if snapshot < self.safe_point {
            return Ok("SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 8055".to_owned());
        }
        let Some(index) = servers
            .iter()
            .position(|(ts, _)| *ts == snapshot || *ts == Ts::MAX && snapshot >= self.present)
        else {
            return Ok(signal(&format!("the test expects no snapshot at {snapshot}")));
        };
        let (_, mut server) = servers.swap_remove(index);
        // Discard its answers to the earlier requests.
        const LAST_ANSWER: &str = "the snapshot begins here";
        server.write_all(&query(&signal(LAST_ANSWER))).await?;
        let mut answers = Vec::new();
        while !answers.ends_with(LAST_ANSWER.as_bytes()) {
            answers.push(server.read_u8().await?);
        }
        *servers = vec![(snapshot, server)];
        Ok("START TRANSACTION READ ONLY".to_owned())
    }
}

/// The rest of a request whose statement begins with `start`.
fn after<'a>(request: &'a [u8], start: &[u8]) -> Option<&'a [u8]> {
    request.get(4..)?.strip_prefix(&[COM_QUERY])?.strip_prefix(start)
}

fn timestamp(text: &[u8]) -> Ts {
    let digits = text.iter().take_while(|byte| byte.is_ascii_digit());
    Ts::new(digits.fold(0, |number, digit| 10 * number + u64::from(digit - b'0')))
}

fn signal(message: &str) -> String {
    format!("SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = '{message}'")
}

/// The packet of a short statement: three bytes of length, the sequence number 0, the command, and
/// the text.
fn query(sql: &str) -> Vec<u8> {
    [&(sql.len() as u32 + 1).to_le_bytes()[..], &[COM_QUERY], sql.as_bytes()].concat()
}
