//! Checks the Go implementation's method `PullBinlogs`.

use std::time::Duration;

use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::{Binlog, BinlogType, Pos, PullBinlogReq};
use prost::Message as _;
use tokio::time::timeout;
use tonic::codec::CompressionEncoding;
use tonic::transport::Endpoint;

const PATIENCE: Duration = Duration::from_secs(30);

/// Checks that `PullBinlogs` behaves as drainers expect. After `after`, it must return exactly the
/// `expected` binlogs, followed by fake binlogs.
///
/// # Panics
/// When the pump breaks a rule.
pub async fn keeps_pull_contract(host: &str, cluster_id: u64, after: i64, expected: &[Binlog]) {
    let channel =
        Endpoint::from_shared(format!("http://{host}")).expect("an address").connect().await;
    let plain =
        PumpClient::new(channel.expect("the pump answers")).max_decoding_message_size(usize::MAX);
    let gzip = plain
        .clone()
        .send_compressed(CompressionEncoding::Gzip)
        .accept_compressed(CompressionEncoding::Gzip);
    let request = |cluster_id, offset| PullBinlogReq {
        cluster_id,
        start_from: Some(Pos { suffix: 0, offset }),
    };
    let refused = gzip.clone().pull_binlogs(request(cluster_id + 1, after)).await;
    let refused = refused.expect_err("a pull from another cluster");
    assert!(refused.message().starts_with("cluster ID are mismatch, "), "{refused}");

    // The start position is exclusive.
    let middle = expected.get(expected.len() / 2).map_or(after, |binlog| binlog.commit_ts);
    for (client, after) in [(&plain, after), (&gzip, after), (&gzip, middle)] {
        let mut stream = client
            .clone()
            .pull_binlogs(request(cluster_id, after))
            .await
            .expect("a pull")
            .into_inner();
        let mut expected = expected.iter().filter(|binlog| binlog.commit_ts > after).peekable();
        let mut last = after;
        loop {
            let answer = timeout(PATIENCE, stream.message())
                .await
                .expect("the stream goes on")
                .expect("a pull");
            let entity = answer.and_then(|answer| answer.entity).expect("the stream has no end");
            let binlog = Binlog::decode(entity.payload.clone()).expect("the payload is a binlog");
            let meta = entity.meta.expect("an entity has its timestamps");
            assert_eq!((meta.start_ts, meta.commit_ts), (binlog.start_ts, binlog.commit_ts));
            assert_eq!(entity.pos, Some(Pos::default()), "an entity has an empty position");
            let shared = expected.peek().is_some_and(|next| next.commit_ts == last);
            assert!(
                binlog.commit_ts > last || shared,
                "commit_ts {} came after {last}",
                binlog.commit_ts
            );
            last = binlog.commit_ts;
            if binlog.start_ts == binlog.commit_ts {
                assert_eq!(binlog.tp(), BinlogType::Rollback, "a fake binlog is a rollback");
                let due = expected.peek().is_some_and(|next| next.commit_ts <= last);
                assert!(!due, "a fake binlog at {last} passed a transaction");
                if expected.peek().is_none() {
                    break;
                }
                continue;
            }
            let next = expected.next().expect("a binlog that nobody wrote, or one that came twice");
            let same = Binlog { prewrite_key: next.prewrite_key.clone(), ..binlog } == *next;
            assert!(same, "the binlog at {last} is not what was written");
        }
    }
}
