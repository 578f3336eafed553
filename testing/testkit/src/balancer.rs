//! A load balancer before SQL servers, with the faults of a real one. It reads MySQL's protocol, so
//! its clients must use neither TLS nor a password.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

use crate::SqlClient;

const HEADER_BYTES: usize = 4;
const COM_QUERY: u8 = 3;
const OK: u8 = 0;
const END_OF_ROWS: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// What happens to a statement.
#[derive(Clone, Copy, Debug)]
pub enum BalancerFault {
    /// It reaches the server after this time, even if its client has left.
    Delay(Duration),
    /// It never arrives, and both connections stay open.
    Silence,
    /// Its session first moves to the next TiDB, as in TiProxy. TiDB refuses that in a transaction.
    Move,
}

/// Gives each new connection to the next server. It runs until the process ends.
#[derive(Debug)]
pub struct Balancer {
    /// Reaches the servers through the balancer.
    pub client: SqlClient,
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    ports: Vec<u16>,
    /// The next fault, and a part of the statement that gets it.
    planned: Mutex<Option<(BalancerFault, String)>>,
    faults: AtomicUsize,
    next_server: AtomicUsize,
}

impl Balancer {
    /// Starts to listen on 127.0.0.1.
    ///
    /// # Errors
    /// When there is no free port.
    pub fn before(servers: &[SqlClient]) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let ports = servers.iter().map(SqlClient::port).collect();
        let shared = Arc::new(Shared { ports, ..Shared::default() });
        let balancer = Balancer {
            client: SqlClient::new(listener.local_addr()?.port()),
            shared: Arc::clone(&shared),
        };
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let shared = Arc::clone(&shared);
                thread::spawn(move || shared.serve(&client));
            }
        });
        Ok(balancer)
    }

    /// Lets `fault` happen to the next statement that contains `text`. The next connection after it
    /// goes to another server.
    pub fn plan(&self, fault: BalancerFault, text: &str) {
        *self.shared.planned.lock() = Some((fault, text.to_owned()));
    }

    /// How many faults have happened. A delay counts when it has ended.
    pub fn faults(&self) -> usize {
        self.shared.faults.load(Ordering::SeqCst)
    }
}

impl Shared {
    fn serve(&self, client: &TcpStream) -> io::Result<()> {
        client.set_nodelay(true)?;
        let mut index = self.next_server.fetch_add(1, Ordering::SeqCst);
        let port = |index: usize| self.ports[index % self.ports.len()];
        let mut server = Backend::open(port(index), client, false)?;
        let login = read_packet(client)?;
        server.stream.write_all(&login)?;
        loop {
            let packet = read_packet(client)?;
            let is_meant =
                |(_, text): &mut (_, String)| String::from_utf8_lossy(&packet).contains(&*text);
            let planned = self.planned.lock().take_if(is_meant);
            if let Some((fault, _)) = planned {
                self.next_server.store(index + 1, Ordering::SeqCst);
                match fault {
                    BalancerFault::Delay(time) => thread::sleep(time),
                    BalancerFault::Silence => {
                        self.faults.fetch_add(1, Ordering::SeqCst);
                        return io::copy(&mut &*client, &mut io::sink()).map(drop);
                    }
                    BalancerFault::Move => {
                        let Some(states) = server.session_states()? else {
                            server.stream.write_all(&packet)?;
                            continue;
                        };
                        index += 1;
                        server = Backend::open(port(index), client, true)?;
                        server.resume(&login, &states)?;
                    }
                }
                self.faults.fetch_add(1, Ordering::SeqCst);
            }
            server.stream.write_all(&packet)?;
        }
    }
}

/// A connection to a server. A thread passes its answers on.
struct Backend {
    stream: TcpStream,
    /// Whether the answers go to `answers`, and not to the client.
    is_private: Arc<AtomicBool>,
    answers: mpsc::Receiver<Vec<u8>>,
}

impl Backend {
    fn open(port: u16, client: &TcpStream, is_private: bool) -> io::Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_nodelay(true)?;
        let is_private = Arc::new(AtomicBool::new(is_private));
        let (sender, answers) = mpsc::channel();
        let backend =
            Backend { stream: stream.try_clone()?, is_private: Arc::clone(&is_private), answers };
        let mut client = client.try_clone()?;
        // If a receiver has left, nobody needs the answer.
        thread::spawn(move || {
            while let Ok(packet) = read_packet(&stream) {
                if is_private.load(Ordering::SeqCst) {
                    let _ = sender.send(packet);
                } else {
                    let _ = client.write_all(&packet);
                }
            }
            if !is_private.load(Ordering::SeqCst) {
                let _ = client.shutdown(Shutdown::Both);
            }
        });
        Ok(backend)
    }

    /// Parts the session from its client, and returns its state. `None`: it cannot move now.
    fn session_states(&mut self) -> io::Result<Option<String>> {
        self.is_private.store(true, Ordering::SeqCst);
        self.query("SHOW SESSION_STATES")?;
        loop {
            match &self.answer()?[..] {
                [ERROR, ..] => {
                    self.is_private.store(false, Ordering::SeqCst);
                    return Ok(None);
                }
                // The row begins with a long text, whose length has two bytes.
                [0xfc, low, high, rest @ ..] => {
                    let json = &rest[..usize::from(u16::from_le_bytes([*low, *high]))];
                    while self.answer()?.first() != Some(&END_OF_ROWS) {}
                    return Ok(Some(String::from_utf8_lossy(json).into_owned()));
                }
                _ => {}
            }
        }
    }

    fn resume(&mut self, login: &[u8], states: &str) -> io::Result<()> {
        let _greeting = self.answer()?;
        self.stream.write_all(login)?;
        self.expect_ok()?;
        let states = states.replace('\\', "\\\\").replace('\'', "''");
        self.query(&format!("SET SESSION_STATES '{states}'"))?;
        self.expect_ok()?;
        self.is_private.store(false, Ordering::SeqCst);
        Ok(())
    }

    fn query(&mut self, sql: &str) -> io::Result<()> {
        let header = (sql.len() as u32 + 1).to_le_bytes();
        self.stream.write_all(&[&header[..], &[COM_QUERY], sql.as_bytes()].concat())
    }

    fn answer(&self) -> io::Result<Vec<u8>> {
        Ok(self.answers.recv().map_err(io::Error::other)?.split_off(HEADER_BYTES))
    }

    fn expect_ok(&self) -> io::Result<()> {
        let answer = self.answer()?;
        assert_eq!(answer.first(), Some(&OK), "{}", String::from_utf8_lossy(&answer));
        Ok(())
    }
}

impl Drop for Backend {
    /// The server still runs what it has received.
    fn drop(&mut self) {
        let _ = self.stream.shutdown(Shutdown::Write);
    }
}

/// Reads a packet with its header.
fn read_packet(mut stream: &TcpStream) -> io::Result<Vec<u8>> {
    let mut packet = vec![0; HEADER_BYTES];
    stream.read_exact(&mut packet)?;
    let length = u32::from_le_bytes([packet[0], packet[1], packet[2], 0]) as usize;
    packet.resize(HEADER_BYTES + length, 0);
    stream.read_exact(&mut packet[HEADER_BYTES..])?;
    Ok(packet)
}
