//! Reads pumps that capture from TiKV, and are replicas of each other.

use std::time::Duration;

use binlog_pump_client::{Error, MergedStream, StreamOptions};
use binlog_testkit::FakePump;
use binlog_types::CommitTs;

use crate::member;

/// Starts a replica that began after `begins_after`, and has a record at each multiple of ten up
/// to 100.
async fn replica(name: &str, begins_after: u64, gap: Option<(u64, u64)>) -> FakePump {
    let pump = FakePump::start(name).await;
    {
        let mut state = pump.state.lock();
        state.captured_after = Some(begins_after);
        state.gap = gap;
        let has = |at: &u64| {
            *at > begins_after && gap.is_none_or(|(after, through)| *at <= after || *at > through)
        };
        state.records =
            (10..=100).step_by(10).filter(has).map(|at| ((at, at - 1), "rows".into())).collect();
    }
    pump.set_watermark(100);
    pump
}

async fn read(after: u64, pumps: &[&FakePump]) -> Result<Vec<u64>, Error> {
    let options = StreamOptions {
        after: CommitTs::new(after),
        through: Some(CommitTs::new(100)),
        ..StreamOptions::default()
    };
    let mut stream = MergedStream::new(options, pumps.iter().copied().map(member).collect());
    let mut commits = Vec::new();
    loop {
        let batch = tokio::time::timeout(Duration::from_secs(30), stream.next()).await.unwrap()?;
        commits.extend(batch.records.iter().map(|record| record.commit_ts.raw()));
        if batch.is_last {
            return Ok(commits);
        }
    }
}

#[tokio::test]
async fn each_replica_fills_the_gaps_of_the_others() {
    let first = replica("a", 5, Some((40, 70))).await;
    let second = replica("b", 35, None).await;
    second.set_watermark(80);
    let all: Vec<u64> = (10..=100).step_by(10).collect();
    assert_eq!(read(0, &[&first, &second]).await.unwrap(), all);
    first.state.lock().safe_point = 50;
    assert_eq!(read(35, &[&first, &second]).await.unwrap(), all[3..]);
    let error = read(20, &[&first, &second]).await.unwrap_err();
    assert!(error.to_string().contains("(20, 35]"), "{error}");
}

#[tokio::test]
async fn a_gap_of_all_replicas_is_an_error_with_its_interval() {
    let first = replica("a", 5, Some((40, 70))).await;
    let second = replica("b", 5, Some((55, 90))).await;
    let error = read(5, &[&first, &second]).await.unwrap_err();
    assert!(error.to_string().contains("-accept-gap=a:55-70"), "{error}");
}

#[tokio::test]
async fn a_replica_that_is_down_stops_nobody() {
    let first = replica("a", 5, None).await;
    let second = replica("b", 5, None).await;
    first.down().await;
    assert_eq!(read(80, &[&first, &second]).await.unwrap(), [90, 100]);
}
