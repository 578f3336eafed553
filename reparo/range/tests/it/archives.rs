//! Archives of pumps that are gone.

use binlog_archive::{Archiver, History, Upload};
use binlog_catalog::TableFilter;
use binlog_index::IndexDirectory;
use binlog_object_store::Bucket;
use binlog_range::{CheckedRange, Counting, Error, Source};
use binlog_storage::{Options, Store};
use binlog_testkit::S3Server;
use binlog_types::{ClusterId, CommitTs, NodeId, REGISTRATION_TS_KEY, Range, SystemClock};

use crate::counting::{count, ts};
use crate::stores::{insert, settings_through, store_through};

/// Archives a pump that has one transaction of two rows in each of its minutes, in up to 20
/// segments.
fn archive(server: &S3Server, name: &str, minutes: std::ops::Range<u64>) {
    let transaction = |minute: u64| insert(ts(minute, 1), ts(minute, 10), minute as i64 * 10, 2);
    let end = CommitTs::new(ts(minutes.end, 0));
    let dir = store_through(name, &minutes.clone().map(transaction).collect::<Vec<_>>(), end);
    let path = dir.path().join("binlog");
    let store = Store::open(
        &path,
        Options::new(ClusterId(7), NodeId::new(name).unwrap(), SystemClock::handle()),
    )
    .unwrap();
    store.put_meta(REGISTRATION_TS_KEY, &ts(minutes.start, 0).to_be_bytes()).unwrap();
    if minutes.start > 0 {
        // It takes over the name from an earlier pump.
        store
            .record_gap_of_other_pump(Range {
                after: CommitTs::ZERO,
                through: CommitTs::new(ts(minutes.start, 0)),
            })
            .unwrap();
    }
    let index = IndexDirectory::of_store(&path, store.uuid());
    let bucket = Bucket::open(&server.url("").parse().unwrap()).unwrap();
    let mut archiver =
        Archiver::connect(&History::new(store, index).with_archive(&bucket, dir.path()), name, end)
            .unwrap();
    let upload = Upload {
        expires_through: CommitTs::ZERO,
        through: end,
        max_bytes: (2000 * (minutes.end - minutes.start) as usize / 10).max(40_000),
        is_final: false,
    };
    while archiver.upload(upload).unwrap() < end {}
}

async fn open(server: &S3Server, through: u64) -> Result<CheckedRange, Error> {
    let mut settings = settings_through(&[], CommitTs::new(ts(through, 0)));
    settings.source = Source::stores(vec![server.url("").into()]);
    CheckedRange::open(&settings).await
}

#[tokio::test]
async fn the_index_saves_downloads() {
    let server = S3Server::start();
    archive(&server, "pump", 0..200);
    let range = open(&server, 200).await.unwrap();
    let before = server.requests();
    let counting = Counting { interval_millis: 3_600_000, top: 1, ..Counting::default() };
    let mut reader =
        range.open_selective_reader(range.range, Vec::new(), Some(counting)).await.unwrap();
    assert_eq!(count(&mut reader).await, (200, 400));
    let with_index = server.requests() - before;
    assert_eq!(
        count(&mut range.feed.open_reader(range.range, TableFilter::default()).await.unwrap())
            .await,
        (200, 400)
    );
    let without_index = server.requests() - before - with_index;
    assert!(with_index * 3 < without_index * 2, "{with_index} and {without_index} requests");
}

#[tokio::test]
async fn the_archives_of_several_pumps_are_counted_by_their_index() {
    let server = S3Server::start();
    archive(&server, "pump", 0..1800);
    archive(&server, "pump", 1800..1900);
    let range = open(&server, 1800).await.unwrap();
    let counting = Counting { interval_millis: 3_600_000, top: 1, ..Counting::default() };
    let mut reader =
        range.open_selective_reader(range.range, Vec::new(), Some(counting)).await.unwrap();
    assert_eq!(count(&mut reader).await, (1800, 3600));
    let bytes = reader.read_bytes();
    assert!(bytes.read * 10 < bytes.skipped, "{bytes:?}");
}

#[tokio::test]
async fn the_minutes_between_a_lost_disk_and_its_successor_are_a_gap() {
    let server = S3Server::start();
    archive(&server, "pump", 0..10);
    archive(&server, "pump", 15..30);
    let Err(Error::Gap(gap)) = open(&server, 30).await else { panic!("no gap") };
    let lost = Range { after: CommitTs::new(ts(10, 0)), through: CommitTs::new(ts(15, 0)) };
    assert_eq!(gap.gap.range, lost);
    let range = open(&server, 10).await.unwrap();
    let later = Range { after: lost.through, through: CommitTs::new(ts(30, 0)) };
    assert_eq!(range.feed.complete_ranges().last(), Some(&later));
    assert_eq!(
        count(&mut range.feed.open_reader(later, TableFilter::default()).await.unwrap()).await,
        (15, 30)
    );
}

#[tokio::test]
async fn a_pump_that_was_lost_before_its_first_binlog_was_archived_ends_the_range() {
    let server = S3Server::start();
    archive(&server, "old", 0..30);
    archive(&server, "new", 5..5);
    let mut settings = settings_through(&[], CommitTs::new(ts(30, 0)));
    settings.source = Source::stores(vec![server.url("").into()]);
    settings.bounds.after = CommitTs::new(ts(20, 0));
    assert!(matches!(CheckedRange::open(&settings).await, Err(Error::EndsAboveWatermark { .. })));
}

#[tokio::test]
async fn the_days_of_an_archive_are_counted_by_their_summaries() {
    let server = S3Server::start();
    let hours = 75;
    archive(&server, "pump", 0..hours * 60);
    let range = open(&server, hours * 60).await.unwrap();
    let before = server.requests();
    let counting = Counting { interval_millis: 900_000, top: 1, ..Counting::default() };
    let mut reader =
        range.open_selective_reader(range.range, Vec::new(), Some(counting)).await.unwrap();
    assert_eq!(count(&mut reader).await, (hours * 60, hours * 120));
    let requests = server.requests() - before;
    assert!(requests < hours / 3, "{requests} requests");
}
