//! The merged stream over connections that break, pumps that come and go, and a budget that is too
//! small.

use std::sync::Arc;
use std::time::Duration;

use binlog_pump_client::{
    Error, LastSeenStore, Member, MergedStream, PumpClient, ReaderState, RecordBatch,
    SchemaFetcher, StreamOptions,
};
use binlog_testkit::FakePump;
use binlog_types::{ClusterId, CommitTs, Gap, NodeId, Range, SchemaVersion, StoreUuid};
use parking_lot::Mutex;
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use crate::member;

pub(crate) fn options(after: u64, through: Option<u64>) -> StreamOptions {
    StreamOptions {
        cluster: ClusterId(7),
        after: CommitTs::new(after),
        through: through.map(CommitTs::new),
        memory_budget: 16 << 20,
        ..StreamOptions::default()
    }
}

fn commits(batch: &RecordBatch) -> Vec<u64> {
    batch.records.iter().map(|r| r.commit_ts.raw()).collect()
}

/// Reads until everything through `through` came.
pub(crate) async fn read(stream: &mut MergedStream, through: u64) -> Vec<u64> {
    let mut all = Vec::new();
    loop {
        let batch = timeout(Duration::from_secs(20), stream.next())
            .await
            .expect("the stream stands still")
            .unwrap();
        all.extend(commits(&batch));
        if batch.complete_through.raw() >= through {
            return all;
        }
    }
}

async fn stop(stream: &mut MergedStream) -> Error {
    loop {
        match timeout(Duration::from_secs(20), stream.next())
            .await
            .expect("the stream stands still")
        {
            Ok(_) => {}
            Err(error) => return error,
        }
    }
}

#[tokio::test]
async fn a_range_of_two_pumps_comes_in_order() {
    let a = FakePump::start("a").await;
    let b = FakePump::start("b").await;
    a.state.lock().fragment = 5;
    a.add([10, 30, 50, 70]);
    b.add([20, 30, 60]);
    a.set_watermark(80);
    b.set_watermark(65);
    let mut stream = MergedStream::new(options(10, Some(60)), vec![member(&a), member(&b)]);
    let mut all = Vec::new();
    loop {
        let batch = stream.next().await.unwrap();
        all.extend(batch.records.iter().map(|r| String::from_utf8(r.payload.to_vec()).unwrap()));
        if batch.is_last {
            assert_eq!(batch.complete_through.raw(), 60);
            break;
        }
    }
    let expected: Vec<String> =
        [20, 30, 50, 60].iter().map(|c| format!("payload of {c} ")).collect();
    assert_eq!(all, expected);
}

/// What lies before an unfinished record is complete, and the merge goes on with it; the record
/// itself comes once, and whole.
#[tokio::test]
async fn a_connection_may_break_within_a_record() {
    let a = FakePump::start("a").await;
    let b = FakePump::start("b").await;
    a.state.lock().fragment = 5;
    a.state.lock().break_at = Some((50, 49, 2));
    a.add([10, 50, 70]);
    b.add([20, 60]);
    a.set_watermark(80);
    b.set_watermark(80);
    let mut stream = MergedStream::new(options(0, None), vec![member(&a), member(&b)]);
    assert_eq!(read(&mut stream, 80).await, [10, 20, 50, 60, 70]);
    assert_eq!(a.state.lock().break_at, None, "it did break");
}

