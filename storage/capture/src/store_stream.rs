//! The bidirectional gRPC stream to a TiKV store, which carries subscription requests and changes.

use binlog_types::ClusterId;
use futures::stream::{self, Stream, TryStreamExt as _};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::client::Grpc;
use tonic::codec::CompressionEncoding;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tonic::{Request as Call, Response, Status};

use crate::coverage::Request;
use crate::message::FeedMessage;
use binlog_proto::SizedCodec;
use binlog_proto::cdcpb::change_data_request::{Deregister, Register, Request as RequestKind};
use binlog_proto::cdcpb::{ChangeDataRequest, ExtraOp, Header};

/// The TiCDC version that this client reports to TiKV. For clients from 4.0.8 on, TiKV batches the
/// resolved timestamps of many regions into one message.
const TICDC_VERSION: &str = "6.5.0";

/// A method of TiKV's change feed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Method {
    /// `EventFeedV2`. TiKV has it from 7.3 on. Earlier versions end the stream with the code
    /// `Unimplemented`.
    #[default]
    V2,
    /// `EventFeed`. All versions have it, but it cannot end a single subscription.
    V1,
}

/// Sends requests to a store. The stream ends when this is dropped.
#[derive(Debug)]
pub struct StoreStream {
    requests: UnboundedSender<ChangeDataRequest>,
    method: Method,
    cluster: ClusterId,
}

impl StoreStream {
    /// Opens a stream to a store. Returns at once. If the store cannot be reached, the returned
    /// stream yields the error and ends.
    pub fn open(
        channel: impl Future<Output = Result<Channel, Status>> + Send + 'static,
        cluster: ClusterId,
        method: Method,
    ) -> (Self, impl Stream<Item = Result<FeedMessage, Status>> + Send + 'static) {
        let (requests, receiver) = unbounded_channel();
        let mut call = Call::new(UnboundedReceiverStream::new(receiver));
        // TiKV responds only after the first request, so do not await the response here.
        let answer = async move {
            let mut client = Grpc::new(channel.await?)
                // One message holds all changes of a command, regardless of their size.
                .max_decoding_message_size(usize::MAX)
                .accept_compressed(CompressionEncoding::Gzip)
                .accept_compressed(CompressionEncoding::Deflate);
            let path = match method {
                Method::V2 => {
                    let features = MetadataValue::from_static("stream-multiplexing");
                    call.metadata_mut().insert("features", features);
                    "/cdcpb.ChangeData/EventFeedV2"
                }
                Method::V1 => "/cdcpb.ChangeData/EventFeed",
            };
            client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
            let codec = SizedCodec::<ChangeDataRequest, FeedMessage>::default();
            let answer = client.streaming(call, PathAndQuery::from_static(path), codec).await;
            answer.map(Response::into_inner)
        };
        (StoreStream { requests, method, cluster }, stream::once(answer).try_flatten())
    }

    /// Requests a subscription.
    pub fn subscribe(&self, request: &Request) {
        self.send(ChangeDataRequest {
            region_id: request.region,
            region_epoch: Some(request.epoch),
            checkpoint_ts: request.after.raw(),
            start_key: request.range.start.clone(),
            end_key: request.range.end.clone(),
            request_id: request.request_id,
            extra_op: ExtraOp::ReadOldValue as i32,
            request: Some(RequestKind::Register(Register {})),
            ..ChangeDataRequest::default()
        });
    }

    /// Ends a subscription. Returns false if the store does not support that, in which case the
    /// caller must close the stream.
    #[must_use]
    pub fn unsubscribe(&self, region: u64, request_id: u64) -> bool {
        if self.method == Method::V1 {
            return false;
        }
        self.send(ChangeDataRequest {
            region_id: region,
            request_id,
            request: Some(RequestKind::Deregister(Deregister {})),
            ..ChangeDataRequest::default()
        });
        true
    }

    fn send(&self, request: ChangeDataRequest) {
        let header = Header { cluster_id: self.cluster.0, ticdc_version: TICDC_VERSION.to_owned() };
        // Ignore a failed send: the stream of messages reports why it has ended.
        let _ = self.requests.send(ChangeDataRequest { header: Some(header), ..request });
    }
}
