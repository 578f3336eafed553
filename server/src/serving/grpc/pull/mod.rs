//! `binlog.Pump/PullBinlogs`: streams whole transactions to a Go drainer until the drainer or the
//! pump stops.
//!
//! This module encodes the responses itself, because tonic would build each message in memory. A
//! transaction can be gigabytes in size, and a drainer may read slowly.
//!
//! This file validates the request. `stream` then reads the store, and `frames` encodes the
//! messages. Captured records first pass through `joiner`, which makes each commit_ts unique.

mod frames;
mod joiner;
mod stream;

use std::convert::Infallible;
use std::task::{Context as TaskContext, Poll};
use std::time::Duration;

use axum::http::{HeaderMap, HeaderValue, Request, Response, header};
use binlog_cluster::{NodeKind, NodeState, NodeStatus};
use binlog_proto::SizedCodec;
use binlog_proto::binlog::{PullBinlogReq, PullBinlogResp};
use binlog_types::{CommitTs, Gap, GapReason, Range};
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use futures::stream::unfold;
use http_body_util::StreamBody;
use hyper::body::{Body as HttpBody, Frame};
use tonic::body::Body;
use tonic::codec::{Codec as _, CompressionEncoding};
use tonic::codegen::{Service, StdError};
use tonic::{Code, Status, Streaming};

use super::status;
use crate::context::{Context, CountedPuller, SharedContext};
use crate::settings::config::PurgedPull;
use stream::PullStream;

const ENCODING_HEADER: &str = "grpc-encoding";
/// The largest request, in bytes. A request contains only a cluster and a position.
const MAX_REQUEST_BYTES: usize = 4 << 10;

/// Answers `PullBinlogs`. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct PullService {
    context: SharedContext,
}

impl PullService {
    /// The path of the gRPC method.
    pub(crate) const PATH: &'static str = "/binlog.Pump/PullBinlogs";

    pub(crate) fn new(context: SharedContext) -> Self {
        PullService { context }
    }

    async fn answer<B>(self, request: Request<B>) -> Result<Response<Body>, Status>
    where
        B: HttpBody + Send + 'static,
        B::Error: Into<StdError>,
    {
        let mut timer = PullTimer::new(&self.context);
        // Like Go's gRPC server, compress the response if the request is compressed.
        let encoding = requested_encoding(request.headers())?;
        let request = read_request(request, encoding).await?;
        let after = self.start_position(&request).inspect_err(|_| timer.set_failed())?;
        self.check_capture_start(after).await.inspect_err(|_| timer.set_failed())?;
        tracing::info!(%after, "a drainer pulls binlogs");
        let stream = PullStream::new(self.context, after, encoding.is_some());
        let frames = unfold(Some((stream, timer)), next_frame);
        let mut response = Response::new(Body::new(StreamBody::new(frames)));
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        if encoding.is_some() {
            headers.insert(ENCODING_HEADER, HeaderValue::from_static("gzip"));
        }
        Ok(response)
    }

    /// Refuses a drainer whose checkpoint is before the start of the capture, unless another pump
    /// may have the changes.
    async fn check_capture_start(&self, after: CommitTs) -> Result<(), Status> {
        let Context { store, settings, registry, node, .. } = &*self.context;
        if let Some(captured) =
            self.context.captured_tables.describe(Range { after, through: CommitTs::MAX }).next()
        {
            return Err(Status::failed_precondition(format!(
                "the pump {captured}, but PullBinlogs asks for all tables: use our drainer"
            )));
        }
        let Some(through) =
            store.captured_after().filter(|start| CommitTs::ZERO < after && after < *start)
        else {
            return Ok(());
        };
        let pumps = registry
            .list_readable(NodeKind::Pump)
            .await
            .map_err(|e| Status::unavailable(e.to_string()))?;
        let is_replica = |pump: &NodeStatus| {
            pump.node_id != *node.id()
                && pump.state != NodeState::Offline
                && pump.captured_tables().is_none()
        };
        if settings.purged_pull == PurgedPull::Clamp || pumps.iter().any(is_replica) {
            tracing::warn!(%after, start = %through, "a drainer's checkpoint is before the start \
                of this pump's capture; it needs the changes in between from another pump");
            return Ok(());
        }
        tracing::error!(%after, start = %through, "refused a drainer, because its checkpoint is \
            before the start of the capture; copy the data again from a newer backup");
        Err(status::gap(&Gap { range: Range { after, through }, reason: GapReason::NotCaptured }))
    }

