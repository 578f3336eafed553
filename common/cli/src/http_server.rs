//! Serves the HTTP port of a drainer or an arbiter, with bounded memory and file descriptors
//! regardless of client behavior.
//!
//! All requests to these ports are small and short-lived, so at the connection limit the oldest
//! connection is closed. Slow or idle clients therefore cannot lock out new ones.

use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use hyper::body::Incoming;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected as _;

use crate::tls::Handshake;

const MAX_CONNECTIONS: usize = 128;
/// The most open HTTP/2 requests on one connection.
const MAX_STREAMS: u32 = 16;
/// The most bytes that wait in a buffer of one connection. This also limits the headers of an
/// HTTP/1 request.
const MAX_BUFFER_BYTES: u32 = 64 << 10;

/// Serves HTTP/1 and HTTP/2 until `stop` is cancelled, and then finishes the open requests. Each
/// request has a [`Caller`](crate::tls::Caller) in its extensions.
pub async fn serve_http(
    listener: TcpListener,
    handshake: Handshake,
    router: Router,
    stop: CancellationToken,
) {
    let mut tasks = JoinSet::new();
    let mut oldest_first: VecDeque<AbortHandle> = VecDeque::new();
    while let Some(accepted) = stop.run_until_cancelled(listener.accept()).await {
        let stream = match accepted {
            Ok((stream, _)) => stream,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection; trying again");
                tokio::time::sleep(Duration::from_millis(50)).await;
                continue;
            }
        };
        while tasks.try_join_next().is_some() {}
        oldest_first.retain(|task| !task.is_finished());
        if oldest_first.len() >= MAX_CONNECTIONS
            && let Some(oldest) = oldest_first.pop_front()
        {
            oldest.abort();
            tasks.join_next().await;
        }
        let serving = serve_connection(stream, handshake.clone(), router.clone(), stop.clone());
        oldest_first.push_back(tasks.spawn(serving));
    }
    // Release the port before waiting for the open connections, so that it can be bound again.
    drop(listener);
    while tasks.join_next().await.is_some() {}
}

async fn serve_connection(
    stream: TcpStream,
    handshake: Handshake,
    router: Router,
    stop: CancellationToken,
) {
    let address = stream.peer_addr().map(|address| address.to_string()).unwrap_or_default();
    let connection = match stop.run_until_cancelled(handshake.accept(stream)).await {
        Some(Ok(connection)) => connection,
        Some(Err(error)) => return tracing::warn!(address, error, "refused a connection"),
        None => return,
    };
    let caller = connection.connect_info();
    let router = TowerToHyperService::new(router);
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(caller);
        router.call(request)
    });
    let mut http = auto::Builder::new(TokioExecutor::new());
    // With a timer, hyper closes a connection that sends no complete headers for 30 s.
    http.http1().timer(TokioTimer::new()).max_buf_size(MAX_BUFFER_BYTES as usize);
    http.http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(MAX_STREAMS)
        .initial_connection_window_size(MAX_BUFFER_BYTES);
    let mut serving = pin!(http.serve_connection(TokioIo::new(connection), service));
    let result = match stop.run_until_cancelled(&mut serving).await {
        Some(result) => result,
        None => {
            serving.as_mut().graceful_shutdown();
            serving.await
        }
    };
    if let Err(error) = result {
        tracing::debug!(address, %error, "a connection ended with an error");
    }
}
