//! Carries all connections between the parts, so that it can delay their data and break them.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use binlog_testkit::wait_until;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::{broadcast, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use crate::part::{NODES, Part};

/// How many reads of one connection can be on their way.
const MAX_DELAYED_READS: usize = 1024;
const READ_BYTES: usize = 16 << 10;

pub(crate) struct Relay {
    runtime: Runtime,
    listeners: Mutex<BTreeMap<Part, JoinHandle<()>>>,
    links: Arc<Links>,
}

struct Links {
    /// By sender and receiver.
    delays: Mutex<BTreeMap<(Part, Part), Duration>>,
    resets: broadcast::Sender<Part>,
}

impl Relay {
    pub(crate) fn new() -> io::Result<Self> {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let links =
            Arc::new(Links { delays: Mutex::default(), resets: broadcast::Sender::new(64) });
        Ok(Relay { runtime, listeners: Mutex::default(), links })
    }

    /// Accepts connections on the port of `part`, and passes them on to `target`.
    pub(crate) fn open(&self, part: Part, target: SocketAddr) -> io::Result<()> {
        self.close(part);
        let bind = || {
            self.runtime.block_on(TcpListener::bind((Ipv4Addr::UNSPECIFIED, part.address().port())))
        };
        // A child that another thread is starting may still have a copy of the last listener.
        let mut bound = Err(io::ErrorKind::AddrInUse.into());
        wait_until(Duration::from_secs(60), || {
            bound = bind();
            bound.is_ok()
        });
        let listener = bound?;
        let links = Arc::clone(&self.links);
        let accepting = self.runtime.spawn(async move {
            loop {
                let Ok((client, peer)) = listener.accept().await else { continue };
                let is_peer = |node: &Part| node.own_ip().map(IpAddr::V4) == Some(peer.ip());
                let from = NODES.into_iter().find(is_peer).unwrap_or(Part::Tidb);
                tokio::spawn(Arc::clone(&links).carry(client, from, part, target));
            }
        });
        self.listeners.lock().insert(part, accepting);
        Ok(())
    }

    /// Refuses new connections to `part`, as a machine does on which the program does not run.
    pub(crate) fn close(&self, part: Part) {
        let accepting = self.listeners.lock().remove(&part);
        if let Some(accepting) = accepting {
            accepting.abort();
            let _ = self.runtime.block_on(accepting);
        }
    }

    /// Breaks all connections from and to `part`. What is on its way is lost.
    pub(crate) fn reset(&self, part: Part) {
        // This fails only if there is no connection.
        let _ = self.links.resets.send(part);
    }

    /// Delays the data from each sender to its receiver, while `during` runs.
    pub(crate) fn delay(&self, links: &[(Part, Part)], delay: Duration, during: impl FnOnce()) {
        links.iter().for_each(|link| *self.links.delays.lock().entry(*link).or_default() += delay);
        during();
        links.iter().for_each(|link| *self.links.delays.lock().entry(*link).or_default() -= delay);
    }
}

impl Links {
    async fn carry(
        self: Arc<Self>,
        mut client: TcpStream,
        from: Part,
        to: Part,
        target: SocketAddr,
    ) {
        let mut resets = self.resets.subscribe();
        let Ok(mut server) = connect(from, target).await else { return reset_on_close(&client) };
        let _ = (client.set_nodelay(true), server.set_nodelay(true));
        let (from_client, to_client) = client.split();
        let (from_server, to_server) = server.split();
        let passing = async {
            tokio::try_join!(
                self.pass(from_client, to_server, (from, to)),
                self.pass(from_server, to_client, (to, from))
            )
        };
        let reset =
            async { while !resets.recv().await.is_ok_and(|part| part == from || part == to) {} };
        let is_broken = tokio::select! {
            passed = passing => passed.is_err(),
            () = reset => true,
        };
        if is_broken {
            reset_on_close(&client);
            reset_on_close(&server);
        }
    }

    /// Passes one direction on. The end of the connection is delayed like its data.
    async fn pass(
        &self,
        mut from: ReadHalf<'_>,
        mut to: WriteHalf<'_>,
        link: (Part, Part),
    ) -> io::Result<()> {
        let (sender, mut reads) = mpsc::channel(MAX_DELAYED_READS);
        let reading = async move {
            let mut buffer = vec![0; READ_BYTES];
            loop {
                let read = from.read(&mut buffer).await.map(|length| buffer[..length].to_vec());
                let is_last = !read.as_ref().is_ok_and(|bytes| !bytes.is_empty());
                let due =
                    Instant::now() + self.delays.lock().get(&link).copied().unwrap_or_default();
                if sender.send((due, read)).await.is_err() || is_last {
                    return Ok(());
                }
            }
        };
        let writing = async {
            while let Some((due, read)) = reads.recv().await {
                if due > Instant::now() {
                    sleep_until(due).await;
                }
                to.write_all(&read?).await?;
            }
            to.shutdown().await
        };
        tokio::try_join!(reading, writing).map(drop)
    }
}

/// Connects to a node from the address of `from`, so that a partition also cuts this half of the
/// connection.
async fn connect(from: Part, target: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    if !target.ip().is_loopback() {
        socket.bind((*from.address().ip(), 0).into())?;
    }
    socket.connect(target).await
}

fn reset_on_close(stream: &TcpStream) {
    let _ = rustix::net::sockopt::set_socket_linger(stream, Some(Duration::ZERO));
}
