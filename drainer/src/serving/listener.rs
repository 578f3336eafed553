//! Serves HTTP and gRPC on one port. Pumps use gRPC to notify the drainer before they go online.

use std::sync::Arc;

use binlog_cli::serve_http;
use binlog_cli::tls::Handshake;
use binlog_proto::binlog::cistern_server::{Cistern, CisternServer};
use binlog_proto::binlog::{NotifyReq, NotifyResp};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

use crate::Error;
use crate::context::Context;
use crate::serving::http;

/// A pump's notification is an empty message.
const MAX_MESSAGE_BYTES: usize = 1 << 10;

pub(crate) struct Listener {
    pub(crate) listener: TcpListener,
    pub(crate) handshake: Handshake,
}

/// Serves HTTP and gRPC until `stop` is canceled.
pub(crate) async fn run(
    context: Arc<Context>,
    Listener { listener, handshake }: Listener,
    stop: CancellationToken,
) -> Result<(), Error> {
    let routes = Routes::from(http::router(Arc::clone(&context)));
    let notify =
        CisternServer::new(NotifyService { context }).max_decoding_message_size(MAX_MESSAGE_BYTES);
    serve_http(listener, handshake, routes.add_service(notify).prepare().into_axum_router(), stop)
        .await;
    Ok(())
}

struct NotifyService {
    context: Arc<Context>,
}

#[tonic::async_trait]
impl Cistern for NotifyService {
    /// Replies once the drainer has reread the registry and adopted its list of pumps. The calling
    /// pump may then go online.
    async fn notify(&self, _: Request<NotifyReq>) -> Result<Response<NotifyResp>, Status> {
        match self.context.discover_pumps().await {
            Some(Ok(())) => Ok(Response::new(NotifyResp {})),
            Some(Err(why)) => Err(Status::unknown(why)),
            None => Err(Status::unavailable("drainer is stopping")),
        }
    }
}
