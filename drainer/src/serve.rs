//! Serves HTTP and gRPC on one port. Pumps use gRPC to notify the drainer before they go online.

use std::sync::Arc;
use std::time::Duration;

use binlog_cli::tls::{Connection, Handshake};
use binlog_proto::binlog::cistern_server::{Cistern, CisternServer};
use binlog_proto::binlog::{NotifyReq, NotifyResp};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::{Request, Response, Status};

use crate::context::Context;
use crate::{Error, http};

/// Serves HTTP and gRPC until `stop` is cancelled.
pub(crate) async fn run(
    context: Arc<Context>,
    listener: Listener,
    stop: CancellationToken,
) -> Result<(), Error> {
    let routes = Routes::from(http::router(Arc::clone(&context)))
        .add_service(CisternServer::new(NotifyService { context }))
        .prepare();
    let (connection_sender, connections) = mpsc::channel(16);
    let accepting = tokio::spawn(listener.run(connection_sender));
    let incoming = ReceiverStream::new(connections).map(Ok::<_, std::io::Error>);
    let result = Server::builder()
        .accept_http1(true)
        .add_routes(routes)
        .serve_with_incoming_shutdown(incoming, stop.cancelled_owned())
        .await;
    accepting.abort();
    Ok(result?)
}

pub(crate) struct Listener {
    pub(crate) listener: TcpListener,
    pub(crate) handshake: Handshake,
}

impl Listener {
    /// Runs each handshake in its own task, so that a slow client does not delay others.
    async fn run(self, connections: mpsc::Sender<Connection>) {
        loop {
            match self.listener.accept().await {
                Ok((stream, address)) => {
                    let (handshake, connections) = (self.handshake.clone(), connections.clone());
                    tokio::spawn(async move {
                        match handshake.accept(stream).await {
                            // Sending fails if the drainer stops.
                            Ok(connection) => drop(connections.send(connection).await),
                            Err(error) => tracing::warn!(%address, error, "refused a connection"),
                        }
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection; trying again");
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            }
        }
    }
}

struct NotifyService {
    context: Arc<Context>,
}

#[tonic::async_trait]
impl Cistern for NotifyService {
    /// Replies once the drainer has reread the registry and adopted its list of pumps. The calling pump may then go
    /// online.
    async fn notify(&self, _: Request<NotifyReq>) -> Result<Response<NotifyResp>, Status> {
        let stopping_error = || Status::unavailable("drainer is stopping");
        let (reply_sender, reply) = oneshot::channel();
        self.context.discovery_requests.send(reply_sender).await.map_err(|_| stopping_error())?;
        match reply.await {
            Ok(Ok(())) => Ok(Response::new(NotifyResp {})),
            Ok(Err(why)) => Err(Status::unknown(why)),
            Err(_) => Err(stopping_error()),
        }
    }
}
