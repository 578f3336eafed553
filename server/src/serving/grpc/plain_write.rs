//! A fast path that bypasses tonic for uncompressed `WriteBinlog` requests, which is what TiDB
//! sends.
//!
//! tonic would copy the start of the message twice, into a buffer of up to twice its size. Here the
//! message is copied once, and the store keeps a slice of that buffer.

use std::convert::Infallible;

use axum::http::{HeaderMap, HeaderName, HeaderValue, Response, header};
use binlog_proto::binlog::WriteBinlogReq;
use bytes::Bytes;
use http_body_util::StreamBody;
use hyper::body::{Frame, Incoming};
use prost::Message as _;
use tonic::Status;
use tonic::body::Body;

use super::pump::PumpService;
use crate::serving::budget::{Budget, Client};
use crate::serving::request_body::RequestBody;

const STATUS_HEADER: HeaderName = HeaderName::from_static("grpc-status");
/// A successful `WriteBinlogResp` encodes to zero bytes, so this is just the gRPC prefix.
const EMPTY_MESSAGE: &[u8] = &[0; 5];

/// Handles the uncompressed writes of one service thread.
#[derive(Debug)]
pub(crate) struct PlainWriteService {
    pub(crate) pump: PumpService,
    pub(crate) budget: Budget,
    pub(crate) max_message_bytes: usize,
}

impl PlainWriteService {
    /// The path of the gRPC method.
    pub(crate) const PATH: &'static str = "/binlog.Pump/WriteBinlog";

    pub(crate) async fn answer(&self, body: Incoming, client: &Client) -> Response<Body> {
        self.write(body, client).await.map_or_else(Status::into_http, |()| success())
    }

    async fn write(&self, body: Incoming, client: &Client) -> Result<(), Status> {
        let (body, permit) =
            RequestBody::open(body, &self.budget, client).await.map_err(Status::from_error)?;
        let message = body.into_plain_message(self.max_message_bytes).await?;
        let request =
            WriteBinlogReq::decode(message).map_err(|error| Status::internal(error.to_string()))?;
        self.pump.answer_write(request, permit).await
    }
}

fn success() -> Response<Body> {
    let mut trailers = HeaderMap::new();
    trailers.insert(STATUS_HEADER, HeaderValue::from_static("0"));
    let frames = [Frame::data(Bytes::from_static(EMPTY_MESSAGE)), Frame::trailers(trailers)];
    let frames = futures::stream::iter(frames.map(Ok::<_, Infallible>));
    let mut response = Response::new(Body::new(StreamBody::new(frames)));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}