/// Several transactions share a commit_ts, and the connection breaks between them, or within one of
/// them. Each comes once.
#[tokio::test]
async fn a_connection_may_break_between_records_of_one_commit_ts() {
    let starts = [41, 43, 45, 47];
    for (start, fragment) in starts.into_iter().flat_map(|start| [(start, 0), (start, 1)]) {
        let a = FakePump::start("a").await;
        let b = FakePump::start("b").await;
        {
            let mut a = a.state.lock();
            let mut b = b.state.lock();
            a.fragment = 5;
            b.fragment = 5;
            // The third one is in both pumps.
            for (state, starts) in [(&mut a, &[41, 45, 47][..]), (&mut b, &[43, 45])] {
                for start in starts {
                    state.records.insert((50, *start), format!("payload {start}").into());
                }
            }
            let state = if start == 43 { &mut b } else { &mut a };
            state.break_at = Some((50, start, fragment));
        }
        a.add([10, 70]);
        b.add([20, 60]);
        a.set_watermark(80);
        b.set_watermark(80);
        let mut stream = MergedStream::new(options(0, Some(75)), vec![member(&a), member(&b)]);
        let mut all = Vec::new();
        loop {
            let batch = timeout(Duration::from_secs(20), stream.next())
                .await
                .expect("the stream stands still")
                .unwrap();
            all.extend(
                batch.records.iter().map(|record| (record.commit_ts.raw(), record.start_ts.raw())),
            );
            if batch.is_last {
                break;
            }
        }
        assert_eq!(
            all,
            [(10, 9), (20, 19), (50, 41), (50, 43), (50, 45), (50, 47), (60, 59), (70, 69)]
        );
        assert!(
            a.state.lock().break_at.is_none() && b.state.lock().break_at.is_none(),
            "it did break"
        );
    }
}

#[tokio::test]
async fn a_bounded_range_waits_for_the_watermark() {
    let a = FakePump::start("a").await;
    a.add([10, 20]);
    a.set_watermark(15);
    let mut stream = MergedStream::new(options(0, Some(18)), vec![member(&a)]);
    let first = stream.next().await.unwrap();
    assert!(!first.is_last);
    let waiting = timeout(Duration::from_millis(200), stream.next()).await;
    assert!(matches!(waiting, Err(Elapsed { .. })), "{waiting:?}");
    a.set_watermark(30);
    let last = stream.next().await.unwrap();
    assert_eq!((commits(&last), last.complete_through.raw(), last.is_last), (vec![], 18, true));
}

#[tokio::test]
async fn following_survives_a_restart_of_the_pump() {
    let a = FakePump::start("a").await;
    let b = FakePump::start("b").await;
    a.add((1..50).map(|n| n * 10));
    a.set_watermark(300);
    b.set_watermark(10_000);
    let mut stream = MergedStream::new(options(0, None), vec![member(&a), member(&b)]);
    let mut all = read(&mut stream, 300).await;
    a.down().await;
    let waiting = timeout(Duration::from_millis(300), stream.next()).await;
    assert!(matches!(waiting, Err(Elapsed { .. })), "b alone must not move the stream");
    assert!(stream.status().waits_for().contains("pump a"), "{}", stream.status().waits_for());
    let a = a.up().await;
    a.set_watermark(495);
    all.extend(read(&mut stream, 495).await);
    assert_eq!(all, (1..50).map(|n| n * 10).collect::<Vec<u64>>());
}

#[tokio::test]
async fn another_store_at_the_same_place_is_a_typed_stop() {
    let a = FakePump::start("a").await;
    a.add([10]);
    a.set_watermark(20);
    let mut stream = MergedStream::new(options(0, None), vec![member(&a)]);
    assert_eq!(read(&mut stream, 20).await, [10]);
    a.down().await;
    a.state.lock().uuid = 2;
    let _a = a.up().await;
    let error = stop(&mut stream).await;
    assert!(matches!(error, Error::WrongStore { .. }), "{error}");
}

/// Knows a store, and accepts what it is told to.
#[derive(Debug, Default)]
struct TestState {
    known: Mutex<Option<LastSeenStore>>,
    store: Option<StoreUuid>,
    gap: Option<(NodeId, Range)>,
}

impl ReaderState for TestState {
    fn last_seen_store(&self, _: &NodeId) -> Option<LastSeenStore> {
        *self.known.lock()
    }

    fn save_store(&self, _: &NodeId, identity: LastSeenStore) -> Result<(), String> {
        *self.known.lock() = Some(identity);
        Ok(())
    }

    fn accepts_store(&self, _: &NodeId, uuid: StoreUuid) -> bool {
        self.store == Some(uuid)
    }

    fn accept_gap(&self, pump: &NodeId, gap: &Gap) -> Result<bool, String> {
        Ok(self.gap == Some((pump.clone(), gap.range)))
    }
}

