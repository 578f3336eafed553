//! Serves gRPC and HTTP on one port.
//!
//! Connections are distributed over several threads, each with its own runtime, so a single request
//! needs no cross-thread wake-up. Only whole batches of writes go to the store's thread and back
//! (see [`crate::writing::store_writer`]).

use std::net::TcpStream as StdTcp;
use std::os::unix::net::UnixStream as StdUnix;
use std::pin::pin;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use binlog_cli::Supervisor;
use binlog_cli::tls::{Connection, Handshake};
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use rustix::net::sockopt;
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected as _;

use crate::background_thread::Priority;
use crate::context::SharedContext;
use crate::error::{Error, with_causes};
use crate::serving::connection_slots::{ConnectionSlot, ConnectionSlots};
use crate::serving::request_dispatcher::RequestDispatcher;
use crate::writing::store_writer::StoreWriter;

/// The HTTP/2 flow-control window of one stream. A request sends at most this much in a round trip,
/// which is 52 MB/s at 20 ms. One that waits for memory buffers as much, because hyper cannot
/// widen the window of a single stream later.
const STREAM_WINDOW: u32 = 1 << 20;
/// The HTTP/2 flow-control window of one connection. As large as possible, so that waiting requests
/// do not block others.
const CONNECTION_WINDOW: u32 = (1 << 31) - 1;
/// The maximum number of concurrent requests on one connection, so that the waiting ones buffer at
/// most 256 MiB. If more sessions commit at once, TiDB queues the requests.
const MAX_STREAMS: u32 = (256 << 20) / STREAM_WINDOW;

/// TCP keepalive detects clients that vanish without closing the connection. Detection takes 80 s,
/// or, with unacknowledged data, until the kernel stops retransmitting. A slow reader stays
/// connected. HTTP/2 pings would also work, but they cost a clock read per frame.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(60);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_PROBES: u32 = 4;

/// How long the graceful shutdown of an idle connection may take.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// An accepted connection before its handshake.
#[derive(Debug)]
enum AcceptedSocket {
    Tcp(StdTcp),
    /// Without TLS, because only users of this machine can connect.
    Unix(StdUnix),
}

type NewConnection = (AcceptedSocket, Arc<ConnectionSlot>);

/// The name of the task that stands for a service thread.
pub(crate) const THREAD_TASK: &str = "service thread";

/// Accepts connections and distributes them over the threads.
#[derive(Debug)]
struct Acceptor {
    listener: TcpListener,
    /// A unix socket, if one is configured.
    socket: Option<UnixListener>,
    threads: Vec<mpsc::UnboundedSender<NewConnection>>,
    slots: ConnectionSlots,
}

/// Starts the service threads and the acceptor. The threads end after the pump's `stop` is canceled
/// and their requests are answered.
///
/// # Errors
/// When a thread or runtime cannot be created, or the TLS files cannot be used.
pub(crate) fn start(
    context: &SharedContext,
    tasks: &mut Supervisor<Error>,
    listener: TcpListener,
    socket: Option<UnixListener>,
) -> Result<(), Error> {
    let handshake = Handshake::new(&context.settings.security)?;
    let mut threads = Vec::new();
    for index in 0..context.settings.service_threads {
        let (connections, end) = start_thread(index, context.clone(), handshake.clone())?;
        threads.push(connections);
        tasks.spawn_fallible(THREAD_TASK, async {
            end.await.map_err(|_| Error::TaskCrashed(THREAD_TASK))
        });
    }
    let acceptor = Acceptor { listener, socket, threads, slots: ConnectionSlots::new() };
    tasks.spawn("acceptor", acceptor.run(context.stop.clone()));
    Ok(())
}

impl Acceptor {
    /// Accepts connections until `stop`.
    async fn run(mut self, stop: CancellationToken) {
        let mut threads = self.threads.iter().cycle();
        loop {
            let stream = tokio::select! {
                () = stop.cancelled() => return,
                accepted = self.listener.accept() => accepted.and_then(|(stream, _)| {
                    stream.set_nodelay(true)?;
                    enable_keepalive(&stream)?;
                    stream.into_std().map(AcceptedSocket::Tcp)
                }),
                accepted = accept_unix(self.socket.as_ref()) => accepted.map(AcceptedSocket::Unix),
            };
            match stream {
                Ok(stream) => {
                    let slot = stop.run_until_cancelled(self.slots.take()).await.flatten();
                    if let (Some(slot), Some(thread)) = (slot, threads.next()) {
                        // If the thread has ended, this closes the connection.
                        let _ = thread.send((stream, slot));
                    }
                }
                Err(error) => {
                    // Most likely, too many files are open. Wait until other connections have
                    // ended.
                    tracing::warn!(%error, "cannot accept a connection; trying again");
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            }
        }
    }
}

/// Makes the operating system check whether the client of an idle connection still exists.
fn enable_keepalive(stream: &TcpStream) -> std::io::Result<()> {
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, KEEPALIVE_IDLE)?;
    sockopt::set_tcp_keepintvl(stream, KEEPALIVE_INTERVAL)?;
    Ok(sockopt::set_tcp_keepcnt(stream, KEEPALIVE_PROBES)?)
}

