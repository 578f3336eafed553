//! Streams to stores of different versions.

use std::future::ready;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use binlog_capture::{FeedMessage, KeyRange, Method, Request, StoreStream};
use binlog_proto::cdcpb::change_data_request::Request as Kind;
use binlog_proto::cdcpb::change_data_server::{ChangeData, ChangeDataServer};
use binlog_proto::cdcpb::{ChangeDataEvent, ChangeDataRequest, ResolvedTs};
use binlog_proto::metapb::RegionEpoch;
use binlog_types::{ClusterId, CommitTs};
use futures::{Stream, StreamExt as _};
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::{Channel, Endpoint, Server};
use tonic::{Code, Request as Call, Response, Status, Streaming};

/// Answers each request with its region, and `Deregister` with the timestamp 0.
#[derive(Debug)]
struct Store {
    knows_v2: bool,
}

type Answers = Pin<Box<dyn Stream<Item = Result<ChangeDataEvent, Status>> + Send>>;

async fn answer(call: Call<Streaming<ChangeDataRequest>>) -> Result<Response<Answers>, Status> {
    let mut requests = call.into_inner();
    // Like TiKV, answer only after the first request.
    let first = requests.message().await?.unwrap();
    let requests = futures::stream::once(async { Ok(first) }).chain(requests);
    Ok(Response::new(Box::pin(requests.map(|request| {
        let ChangeDataRequest { header, region_id, request_id, checkpoint_ts, request, .. } =
            request?;
        assert_eq!(header.unwrap().cluster_id, 7);
        let ts = if matches!(request, Some(Kind::Deregister(_))) { 0 } else { checkpoint_ts };
        let resolved_ts = Some(ResolvedTs { regions: vec![region_id], ts, request_id });
        Ok(ChangeDataEvent { events: Vec::new(), resolved_ts })
    }))))
}

#[tonic::async_trait]
impl ChangeData for Store {
    type EventFeedStream = Answers;
    type EventFeedV2Stream = Answers;

    async fn event_feed(
        &self,
        call: Call<Streaming<ChangeDataRequest>>,
    ) -> Result<Response<Answers>, Status> {
        answer(call).await
    }

    async fn event_feed_v2(
        &self,
        call: Call<Streaming<ChangeDataRequest>>,
    ) -> Result<Response<Answers>, Status> {
        let features = call.metadata().get("features").map(|value| value.to_str().unwrap());
        if !self.knows_v2 || features != Some("stream-multiplexing") {
            return Err(Status::unimplemented("unknown method"));
        }
        answer(call).await
    }
}

async fn start(knows_v2: bool) -> Channel {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address: SocketAddr = listener.local_addr().unwrap();
    let server = Server::builder().add_service(ChangeDataServer::new(Store { knows_v2 }));
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    Endpoint::from_shared(format!("http://{address}")).unwrap().connect_lazy()
}

fn request() -> Request {
    Request {
        store: 1,
        region: 5,
        epoch: RegionEpoch::default(),
        range: KeyRange::of_table(1),
        request_id: 3,
        after: CommitTs::new(40),
    }
}

async fn next(
    messages: &mut (impl Stream<Item = Result<FeedMessage, Status>> + Unpin),
) -> Result<(Vec<u64>, u64, u64), Code> {
    let message =
        tokio::time::timeout(Duration::from_secs(20), messages.next()).await.unwrap().unwrap();
    let resolved = message.map_err(|status| status.code())?.resolved_ts.unwrap();
    Ok((resolved.regions, resolved.request_id, resolved.ts))
}

#[tokio::test]
async fn a_subscription_begins_and_ends() {
    let (stream, messages) =
        StoreStream::open(ready(Ok(start(true).await)), ClusterId(7), Method::V2);
    let mut messages = Box::pin(messages);
    stream.subscribe(&request());
    assert_eq!(next(&mut messages).await, Ok((vec![5], 3, 40)));
    assert!(stream.unsubscribe(5, 3));
    assert_eq!(next(&mut messages).await, Ok((vec![5], 3, 0)));
    drop(stream);
    assert!(messages.next().await.is_none());
}

#[tokio::test]
async fn old_stores_have_only_the_first_method() {
    let store = start(false).await;
    let (stream, messages) = StoreStream::open(ready(Ok(store.clone())), ClusterId(7), Method::V2);
    stream.subscribe(&request());
    assert_eq!(next(&mut Box::pin(messages)).await, Err(Code::Unimplemented));

    let (stream, messages) = StoreStream::open(ready(Ok(store)), ClusterId(7), Method::V1);
    stream.subscribe(&request());
    assert_eq!(next(&mut Box::pin(messages)).await, Ok((vec![5], 3, 40)));
    assert!(!stream.unsubscribe(5, 3));
}
