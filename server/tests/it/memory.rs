//! The pump's memory stays limited, whatever its clients do.

use std::path::Path;
use std::time::Duration;

use binlog_proto::binlog::{Pos, PullBinlogReq};
use binlog_testkit::Process;
use futures::future::join_all;
use tokio::time::timeout;
use tonic::codec::CompressionEncoding::Gzip;

use crate::harness::{Client, Root, text};
use crate::http::storage_metric;
use crate::requests::RawClient;

const PATIENCE: Duration = Duration::from_secs(120);
const MIB: usize = 1 << 20;
const LARGE: usize = 48 * MIB;
const DRAINERS: usize = 8;
/// The time limit for all readers. A drainer that stops reading must not delay the others by a
/// timeout of its own.
const READ_TIMEOUT: Duration = Duration::from_secs(50);

/// `cargo test` runs these tests as threads of one process. They would disturb each other.
static ONE_AT_A_TIME: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

async fn start(root: &Root, port: u16) -> (Process, Client) {
    start_within(root, port, "unlimited").await
}

/// `limit` is the process's address space, in KiB.
async fn start_within(root: &Root, port: u16, limit: &str) -> (Process, Client) {
    let addr = format!("127.0.0.1:{port}");
    let file = root.0.path().join("pump.toml");
    std::fs::write(&file, "[storage]\nstop-write-at-available-space = \"0\"\n").unwrap();
    let limited = format!("ulimit -v {limit}; exec \"$0\" \"$@\"");
    let settings = [
        ["-config", &text(&file)],
        ["-addr", &addr],
        ["-cluster-dir", &text(&root.cluster_dir())],
        ["-data-dir", &text(&root.data_dir())],
    ];
    let args = [&["-c", &limited, env!("CARGO_BIN_EXE_pump")], settings.as_flattened()].concat();
    let mut process = Process::start(Path::new("/bin/sh"), &args).unwrap();
    process.wait_for_output("pump is online", PATIENCE).unwrap();
    (process, Client::connect(&addr).await)
}