fn accepts_gap(pump: &FakePump, after: u64, through: u64) -> TestState {
    let range = Range { after: CommitTs::new(after), through: CommitTs::new(through) };
    TestState { gap: Some((member(pump).id, range)), ..TestState::default() }
}

fn with(after: u64, reader_state: TestState) -> StreamOptions {
    StreamOptions { reader_state: Arc::new(reader_state), ..options(after, None) }
}

#[tokio::test]
async fn a_store_is_remembered_over_restarts_and_accepted_by_name() {
    let a = FakePump::start("a").await;
    a.add([10]);
    a.set_watermark(20);
    let earlier =
        LastSeenStore { uuid: StoreUuid([9; 16]), incarnation: 1, watermark: CommitTs::new(5) };
    let remembers = |store| TestState { known: Mutex::new(Some(earlier)), store, gap: None };
    let error = stop(&mut MergedStream::new(with(0, remembers(None)), vec![member(&a)])).await;
    assert!(matches!(&error, Error::WrongStore { .. }), "{error}");
    let text = error.to_string();
    let uuid = text.rsplit("-accept-store=a:").next().unwrap();
    let bytes: Vec<u8> =
        (0..16).map(|at| u8::from_str_radix(&uuid[2 * at..2 * at + 2], 16).unwrap()).collect();
    let now = StoreUuid(bytes.try_into().unwrap());
    let mut stream = MergedStream::new(with(0, remembers(Some(now))), vec![member(&a)]);
    assert_eq!(read(&mut stream, 20).await, [10]);
}

#[tokio::test]
async fn a_gap_is_passed_where_it_was_accepted_exactly() {
    let a = FakePump::start("a").await;
    a.state.lock().safe_point = 15;
    a.add([18]);
    a.set_watermark(20);
    let gap = |through| accepts_gap(&a, 3, through);
    let error = stop(&mut MergedStream::new(with(3, gap(14)), vec![member(&a)])).await;
    assert!(error.to_string().ends_with("-accept-gap=a:3-15"), "{error}");
    let mut stream = MergedStream::new(with(3, gap(15)), vec![member(&a)]);
    assert_eq!(read(&mut stream, 20).await, [18]);
}

/// Only one transaction is missing somewhere in the stretch: what else lies there comes.
#[tokio::test]
async fn a_gap_is_a_typed_stop_and_its_neighbours_come_where_it_was_accepted() {
    let a = FakePump::start("a").await;
    a.state.lock().gap = Some((15, 25));
    a.add([10, 15, 20, 30]);
    a.set_watermark(40);
    let gap = |through| accepts_gap(&a, 15, through);
    for after in [0, 17] {
        let mut stream = MergedStream::new(with(after, gap(24)), vec![member(&a)]);
        if after == 0 {
            assert_eq!(read(&mut stream, 15).await, [10, 15], "what lies before it comes first");
        }
        let error = stop(&mut stream).await;
        assert!(matches!(error, Error::Gap { .. }), "{error}");
        assert!(error.to_string().contains("-accept-gap=a:15-25"), "{error}");
    }
    let mut stream = MergedStream::new(with(0, gap(25)), vec![member(&a)]);
    assert_eq!(read(&mut stream, 40).await, [10, 15, 20, 30]);
    let mut behind = MergedStream::new(with(25, gap(24)), vec![member(&a)]);
    assert_eq!(read(&mut behind, 40).await, [30]);
}

#[tokio::test]
async fn an_older_opening_of_the_store_is_a_typed_stop() {
    let a = FakePump::start("a").await;
    a.state.lock().incarnation = 5;
    a.set_watermark(20);
    let mut stream = MergedStream::new(options(0, None), vec![member(&a)]);
    read(&mut stream, 20).await;
    a.down().await;
    a.state.lock().incarnation = 4;
    let _a = a.up().await;
    assert!(matches!(stop(&mut stream).await, Error::WrongStore { .. }));
}

#[tokio::test]
async fn a_restarted_pump_may_stay_below_its_earlier_watermark() {
    let a = FakePump::start("a").await;
    a.set_watermark(10);
    let client = PumpClient::connect(&a.host()).await.unwrap();
    client.hello().await.unwrap();
    let seen = client.last_seen_store().unwrap();
    client.set_last_seen_store(LastSeenStore {
        incarnation: 0,
        watermark: CommitTs::new(20),
        ..seen
    });
    client.hello().await.unwrap();
    client.hello().await.unwrap();
}

