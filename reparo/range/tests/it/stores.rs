//! Store directories of pumps that do not run.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use binlog_catalog::encode::{insert_row, prewrite_value};
use binlog_catalog::{ChangeKind, ColumnType, Event, Table, TableBuilder, Transaction, Value};
use binlog_index::{IndexDirectory, Indexer, Progress};
use binlog_proto::{PrewriteBody, encode_extra};
use binlog_range::{Bounds, CheckedRange, ClusterAccess, Error, RangeFeed, RangeSettings, Source};
use binlog_storage::{Commit, Options, Prewrite, SchemaEntry, Store, Write};
use binlog_testkit::schema_of;
use binlog_types::{ClusterId, CommitTs, NodeId, SchemaVersion, StartTs, SystemClock, TableId};
use bytes::Bytes;
use prost::Message as _;
use tempfile::TempDir;

const END: u64 = 100;

fn table() -> Table {
    TableBuilder::new(TableId(10), "t", SchemaVersion(2))
        .column("id", ColumnType::bigint())
        .column("v", ColumnType::varchar(4000))
        .primary_key(&["id"])
        .build()
}

/// A transaction that inserts `rows` rows of 2 KB, the first with the id `first`.
pub(crate) struct Insert {
    start_ts: u64,
    commit_ts: u64,
    first: i64,
    rows: i64,
    schema_version: SchemaVersion,
    /// Whether TiDB has sent the commit to this pump. If not, the pump has asked TiKV.
    pub(crate) has_commit: bool,
}

pub(crate) fn insert(start_ts: u64, commit_ts: u64, first: i64, rows: i64) -> Insert {
    Insert { start_ts, commit_ts, first, rows, schema_version: SchemaVersion(2), has_commit: true }
}

impl Insert {
    fn payload(&self) -> Bytes {
        let text = "x".repeat(2000);
        let row = |id| vec![Some(Value::Int(id)), Some(Value::Text(text.clone().into()))];
        let ids = self.first..self.first + self.rows;
        let rows = ids.map(|id| insert_row(&table(), 0, &row(id)).unwrap()).collect();
        let value = prewrite_value(self.schema_version, vec![(TableId(10), rows)]);
        PrewriteBody { prewrite_value: Some(value), ..PrewriteBody::default() }
            .encode_to_vec()
            .into()
    }
}

/// The store of a stopped pump, complete through [`END`].
fn store(pump: &str, transactions: &[Insert]) -> TempDir {
    store_through(pump, transactions, CommitTs::new(END))
}

/// The data directory of a stopped pump, complete through `end`, with an index.
pub(crate) fn store_through(pump: &str, transactions: &[Insert], end: CommitTs) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("binlog");
    std::fs::create_dir(&path).unwrap();
    let mut options = Options::new(ClusterId(7), NodeId::new(pump).unwrap(), SystemClock::handle());
    options.oracle_ts = CommitTs::MAX;
    let store = Store::open(&path, options).unwrap();
    let entries = schema_of(&[&table()]).into_iter().map(|object| SchemaEntry {
        kind: object.kind as u8,
        id: object.id,
        schema_version: SchemaVersion(object.schema_version),
        value: object.encode_to_vec().into(),
    });
    store.put_schema(entries.collect(), SchemaVersion(2)).unwrap();
    for insert in transactions {
        let prewrite = Prewrite {
            start_ts: StartTs::new(insert.start_ts),
            schema_version: insert.schema_version,
            ddl: false,
            key: Bytes::from_static(b"key"),
            payload: insert.payload(),
        };
        store.write(Write::Prewrite(prewrite)).unwrap();
    }
    for insert in transactions {
        let start_ts = StartTs::new(insert.start_ts);
        let commit_ts = CommitTs::new(insert.commit_ts);
        let extra = encode_extra(insert.has_commit.then_some(b"key"));
        store.write(Write::Commit(Commit { start_ts, commit_ts, extra })).unwrap();
    }
    store.write(Write::Fake(end)).unwrap();
    let deadline = Instant::now() + Duration::from_secs(30);
    while store.watermark() < end {
        assert!(Instant::now() < deadline, "the watermark stays at {}", store.watermark());
        std::thread::sleep(Duration::from_millis(5));
    }
    let mut indexer =
        Indexer::new(store.clone(), IndexDirectory::of_store(&path, store.uuid())).unwrap();
    while indexer.advance(&|| false).unwrap() == Progress::FileWritten {}
    indexer.finish().unwrap();
    store.close().unwrap();
    dir
}

fn settings(stores: &[&TempDir]) -> RangeSettings {
    settings_through(stores, CommitTs::new(END))
}

pub(crate) fn settings_through(stores: &[&TempDir], end: CommitTs) -> RangeSettings {
    let dirs: Vec<PathBuf> = stores.iter().map(|dir| dir.path().to_owned()).collect();
    let bounds = Bounds { through: Some(end), ..Bounds::default() };
    RangeSettings::new(Source::stores(dirs), ClusterAccess::default(), bounds)
}

