//! Clients that announce more than they send, send slowly, or compress much into little must not
//! disturb the others.

use std::time::Duration;

use axum::body::Body;
use binlog_testkit::eventually;
use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream};
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper::{Request, Response, body::Incoming};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tonic::codec::CompressionEncoding::Gzip;

use crate::harness::{Client, TestPump, prewrite};
use crate::http::storage_metric;

const MIB: usize = 1 << 20;

/// Sends arbitrary bytes as `WriteBinlog`.
pub(crate) struct RawClient {
    requests: SendRequest<Body>,
    uri: String,
}

impl RawClient {
    pub(crate) async fn connect(addr: &str) -> Self {
        let stream = tokio::net::TcpStream::connect(addr).await.unwrap();
        let (requests, connection) =
            handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
        tokio::spawn(connection);
        RawClient { requests, uri: format!("http://{addr}/binlog.Pump/WriteBinlog") }
    }

    /// Announces `length` bytes, sends `pieces`, and then stops. Returns the text of the error.
    pub(crate) fn write<P>(&self, length: usize, pieces: P) -> JoinHandle<String>
    where
        P: Stream<Item = Bytes> + Send + 'static,
    {
        let prefix = [&[0][..], &u32::try_from(length).unwrap().to_be_bytes()].concat();
        let body = stream::iter([prefix.into()]).chain(pieces).chain(stream::pending());
        let request = Request::post(&self.uri)
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(Body::from_stream(body.map(Ok::<_, std::io::Error>)))
            .unwrap();
        let mut requests = self.requests.clone();
        tokio::spawn(async move {
            let response: Response<Incoming> = requests.send_request(request).await.unwrap();
            response.headers()["grpc-message"].to_str().unwrap().replace("%20", " ")
        })
    }
}

/// Writes prewrites of these sizes. All must be stored before a TiDB would give up.
async fn writes_are_stored(client: &mut Client, sizes: &[usize]) {
    for bytes in sizes {
        let prewrite = prewrite(client.ts().await, 1, *bytes);
        match timeout(Duration::from_secs(15), client.send(&prewrite)).await {
            Ok(written) => written.unwrap(),
            Err(_) => panic!("{bytes} bytes wait for a client that does not send"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_that_send_little_or_slowly_keep_nobody_waiting() {
    let mut pump = TestPump::start().await;
    let client = RawClient::connect(&pump.addr).await;
    let announced: Vec<_> = (0..100).map(|_| client.write(300 * MIB, stream::empty())).collect();
    let piece = Bytes::from(vec![0; MIB]);
    // 10 MiB/s.
    let slowly = stream::repeat(piece.clone()).then(|piece| async {
        tokio::time::sleep(Duration::from_millis(100)).await;
        piece
    });
    let slow = client.write(300 * MIB, slowly);
    tokio::time::sleep(Duration::from_millis(500)).await;
    writes_are_stored(&mut pump.client, &[100, 20 << 10, 20 * MIB]).await;
    assert!(announced.iter().all(|request| !request.is_finished()) && !slow.is_finished());

    // Now they hold the whole budget, and more of them wait.
    let half = piece.slice(..MIB / 2);
    // One connection has at most 256 requests.
    let clients = [client, RawClient::connect(&pump.addr).await];
    let stopped: Vec<_> =
        (0..300).map(|n| clients[n % 2].write(MIB, stream::iter([half.clone()]))).collect();
    let any_is_refused = || stopped.iter().any(JoinHandle::is_finished);
    let is_full = async || storage_metric(&pump.addr, "queued_bytes").await >= (300 + 255) * MIB;
    eventually("the budget does not fill", async || any_is_refused() || is_full().await).await;
    writes_are_stored(&mut pump.client, &[20 << 10, 4 * MIB]).await;
    eventually("no request is refused", async || any_is_refused()).await;
    for refused in stopped.into_iter().filter(JoinHandle::is_finished) {
        assert!(refused.await.unwrap().starts_with("the request arrived too slowly"));
    }
    for left in announced.iter().chain([&slow]) {
        left.abort();
    }
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_unpack_to_too_much_are_refused() {
    let mut pump = TestPump::start().await;
    pump.client.pump = pump.client.pump.clone().send_compressed(Gzip);
    writes_are_stored(&mut pump.client, &[100, 10 * MIB]).await;
    let bomb = prewrite(pump.client.ts().await, 1, 40 * MIB);
    let refused = pump.client.send(&bomb).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::ResourceExhausted);
    assert!(refused.message().contains("received message larger than max"), "{refused}");
    pump.stop().await;
}