    fn start_position(&self, request: &PullBinlogReq) -> Result<CommitTs, Status> {
        if request.cluster_id != self.context.cluster.0 {
            return Err(status::wrong_cluster(
                request.cluster_id,
                self.context.cluster,
                Code::Unknown,
            ));
        }
        let offset = request.start_from.as_ref().map_or(0, |pos| pos.offset);
        // Like the Go implementation, treat a negative offset as 0.
        let after = CommitTs::new(u64::try_from(offset).unwrap_or(0));
        let safe_point = self.context.history.safe_point();
        if after >= safe_point {
            return Ok(after);
        }
        match self.context.settings.purged_pull {
            PurgedPull::Error => {
                tracing::error!(%after, %safe_point, "refused a drainer, because binlogs after its \
                    checkpoint are purged; copy the data again from a newer backup");
                Err(status::purged(safe_point))
            }
            PurgedPull::Clamp => {
                tracing::error!(%after, %safe_point, "drainer request a purged binlog TS, some \
                    binlog events may be loss");
                Ok(safe_point)
            }
        }
    }
}

impl<B> Service<Request<B>> for PullService
where
    B: HttpBody + Send + 'static,
    B::Error: Into<StdError>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut TaskContext<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        self.clone()
            .answer(request)
            .map(|answer| Ok(answer.unwrap_or_else(Status::into_http)))
            .boxed()
    }
}

fn requested_encoding(headers: &HeaderMap) -> Result<Option<CompressionEncoding>, Status> {
    match headers.get(ENCODING_HEADER).map(HeaderValue::as_bytes) {
        None | Some(b"identity") => Ok(None),
        Some(b"gzip") => Ok(Some(CompressionEncoding::Gzip)),
        Some(_) => Err(Status::unimplemented("unsupported compression; use gzip or none")),
    }
}

async fn read_request<B>(
    request: Request<B>,
    encoding: Option<CompressionEncoding>,
) -> Result<PullBinlogReq, Status>
where
    B: HttpBody + Send + 'static,
    B::Error: Into<StdError>,
{
    let decoder = SizedCodec::<PullBinlogResp, PullBinlogReq>::default().decoder();
    let mut messages =
        Streaming::new_request(decoder, request.into_body(), encoding, Some(MAX_REQUEST_BYTES));
    messages.message().await?.ok_or_else(|| Status::internal("the call contains no request"))
}

type Pull = (PullStream, PullTimer);

/// Returns the next bytes of a response, or the status at its end.
async fn next_frame(pull: Option<Pull>) -> Option<(Result<Frame<Bytes>, Status>, Option<Pull>)> {
    let (mut stream, mut timer) = pull?;
    let status = match stream.next().await {
        Ok(Some(bytes)) => return Some((Ok(Frame::data(bytes)), Some((stream, timer)))),
        Ok(None) => Status::ok(""),
        Err(status) => {
            tracing::warn!(%status, "stopped sending binlogs to a drainer because of an error");
            timer.set_failed();
            status
        }
    };
    // A status cannot be sent in the middle of a message, so abort the stream. The drainer gets the
    // status when it reconnects.
    if stream.is_unfinished() {
        return Some((Err(status), None));
    }
    let mut trailers = HeaderMap::new();
    Some((status.add_header(&mut trailers).map(|()| Frame::trailers(trailers)), None))
}

/// Records in the metrics how long a pull lasts, however it ends.
struct PullTimer {
    context: SharedContext,
    start: Duration,
    has_failed: bool,
    _counted: CountedPuller,
}

impl PullTimer {
    fn new(context: &SharedContext) -> Self {
        PullTimer {
            context: context.clone(),
            start: context.clock.monotonic(),
            has_failed: false,
            _counted: context.counts.count_puller(),
        }
    }

    fn set_failed(&mut self) {
        self.has_failed = true;
    }
}

impl Drop for PullTimer {
    fn drop(&mut self) {
        let label = if self.has_failed { "fail" } else { "succ" };
        let elapsed = self.context.elapsed_since(self.start);
        let histogram = &self.context.metrics.rpc_duration;
        histogram.with_label_values(&["PullBinlogs", label]).observe(elapsed.as_secs_f64());
    }
}
