//! The pump's own page, and the metrics for alerts.

use std::sync::mpsc::channel;

use binlog_server::{FreeSpace, SpaceProbe};
use binlog_types::ByteSize;
use parking_lot::Mutex;

use crate::harness::{Root, TestPump, commit, config, prewrite};
use crate::http::{reply_with, request};

#[tokio::test(flavor = "multi_thread")]
async fn the_page_shows_a_gap_and_an_unresolved_prewrite_but_no_rows() {
    let mut pump = TestPump::start().await;
    let page = reply_with(&pump, "/", "<dt>Gaps</dt><dd>none").await;
    assert!(
        page.contains("text/html") && page.contains(">online<") && page.contains(">accepted<"),
        "{page}"
    );
    for file in ["/page.css", "/refresh.js"] {
        assert!(
            page.contains(file)
                && request(&pump.addr, "GET", file).await.starts_with("HTTP/1.1 200")
        );
    }
    let late = commit(&prewrite(pump.client.ts().await, 1, 10), pump.client.ts().await);
    let (commit_ts, _) = pump.client.transaction(1, 10).await;
    pump.client.pull(commit_ts - 1, commit_ts).await;
    let status = pump.client.send(&late).await.unwrap_err();
    assert!(status.message().contains("arrived too late"), "{status}");
    let unresolved = prewrite(pump.client.ts().await, 1, 10);
    pump.client.send(&unresolved).await.unwrap();

    let page = reply_with(&pump, "/", "the outcome of a prewrite that arrived").await;
    assert!(
        page.contains("binlogs are missing") && page.contains(&late.commit_ts.to_string()),
        "{page}"
    );
    assert!(!page.contains("xxx") && !page.contains("key-"), "{page}");
    let labels =
        format!("cluster_id=\"{}\",kind=\"pump\",node_id=\"pump-1\"", pump.client.hello.cluster_id);
    reply_with(&pump, "/metrics", &format!("\nbinlog_pump_gaps{{{labels}}} 1\n")).await;
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_answers_while_the_disk_is_full_and_then_hangs() {
    let root = Root::new();
    let mut settings = config(&root);
    settings.storage.stop_write_at_available_space = ByteSize(50);
    // The indexer measures the disk, too, and could take the only answer.
    settings.storage.index = false;
    let (answers, receiver) = channel();
    let receiver = Mutex::new(receiver);
    settings.space_probe =
        SpaceProbe::new(move |_| receiver.lock().recv().map_err(std::io::Error::other));
    answers.send(FreeSpace { available: 40, capacity: 1000 }).unwrap();
    let pump = TestPump::start_with(root, settings).await;

    let page = reply_with(&pump, "/", "40 B of 1000 B").await;
    assert!(page.contains("The disk is full") && page.contains(">refused<"), "{page}");
    reply_with(&pump, "/", "Cannot read the disk, so its figures are out of date: no answer for")
        .await;
    let metrics = request(&pump.addr, "GET", "/metrics").await;
    for name in ["binlog_pump_ready{", "binlog_node_disk_room_bytes{"] {
        assert!(
            metrics.lines().any(|line| line.starts_with(name) && line.ends_with("} 0")),
            "{metrics}"
        );
    }
    drop(answers);
    pump.stop().await;
}
