//! Which pumps a stream asks to advance, and when. These pumps only note the requests.

use binlog_pump_client::MergedStream;
use binlog_testkit::{FakePump, eventually};
use binlog_types::CommitTs;

use crate::member;
use crate::stream::{options, read};

/// Waits for the last of `expected`. A pump gets its requests in order, so a needless one before it
/// would show.
async fn expect_requests(pump: &FakePump, expected: &[u64]) {
    let requests = || pump.state.lock().awaited_ends.clone();
    eventually("the pump is not asked", async || requests().last() >= expected.last()).await;
    assert_eq!(requests(), expected);
}

/// Drives a stream that cannot advance, until `until` is done.
async fn stand_still(stream: &mut MergedStream, until: impl Future<Output = ()>) {
    tokio::select! {
        batch = stream.next() => panic!("the stream has advanced: {batch:?}"),
        () = until => {}
    }
}

#[tokio::test]
async fn only_a_record_that_waits_causes_a_request() {
    let [busy, idle] = [FakePump::start("a").await, FakePump::start("b").await];
    busy.add([10, 30, 50]);
    idle.add([20, 40]);
    // A fake binlog.
    busy.state.lock().records.insert((80, 80), Default::default());
    busy.set_watermark(90);
    idle.set_watermark(60);
    let mut stream = MergedStream::new(options(0, None), vec![member(&busy), member(&idle)]);
    assert_eq!(read(&mut stream, 60).await, [10, 20, 30, 40, 50]);
    idle.set_watermark(95);
    assert!(read(&mut stream, 90).await.is_empty());

    busy.add([100]);
    busy.set_watermark(110);
    assert!(read(&mut stream, 95).await.is_empty());
    stand_still(&mut stream, expect_requests(&idle, &[100])).await;
    idle.set_watermark(105);
    assert_eq!(read(&mut stream, 105).await, [100]);

    stream.status().request_advance(CommitTs::new(200));
    expect_requests(&busy, &[200]).await;
    expect_requests(&idle, &[100, 200]).await;
}

#[tokio::test]
async fn a_pump_that_stands_still_is_asked_once() {
    let [other, stuck] = [FakePump::start("a").await, FakePump::start("b").await];
    other.set_watermark(5);
    stuck.set_watermark(5);
    let mut stream = MergedStream::new(options(0, None), vec![member(&other), member(&stuck)]);
    read(&mut stream, 5).await;
    let wanted = [10, 20, 30, 40];
    for (index, ts) in wanted.into_iter().enumerate() {
        stream.status().request_advance(CommitTs::new(ts));
        expect_requests(&other, &wanted[..=index]).await;
        expect_requests(&stuck, &[10]).await;
        other.set_watermark(ts);
    }
    stuck.set_watermark(15);
    expect_requests(&stuck, &[10, 40]).await;
}

#[tokio::test]
async fn an_end_in_the_future_hides_no_earlier_request() {
    let pump = FakePump::start("a").await;
    pump.set_watermark(5);
    let mut stream = MergedStream::new(options(0, Some(1000)), vec![member(&pump)]);
    read(&mut stream, 5).await;
    expect_requests(&pump, &[1000]).await;
    pump.state.lock().awaited_ends.clear();
    stream.status().request_advance(CommitTs::new(10));
    expect_requests(&pump, &[10]).await;
}
