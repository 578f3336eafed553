//! A store with very many gaps, which readers ask for with each move of the watermark.

use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use binlog_proto::store::ScanRequest;
use binlog_storage::{Commit, Error, Options, Store, Write, WriteCallback, WriteResult};
use binlog_types::{ClusterId, CommitTs, NodeId, StartTs, SystemClock};
use bytes::Bytes;

use crate::harness::{Client, TestPump};

const GAPS: u64 = 100_000;
const FOLLOWERS: usize = 3;

/// Adds late commits to the store of a stopped pump.
fn fill(dir: &std::path::Path, cluster: u64) {
    struct Count(Sender<usize>);
    impl WriteCallback for Count {
        fn completed(&self, results: Vec<(u64, WriteResult)>) {
            for (_, result) in &results {
                assert!(matches!(result, Err(Error::LateCommit { .. })), "{result:?}");
            }
            self.0.send(results.len()).unwrap();
        }
    }
    let options =
        Options::new(ClusterId(cluster), NodeId::new("pump-1").unwrap(), SystemClock::handle());
    let store = Store::open(dir, options).unwrap();
    let (sender, counts) = channel();
    let sink: Arc<dyn WriteCallback> = Arc::new(Count(sender));
    let late = |n: u64| {
        let start_ts = StartTs::new(10 * n);
        let commit_ts = CommitTs::new(10 * n + 5);
        (n, Write::Commit(Commit { start_ts, commit_ts, extra: Bytes::new() }))
    };
    store.submit((1..=GAPS).map(late).collect(), &sink);
    drop(sink);
    assert_eq!(counts.iter().sum::<usize>() as u64, GAPS);
    store.close().unwrap();
}

async fn time_of_transactions(client: &mut Client) -> Duration {
    let mut times = Vec::new();
    for _ in 0..83 {
        let begun = Instant::now();
        client.transaction(1, 10).await;
        times.push(begun.elapsed());
    }
    // Without the three slowest, because the machine may stall.
    times.sort();
    times[..80].iter().sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_do_not_slow_writers_where_there_are_many_gaps() {
    let mut pump = TestPump::start().await;
    let alone = time_of_transactions(&mut pump.client).await;
    let cluster = pump.client.hello.cluster_id;
    let root = pump.stop().await;
    fill(&root.data_dir().join("binlog"), cluster);
    let settings = crate::harness::config(&root);
    let mut pump = TestPump::start_with(root, settings).await;
    let after = pump.client.ts().await as u64;
    let mut followers = Vec::new();
    for _ in 0..FOLLOWERS {
        let mut client = Client::connect(&pump.addr).await;
        let scan =
            client.store.scan(ScanRequest { after, follow: true, ..Default::default() }).await;
        let mut scan = scan.unwrap().into_inner();
        followers
            .push(tokio::spawn(async move { while let Ok(Some(_)) = scan.message().await {} }));
    }
    let followed = time_of_transactions(&mut pump.client).await;
    println!("80 transactions: {alone:?} alone, {followed:?} beside followers and gaps");
    assert!(followed < 3 * alone + Duration::from_millis(500), "{followed:?} instead of {alone:?}");
    pump.stop().await;
    for follower in followers {
        follower.await.unwrap();
    }
}