async fn read(stores: &[&TempDir]) -> Vec<Transaction> {
    let range = CheckedRange::open(&settings(stores)).await.unwrap();
    let mut reader = range.open_reader().await.unwrap();
    let mut transactions = Vec::new();
    loop {
        let batch = reader.next().await.unwrap();
        assert!(batch.memory_bytes() < 8 << 20, "{} bytes at once", batch.memory_bytes());
        transactions.extend(batch.events.iter().map(|event| match event {
            Event::Transaction(txn) => txn.clone(),
            Event::Ddl(ddl) => panic!("{ddl:?}"),
        }));
        if batch.is_last {
            return transactions;
        }
    }
}

fn ids(txn: &Transaction) -> Vec<i64> {
    let id = |kind: &ChangeKind| match kind {
        ChangeKind::Insert(row) => match row[0] {
            Some(Value::Int(id)) => id,
            _ => panic!("{row:?}"),
        },
        other => panic!("{other:?}"),
    };
    txn.changes.iter().map(|change| id(&change.kind)).collect()
}

#[tokio::test]
async fn a_large_transaction_is_never_whole_in_memory() {
    let transactions = [insert(5, 10, 0, 3), insert(6, 20, 100, 10_000), insert(7, 30, 3, 2)];
    let store = store("pump-1", &transactions);
    let read = read(&[&store]).await;
    let parts: Vec<&Transaction> = read.iter().filter(|txn| txn.commit_ts.raw() == 20).collect();
    assert!(parts.len() > 10, "{} parts of 20 MB", parts.len());
    assert_eq!(
        parts.iter().flat_map(|txn| ids(txn)).collect::<Vec<_>>(),
        (100..10_100).collect::<Vec<_>>()
    );
    assert_eq!((ids(&read[0]), ids(&read[read.len() - 1])), (vec![0, 1, 2], vec![3, 4]));
}

#[tokio::test]
async fn transactions_with_one_commit_ts_all_come_in_order_of_start_ts() {
    let identities = |read: &[Transaction]| -> Vec<(u64, u64)> {
        read.iter().map(|txn| (txn.commit_ts.raw(), txn.start_ts.raw())).collect()
    };
    let expected = [(10, 5), (20, 6), (20, 7), (20, 8), (30, 9)];
    let all = |first: i64| {
        let mut id = first;
        expected.map(|(commit_ts, start_ts)| {
            id += 1;
            insert(start_ts, commit_ts, id, 1)
        })
    };
    let one = store("pump-1", &all(0));
    assert_eq!(identities(&read(&[&one]).await), expected);

    // Each pump has some of them, and both have (20, 7).
    let [a, b, c, d, e] = all(0);
    let [_, _, twin, _, _] = all(0);
    let first = store("pump-1", &[a, c, e]);
    let second = store("pump-2", &[b, twin, d]);
    assert_eq!(identities(&read(&[&first, &second]).await), expected);
}

/// A pump that lost its store starts again with an empty one, and keeps its name.
#[tokio::test]
async fn two_stores_of_one_pump_are_both_read() {
    let old = store("pump-1", &[insert(5, 10, 0, 2)]);
    let new = store("pump-1", &[insert(6, 20, 2, 1)]);
    let read = read(&[&old, &new]).await;
    assert_eq!(read.iter().flat_map(ids).collect::<Vec<_>>(), [0, 1, 2]);
}

#[tokio::test]
async fn stores_hand_out_their_records_too() {
    let store = store("pump-1", &[insert(5, 10, 0, 3), insert(6, 20, 3, 1)]);
    let range = CheckedRange::open(&settings(&[&store])).await.unwrap();
    let RangeFeed::Pumps(pumps) = &range.feed else { panic!("{range:?}") };
    let mut records = pumps.open_records(range.range);
    let batch = records.next().await.unwrap();
    let commits: Vec<u64> = batch.records.iter().map(|record| record.commit_ts.raw()).collect();
    assert_eq!(commits, [10, 20]);
}

#[tokio::test]
async fn a_range_that_a_store_does_not_reach_is_refused() {
    let store = store("pump-1", &[insert(5, 10, 0, 3)]);
    let mut settings = settings(&[&store]);
    settings.bounds.through = Some(CommitTs::new(END + 1));
    assert!(matches!(CheckedRange::open(&settings).await, Err(Error::EndsAboveWatermark { .. })));
    settings.allow_gaps = true;
    let range = CheckedRange::open(&settings).await.unwrap();
    assert_eq!((range.gaps.len(), range.range.through.raw()), (1, END + 1));
    let mut reader = range.open_reader().await.unwrap();
    while !reader.next().await.unwrap().is_last {}
    assert_eq!(reader.position().raw(), END + 1);
}

#[tokio::test]
async fn a_record_whose_schema_is_missing_is_named() {
    let newer = Insert { schema_version: SchemaVersion(3), ..insert(6, 20, 3, 1) };
    let store = store("pump-1", &[insert(5, 10, 0, 3), newer]);
    let range = CheckedRange::open(&settings(&[&store])).await.unwrap();
    let mut reader = range.open_reader().await.unwrap();
    let error = loop {
        match reader.next().await {
            Ok(batch) => assert!(!batch.is_last, "the record was skipped"),
            Err(error) => break error,
        }
    };
    let Error::ReadFailed { source, .. } = &error else { panic!("{error}") };
    let text = source.to_string();
    assert!(text.contains("commit_ts 20") && text.contains("schema version 3"), "{text}");
}