/// The memory that the pump uses now, in bytes.
async fn memory_in_use(addr: &str) -> usize {
    let reply = crate::http::request(addr, "GET", "/metrics").await;
    let line =
        reply.lines().find_map(|line| line.strip_prefix("go_memstats_alloc_bytes ")).unwrap();
    line.parse::<f64>().unwrap() as usize
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pulling_a_large_transaction_needs_little_memory_and_stuck_drainers_delay_nobody() {
    let _alone = ONE_AT_A_TIME.lock().await;
    let root = Root::new();
    let port = binlog_testkit::free_port();
    let (mut process, mut client) = start(&root, port).await;
    let mut expected = Vec::new();
    let mut last = 0;
    for bytes in [LARGE, 2 * MIB, 2 * MIB, LARGE] {
        let (commit_ts, joined) = client.transaction(1, bytes).await;
        expected.push(joined.len());
        last = commit_ts;
    }
    // Writing has left some memory allocated, so start counting here.
    assert!(process.stop(PATIENCE).unwrap().success());
    let (_process, client) = start(&root, port).await;
    let addr = format!("127.0.0.1:{port}");
    let before = memory_in_use(&addr).await;

    // Some readers take the start of the first message, and then nothing until the others are done.
    let mut stuck = Vec::new();
    for _ in 0..DRAINERS {
        let start_from = Some(Pos { suffix: 0, offset: 0 });
        let request = PullBinlogReq { cluster_id: client.hello.cluster_id, start_from };
        stuck.push(
            Client::connect(&addr).await.pump.pull_binlogs(request).await.unwrap().into_inner(),
        );
    }
    // Each reader has its own connection, because readers on one connection share its window.
    let drainers = join_all((0..DRAINERS).map(|_| Client::connect(&addr))).await;
    let reads = drainers.into_iter().enumerate().map(|(number, mut drainer)| async move {
        if number % 2 == 0 {
            drainer.pump = drainer.pump.send_compressed(Gzip).accept_compressed(Gzip);
        }
        drainer.pull(0, last).await
    });
    let mut reading = std::pin::pin!(timeout(READ_TIMEOUT, join_all(reads)));
    let mut peak = 0;
    let all = loop {
        tokio::select! {
            all = &mut reading => break all.expect("some drainer starves"),
            now = memory_in_use(&addr) => peak = peak.max(now.saturating_sub(before)),
        }
    };
    for pulled in all {
        assert_eq!(pulled.iter().map(bytes::Bytes::len).collect::<Vec<_>>(), expected);
    }
    println!("{} MiB more than before", peak / MIB);
    assert!(peak < LARGE, "{} MiB more than before", peak / MIB);
    // A reader that continues later misses nothing.
    let answer = stuck.remove(0).message().await.unwrap().unwrap();
    assert_eq!(answer.entity.unwrap().payload.len(), expected[0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_prewrites_wait_for_the_memory_budget() {
    let _alone = ONE_AT_A_TIME.lock().await;
    const WRITERS: usize = 20;
    /// The budget for requests.
    const BUDGET: usize = 256 * MIB;
    /// Several times the prewrites that are stored but not flushed yet.
    const STORE_MEMORY: usize = 1280 * MIB;
    let root = Root::new();
    let port = binlog_testkit::free_port();
    let (_process, mut client) = start(&root, port).await;
    let addr = format!("127.0.0.1:{port}");
    let before = memory_in_use(&addr).await;
    let mut prewrites = Vec::new();
    for _ in 0..WRITERS {
        prewrites.push(crate::harness::prewrite(client.ts().await, 1, LARGE));
    }
    // Half of them use one connection. Those that wait must not block those that are being sent.
    let mut writers = Vec::new();
    for n in 0..WRITERS {
        writers.push(if n % 2 == 0 { client.clone() } else { Client::connect(&addr).await });
    }
    let sent = join_all(writers.iter_mut().zip(&prewrites).map(|(writer, p)| writer.send(p)));
    let mut sending = std::pin::pin!(timeout(PATIENCE, sent));
    let mut peak = 0;
    let mut queued = 0;
    let answers = loop {
        tokio::select! {
            answers = &mut sending => break answers.expect("some writer starves"),
            now = memory_in_use(&addr) => {
                peak = peak.max(now.saturating_sub(before));
                queued = queued.max(storage_metric(&addr, "queued_bytes").await);
                // A small prewrite does not wait.
                let p = crate::harness::prewrite(client.ts().await, 1, 100);
                let answer = timeout(Duration::from_secs(20), client.send(&p)).await;
                answer.expect("a small one starves").unwrap();
            }
        }
    };
    assert!(answers.iter().all(Result::is_ok), "{answers:?}");
    println!("{} MiB more than before, {} MiB of it requests", peak / MIB, queued / MIB);
    assert!(queued > LARGE && queued <= BUDGET, "{} MiB queued", queued / MIB);
    // The store also has memory for prewrites that it is about to flush, however many wait.
    assert!(peak < BUDGET + STORE_MEMORY, "{} MiB more than before", peak / MIB);
    assert_eq!(storage_metric(&addr, "queued_bytes").await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_requests_need_little_memory() {
    let _alone = ONE_AT_A_TIME.lock().await;
    const WRITERS: usize = 1500;
    /// The budget for requests, and the same again for what clients have sent of waiting ones.
    const LIMIT: usize = 512 * MIB;
    let root = Root::new();
    let port = binlog_testkit::free_port();
    let (_process, mut client) = start(&root, port).await;
    let addr = format!("127.0.0.1:{port}");
    let before = memory_in_use(&addr).await;
    let writer = RawClient::connect(&addr).await;
    // Send all but the last byte.
    let piece = bytes::Bytes::from(vec![0; MIB - 1]);
    let waiting: Vec<_> =
        (0..WRITERS).map(|_| writer.write(MIB, futures::stream::iter([piece.clone()]))).collect();
    let mut peak = 0;
    for _ in 0..20 {
        let p = crate::harness::prewrite(client.ts().await, 1, 100 << 10);
        timeout(Duration::from_secs(5), client.send(&p))
            .await
            .expect("another client starves")
            .unwrap();
        peak = peak.max(memory_in_use(&addr).await.saturating_sub(before));
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    println!("{} MiB more than before", peak / MIB);
    assert!(peak < LIMIT, "{} MiB more than before", peak / MIB);
    waiting.iter().for_each(tokio::task::JoinHandle::abort);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_memory_cannot_hold_is_refused() {
    let _alone = ONE_AT_A_TIME.lock().await;
    let root = Root::new();
    let port = binlog_testkit::free_port();
    let (_process, mut client) = start_within(&root, port, "4000000").await;
    let raw = RawClient::connect(&format!("127.0.0.1:{port}")).await;
    let first_bytes = futures::stream::iter([bytes::Bytes::from(vec![0; 32 << 10])]);
    let refused =
        timeout(PATIENCE, raw.write(u32::MAX as usize, first_bytes)).await.unwrap().unwrap();
    assert_eq!(refused, "there is no memory for a request of 4294967295 bytes");
    client.transaction(1, 100).await;
}
