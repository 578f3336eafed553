//! Reads a recording of a real TiKV, without a pump.

use binlog_catalog::{Event, TableFilter};
use binlog_range::{Bounds, CheckedRange, ClusterAccess, RangeSettings, Source};
use binlog_testkit::{FakeCluster, fixtures};
use binlog_types::{CommitTs, Range, Ts};

/// The number of row changes and of DDLs.
async fn count(source: &CheckedRange, range: Range) -> (usize, usize) {
    let mut reader = source.feed.open_reader(range, TableFilter::default()).await.unwrap();
    let (mut rows, mut ddls) = (0, 0);
    loop {
        let batch = reader.next().await.unwrap();
        for event in &batch.events {
            match event {
                Event::Transaction(txn) => rows += txn.changes.len(),
                Event::Ddl(_) => ddls += 1,
            }
        }
        if batch.is_last {
            return (rows, ddls);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_capture_until_the_stop_keeps_later_ddls_but_no_later_rows() {
    let cluster = FakeCluster::for_change_feed("seed").unwrap();
    cluster.play_until(Ts::MAX);
    let stop = CommitTs::from(fixtures::points("change-feed/seed").unwrap()["before_delete"].tso);
    let access = ClusterAccess { pd_urls: vec![cluster.url()], ..ClusterAccess::default() };
    let bounds = Bounds { through: Some(stop), ..Bounds::default() };
    let settings = RangeSettings::new(Source::Tikv, access, bounds);

    let whole = CheckedRange::open_with_gaps(&settings).await.unwrap();
    let later = Range { after: stop, through: whole.feed.newest_commit_ts() };
    let expected = count(&whole, whole.range).await;
    let (later_rows, later_ddls) = count(&whole, later).await;
    assert!(expected.0 > 0 && later_rows > 0 && later_ddls > 0);

    let short = CheckedRange::open_with_gaps_until_stop(&settings).await.unwrap();
    assert_eq!(count(&short, short.range).await, expected);
    assert_eq!(count(&short, later).await, (0, later_ddls));
}