async fn accept_unix(socket: Option<&UnixListener>) -> std::io::Result<StdUnix> {
    match socket {
        Some(socket) => socket.accept().await?.0.into_std(),
        None => std::future::pending().await,
    }
}

type ThreadHandles = (mpsc::UnboundedSender<NewConnection>, oneshot::Receiver<()>);

fn start_thread(
    index: usize,
    context: SharedContext,
    handshake: Handshake,
) -> Result<ThreadHandles, Error> {
    let (connections, incoming) = mpsc::unbounded_channel();
    let (end_sender, end) = oneshot::channel();
    let runtime = tokio::runtime::Builder::new_current_thread()
        // These are the threads of the blocking pool, on which readers scan the store.
        .thread_name("reader")
        .on_thread_start(|| Priority::Low.apply())
        .enable_all()
        .build()
        .map_err(Error::system("start the runtime of a service thread"))?;
    context.metrics.runtime.add_runtime(runtime.handle().clone());
    let serve = move || {
        runtime.block_on(serve(context, handshake, incoming));
        let _ = end_sender.send(());
        // Do not wait for disk reads that are still running.
        runtime.shutdown_background();
    };
    thread::Builder::new()
        .name(format!("serve-{index}"))
        .spawn(serve)
        .map_err(Error::system("start a service thread"))?;
    Ok((connections, end))
}

async fn serve(
    context: SharedContext,
    handshake: Handshake,
    incoming: mpsc::UnboundedReceiver<NewConnection>,
) {
    let stop = context.stop.clone();
    let writer = StoreWriter::new();
    let writer_stop = CancellationToken::new();
    let mut writer_task =
        tokio::spawn(writer.clone().run(context.store.clone(), writer_stop.clone()));
    let dispatcher = RequestDispatcher::new(context, writer);
    tokio::select! {
        () = serve_connections(handshake, incoming, dispatcher, stop) => {}
        // The writer has panicked. End the thread, so that the supervisor notices.
        _ = &mut writer_task => return,
    }
    writer_stop.cancel();
    // The writer ends when the store has answered all writes.
    let _ = writer_task.await;
}

/// Serves connections until `stop`, then finishes their open requests. Each connection has its own
/// task, so a slow handshake does not delay others.
async fn serve_connections(
    handshake: Handshake,
    mut incoming: mpsc::UnboundedReceiver<NewConnection>,
    dispatcher: RequestDispatcher,
    stop: CancellationToken,
) {
    let http = http_server();
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => break,
            Some(_) = connections.join_next() => {}
            accepted = incoming.recv() => {
                let Some((accepted, slot)) = accepted else { break };
                let http = http.clone();
                let handshake = handshake.clone();
                let dispatcher = dispatcher.clone();
                let stop = stop.clone();
                connections.spawn(async move {
                    let result = tokio::select! {
                        () = stop.cancelled() => return,
                        () = slot.wait_to_close() => return,
                        result = finish_handshake(&handshake, accepted) => result,
                    };
                    match result {
                        Ok(connection) => {
                            serve_connection(&http, connection, dispatcher, &slot, &stop).await
                        }
                        Err(error) => tracing::warn!(error, "refused a connection"),
                    }
                });
            }
        }
    }
    while connections.join_next().await.is_some() {}
}

async fn finish_handshake(
    handshake: &Handshake,
    accepted: AcceptedSocket,
) -> Result<Connection, String> {
    match accepted {
        AcceptedSocket::Tcp(stream) => {
            handshake.accept(TcpStream::from_std(stream).map_err(|e| e.to_string())?).await
        }
        AcceptedSocket::Unix(stream) => {
            UnixStream::from_std(stream).map(Connection::Unix).map_err(|e| e.to_string())
        }
    }
}

async fn serve_connection(
    http: &HttpServer,
    connection: Connection,
    dispatcher: RequestDispatcher,
    slot: &ConnectionSlot,
    stop: &CancellationToken,
) {
    let dispatcher = dispatcher.for_caller(connection.connect_info());
    let service = service_fn(move |request| {
        slot.record_request();
        dispatcher.call(request)
    });
    let mut serving = pin!(http.serve_connection(TokioIo::new(connection), service));
    let result = tokio::select! {
        // Finish open requests first.
        biased;
        result = &mut serving => result,
        () = slot.wait_to_close() => {
            serving.as_mut().graceful_shutdown();
            match timeout(CLOSE_TIMEOUT, &mut serving).await {
                Ok(result) => result,
                // A request arrived in the meantime.
                Err(_) if slot.has_sent_request() => serving.await,
                Err(_) => return,
            }
        }
        () = stop.cancelled() => {
            serving.as_mut().graceful_shutdown();
            serving.await
        }
    };
    if let Err(error) = result {
        tracing::debug!(error = with_causes(error.as_ref()), "a connection ended with an error");
    }
}

type HttpServer = auto::Builder<TokioExecutor>;

/// Returns the HTTP/1 and HTTP/2 settings for connections.
fn http_server() -> HttpServer {
    let mut http = auto::Builder::new(TokioExecutor::new());
    http.http1().timer(TokioTimer::new());
    http.http2()
        .timer(TokioTimer::new())
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        // grpc-go does not send this header, either.
        .auto_date_header(false)
        .max_concurrent_streams(MAX_STREAMS);
    http
}
