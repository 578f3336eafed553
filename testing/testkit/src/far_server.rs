//! Delays the traffic to a server, as if it were in another region. The link loses
//! nothing, and has no limit on its bandwidth.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use crate::sql_client::SqlClient;

/// The near end of the link. It stays open until the process ends.
#[derive(Debug)]
pub struct FarServer {
    port: u16,
    round_trips: Arc<AtomicU64>,
}

impl FarServer {
    /// Opens a link to `server`.
    ///
    /// # Errors
    /// If no port is free.
    pub fn before(server: SqlClient, round_trip: Duration) -> io::Result<Self> {
        Self::before_port(server.port(), round_trip)
    }

    /// Opens a link to any server on 127.0.0.1.
    ///
    /// # Errors
    /// The same.
    pub fn before_port(server: u16, round_trip: Duration) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let far = FarServer { port: listener.local_addr()?.port(), round_trips: Arc::default() };
        let round_trips = Arc::clone(&far.round_trips);
        spawn(move || {
            for client in listener.incoming().flatten() {
                // The client sees a closed connection.
                let _ = connect(client, server, round_trip / 2, Arc::clone(&round_trips));
            }
        });
        Ok(far)
    }

    /// Reaches the server over the link.
    pub fn client(&self) -> SqlClient {
        SqlClient::new(self.port)
    }

    /// How often a client has spoken after the server, in all connections.
    pub fn round_trips(&self) -> u64 {
        self.round_trips.load(Ordering::SeqCst)
    }
}

fn connect(
    client: TcpStream,
    server: u16,
    delay: Duration,
    round_trips: Arc<AtomicU64>,
) -> io::Result<()> {
    let server = TcpStream::connect((Ipv4Addr::LOCALHOST, server))?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let has_answered = Arc::new(AtomicBool::new(false));
    let answer = Arc::clone(&has_answered);
    pass_on(server.try_clone()?, client.try_clone()?, delay, move || {
        answer.store(true, Ordering::SeqCst)
    });
    pass_on(client, server, delay, move || {
        round_trips.fetch_add(has_answered.swap(false, Ordering::SeqCst).into(), Ordering::SeqCst);
    });
    Ok(())
}

/// Uses threads, because Tokio's timers round up to milliseconds.
fn pass_on(
    mut from: TcpStream,
    mut to: TcpStream,
    delay: Duration,
    on_bytes: impl Fn() + Send + 'static,
) {
    let (sender, in_flight) = mpsc::channel();
    spawn(move || {
        let mut buffer = vec![0; 256 << 10];
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            on_bytes();
            if sender.send((Instant::now() + delay, buffer[..count].to_vec())).is_err() {
                break;
            }
        }
    });
    spawn(move || {
        for (due, bytes) in in_flight {
            sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&bytes)?;
        }
        to.shutdown(Shutdown::Write)
    });
}