#[tokio::test]
async fn a_silent_pump_is_asked_again_for_the_schema() {
    let a = FakePump::start("a").await;
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let member = Member { host: silent.local_addr().unwrap().to_string(), ..member(&a) };
    let mut fetcher = SchemaFetcher::new(options(0, None).cluster, vec![member]);
    let error =
        fetcher.versions(SchemaVersion(-1), SchemaVersion(1), Duration::ZERO).await.unwrap_err();
    assert!(matches!(error, Error::Rpc { .. }), "{error}");
    assert!(error.is_retryable(), "{error}");
}

#[tokio::test]
async fn purged_ranges_and_foreign_clusters_are_typed_stops() {
    let a = FakePump::start("a").await;
    a.state.lock().safe_point = 100;
    a.set_watermark(200);
    let error = stop(&mut MergedStream::new(options(50, None), vec![member(&a)])).await;
    assert!(matches!(error, Error::Purged { after, safe_point, .. }
            if after.raw() == 50 && safe_point.raw() == 100));
    let mut foreign = options(150, None);
    foreign.cluster = ClusterId(8);
    let error = stop(&mut MergedStream::new(foreign, vec![member(&a)])).await;
    assert!(matches!(error, Error::WrongCluster { actual: ClusterId(7), .. }));
}

#[tokio::test]
async fn members_come_go_and_move() {
    let a = FakePump::start("a").await;
    let b = FakePump::start("b").await;
    a.add([10, 20, 30]);
    a.set_watermark(35);
    let mut stream = MergedStream::new(options(0, None), vec![member(&a)]);
    assert_eq!(read(&mut stream, 35).await, [10, 20, 30]);

    // b is new: it holds the stream back until it speaks.
    stream.set_members(vec![member(&a), member(&b)]);
    a.add([40]);
    a.set_watermark(45);
    let waiting = timeout(Duration::from_millis(300), stream.next()).await;
    assert!(matches!(waiting, Err(Elapsed { .. })), "{waiting:?}");
    b.add([38]);
    b.set_watermark(39);
    assert_eq!(read(&mut stream, 39).await, [38]);

    // b goes: it no longer does.
    stream.set_members(vec![member(&a)]);
    assert_eq!(read(&mut stream, 45).await, [40]);

    // a moves to another address, with its store.
    let moved = FakePump::start("a").await;
    let records = a.state.lock().records.clone();
    moved.state.lock().records = records;
    moved.add([50]);
    moved.set_watermark(55);
    a.down().await;
    stream.set_members(vec![member(&moved)]);
    assert_eq!(read(&mut stream, 55).await, [50]);
}

#[tokio::test]
async fn what_is_not_dropped_holds_the_stream_back() {
    let a = FakePump::start("a").await;
    for n in 1..=40 {
        a.add_sized(n * 10, 200 << 10);
    }
    // One of them is larger than the whole budget.
    a.add_sized(205, 5 << 20);
    a.set_watermark(1000);
    let mut small = options(0, None);
    small.memory_budget = 1 << 20;
    let mut stream = MergedStream::new(small, vec![member(&a)]);
    let mut kept: Vec<RecordBatch> = Vec::new();
    while kept.iter().map(|batch| batch.records.len()).sum::<usize>() < 3 {
        let next = timeout(Duration::from_secs(20), stream.next()).await;
        kept.push(next.expect("the stream stands still").unwrap());
    }
    while let Ok(batch) = timeout(Duration::from_millis(500), stream.next()).await {
        kept.push(batch.unwrap());
    }
    let bytes: usize = kept.iter().flat_map(|b| &b.records).map(|r| r.payload.len()).sum();
    assert!((600 << 10..=1 << 20).contains(&bytes), "{bytes} bytes in flight");
    let mut all: Vec<u64> = kept.iter().flat_map(commits).collect();
    drop(kept);
    all.extend(read(&mut stream, 1000).await);
    assert_eq!(all.len(), 41);
    assert!(all.is_sorted());
}
