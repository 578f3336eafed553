//! A proxy in front of a server, which causes failures on demand.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};

use binlog_sql_client::{Destination, MySqlDestination};
use binlog_testkit::SqlServer;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

#[derive(Default)]
struct Wrongs {
    /// Existing connections stay open, but no data passes.
    silenced: AtomicU64,
    /// The server, and how often it has changed. A change closes older connections.
    behind: AtomicU16,
    changed: AtomicU64,
    /// How many further COMMITs fail.
    duplicate_at_commit: AtomicU64,
}

pub(crate) struct Proxy {
    port: u16,
    wrongs: Arc<Wrongs>,
}

impl Proxy {
    pub(crate) async fn before(server: &SqlServer) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let wrongs = Arc::new(Wrongs { behind: server.port().into(), ..Wrongs::default() });
        let shared = Arc::clone(&wrongs);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let behind = shared.behind.load(Ordering::SeqCst);
                let server = TcpStream::connect(("127.0.0.1", behind)).await.unwrap();
                tokio::spawn(pass(client, server, Arc::clone(&shared)));
            }
        });
        Proxy { port, wrongs }
    }

    pub(crate) fn destination(&self, read_timeout: std::time::Duration) -> Destination {
        Destination::MySql(MySqlDestination {
            host: "127.0.0.1".into(),
            port: self.port,
            user: "root".into(),
            read_timeout: Some(read_timeout),
            ..MySqlDestination::default()
        })
    }

    /// A failover to a replica.
    pub(crate) fn lead_to(&self, server: &SqlServer) {
        self.wrongs.behind.store(server.port(), Ordering::SeqCst);
        self.wrongs.changed.fetch_add(1, Ordering::SeqCst);
    }

    /// A firewall that has lost its table of connections.
    pub(crate) fn silence(&self) {
        self.wrongs.silenced.fetch_add(1, Ordering::SeqCst);
    }

    /// TiDB finds duplicate keys of an optimistic transaction only at the COMMIT, and rolls back.
    pub(crate) fn find_a_duplicate_at_the_next_commits(&self, count: u64) {
        self.wrongs.duplicate_at_commit.store(count, Ordering::SeqCst);
    }

    /// The duplicate key was reported.
    pub(crate) fn found(&self) -> bool {
        self.wrongs.duplicate_at_commit.load(Ordering::SeqCst) == 0
    }
}

fn query(text: &str) -> Vec<u8> {
    let length = u8::try_from(text.len() + 1).unwrap();
    [&[length, 0, 0, 0, 3], text.as_bytes()].concat()
}

async fn pass(mut client: TcpStream, mut server: TcpStream, wrongs: Arc<Wrongs>) {
    let born = wrongs.silenced.load(Ordering::SeqCst);
    let led = wrongs.changed.load(Ordering::SeqCst);
    let mut asked = vec![0; 1 << 16];
    let mut answered = vec![0; 1 << 16];
    loop {
        let count = tokio::select! {
            count = client.read(&mut asked) => Some(count),
            count = server.read(&mut answered) => {
                let Ok(count @ 1..) = count else { return };
                if wrongs.silenced.load(Ordering::SeqCst) > born {
                    return std::future::pending().await;
                }
                client.write_all(&answered[..count]).await.unwrap();
                None
            }
        };
        let Some(count) = count else { continue };
        let Ok(count @ 1..) = count else { return };
        if wrongs.changed.load(Ordering::SeqCst) > led {
            return;
        }
        if wrongs.silenced.load(Ordering::SeqCst) > born {
            return std::future::pending().await;
        }
        let asked = &asked[..count];
        if asked == query("COMMIT") && wrongs.duplicate_at_commit.load(Ordering::SeqCst) > 0 {
            wrongs.duplicate_at_commit.fetch_sub(1, Ordering::SeqCst);
            server.write_all(&query("ROLLBACK")).await.unwrap();
            let count = server.read(&mut answered).await.unwrap();
            assert!(count > 4, "an OK packet");
            let error = b"\xff\x26\x04#23000Duplicate entry '1' for key 'PRIMARY'";
            let head = [u8::try_from(error.len()).unwrap(), 0, 0, 1];
            client.write_all(&[&head[..], &error[..]].concat()).await.unwrap();
            continue;
        }
        server.write_all(asked).await.unwrap();
    }
}
