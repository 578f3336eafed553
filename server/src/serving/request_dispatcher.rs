//! Routes each request to its service: gRPC requests by the first path segment, and all others to
//! the HTTP endpoints.
//!
//! This is on the hot path of every TiDB write, so it avoids a general-purpose router.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;

use axum::Router;
use axum::http::{HeaderName, Request, Response};
use binlog_cli::tls::Caller;
use binlog_proto::binlog::pump_server::PumpServer;
use binlog_proto::saved::saved_copies_server::SavedCopiesServer;
use binlog_proto::store::selections_server::SelectionsServer;
use binlog_proto::store::store_server::StoreServer;
use binlog_proto::store::tables_server::TablesServer;
use futures::FutureExt as _;
use hyper::body::Incoming;
use tonic::Status;
use tonic::body::Body;
use tonic::codec::CompressionEncoding;
use tonic::codegen::Service;
use tonic::server::NamedService;

use crate::context::SharedContext;
use crate::serving::budget::{Budget, Client};
use crate::serving::grpc::{
    PlainWriteService, PullService, PumpService, StoreService, use_original_oversize_error,
};
use crate::serving::http;
use crate::serving::request_body::{MAX_DECOMPRESSED, RequestBody};
use crate::writing::store_writer::StoreWriter;

const ENCODING_HEADER: HeaderName = HeaderName::from_static("grpc-encoding");
const ACCEPT_ENCODING_HEADER: HeaderName = HeaderName::from_static("grpc-accept-encoding");

/// The services behind one connection. Cheap to clone.
#[derive(Clone)]
pub(crate) struct RequestDispatcher {
    plain_write: Arc<PlainWriteService>,
    pump: PumpServer<PumpService>,
    pull: PullService,
    store: StoreServer<StoreService>,
    tables: TablesServer<StoreService>,
    selections: SelectionsServer<StoreService>,
    saved: SavedCopiesServer<StoreService>,
    http: Router,
    /// The largest gRPC message that is accepted, in bytes.
    max_message_bytes: usize,
    budget: Budget,
    /// The peer of this connection.
    caller: Option<Caller>,
    client: Client,
}

type ResponseFuture = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

impl RequestDispatcher {
    /// Creates the services. They write through `writer`.
    pub(crate) fn new(context: SharedContext, writer: StoreWriter) -> Self {
        let max_message_bytes = context.settings.max_message_size;
        let budget = context.budget.clone();
        let pump = PumpService::new(context.clone(), writer);
        let plain_write = Arc::new(PlainWriteService {
            pump: pump.clone(),
            budget: budget.clone(),
            max_message_bytes,
        });
        let pump = PumpServer::new(pump)
            .accept_compressed(CompressionEncoding::Gzip)
            .send_compressed(CompressionEncoding::Gzip);
        let pull = PullService::new(context.clone());
        let store = StoreServer::new(StoreService::new(context.clone()))
            .max_encoding_message_size(usize::MAX);
        let tables = TablesServer::new(StoreService::new(context.clone()));
        let selections = SelectionsServer::new(StoreService::new(context.clone()));
        let saved = SavedCopiesServer::new(StoreService::new(context.clone()));
        let client = Client::default();
        let http = http::router(context).with_state(());
        RequestDispatcher {
            plain_write,
            pump,
            pull,
            store,
            tables,
            selections,
            saved,
            http,
            max_message_bytes,
            budget,
            caller: None,
            client,
        }
    }

    /// Returns the same services for a new connection.
    pub(crate) fn for_caller(self, caller: Caller) -> Self {
        RequestDispatcher { caller: Some(caller), client: Client::default(), ..self }
    }

    /// Calls a gRPC service. Large requests wait for their permit. As with grpc-go, a response is
    /// compressed only if the request was, and the error for an oversize message has grpc-go's
    /// text.
    fn call_grpc<S>(&self, mut service: S, mut request: Request<Incoming>) -> ResponseFuture
    where
        S: Service<Request<RequestBody<Incoming>>, Response = Response<Body>, Error = Infallible>,
        S: Send + 'static,
        S::Future: Send + 'static,
    {
        if !request.headers().contains_key(ENCODING_HEADER) {
            request.headers_mut().remove(ACCEPT_ENCODING_HEADER);
        }
        let budget = self.budget.clone();
        let client = self.client.clone();
        Box::pin(async move {
            let (mut head, body) = request.into_parts();
            let (body, permit) = match RequestBody::open(body, &budget, &client).await {
                Ok(opened) => opened,
                Err(error) => return Ok(Status::from_error(error).into_http()),
            };
            // A write keeps the permit until it is stored, even if its client no longer waits.
            if let Some(permit) = &permit {
                head.extensions.insert(permit.clone());
            }
            let response = service.call(Request::from_parts(head, body)).await;
            drop(permit);
            response.map(use_original_oversize_error)
        })
    }

    /// The largest message that is accepted for this request, in bytes.
    fn message_limit(&self, request: &Request<Incoming>) -> usize {
        let compressed =
            request.headers().get(ENCODING_HEADER).is_some_and(|encoding| encoding != "identity");
        if compressed {
            self.max_message_bytes.min(MAX_DECOMPRESSED)
        } else {
            self.max_message_bytes
        }
    }
}

/// Whether the path is a method of this service.
fn is_method_of<S: NamedService>(_: &S, path: &str) -> bool {
    path.strip_prefix('/')
        .and_then(|path| path.strip_prefix(S::NAME))
        .is_some_and(|path| path.starts_with('/'))
}

impl hyper::service::Service<Request<Incoming>> for RequestDispatcher {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = ResponseFuture;

    fn call(&self, request: Request<Incoming>) -> ResponseFuture {
        let path = request.uri().path();
        if path == PlainWriteService::PATH && !request.headers().contains_key(ENCODING_HEADER) {
            let service = Arc::clone(&self.plain_write);
            let client = self.client.clone();
            let body = request.into_body();
            return Box::pin(async move { Ok(service.answer(body, &client).await) });
        }
        let limit = self.message_limit(&request);
        if path == PullService::PATH {
            self.call_grpc(self.pull.clone(), request)
        } else if is_method_of(&self.pump, path) {
            self.call_grpc(self.pump.clone().max_decoding_message_size(limit), request)
        } else if is_method_of(&self.store, path) {
            self.call_grpc(self.store.clone().max_decoding_message_size(limit), request)
        } else if is_method_of(&self.tables, path) {
            self.call_grpc(self.tables.clone(), request)
        } else if is_method_of(&self.saved, path) {
            self.call_grpc(self.saved.clone(), request)
        } else if is_method_of(&self.selections, path) {
            self.call_grpc(self.selections.clone(), request)
        } else {
            let mut request = request.map(axum::body::Body::new);
            if let Some(caller) = self.caller {
                request.extensions_mut().insert(caller);
            }
            let response = self.http.clone().call(request);
            Box::pin(response.map(|response| response.map(|response| response.map(Body::new))))
        }
    }
}
