//! Searches by the indexes of pumps that share a cluster, and of their archives.

use std::path::{Path, PathBuf};
use std::time::Duration;

use binlog_archive::{Archiver, History, Upload};
use binlog_catalog::encode::{delete_row, insert_row, prewrite_value, update_row};
use binlog_catalog::meta::{database_json, database_object, table_json, table_key, table_object};
use binlog_catalog::{CapturedTables, ColumnType, Database, Table, TableBuilder, TableList, Value};
use binlog_index::{IndexDirectory, Indexer, Progress};
use binlog_inspect::{Activity, ActivityLimits, ActivitySettings};
use binlog_object_store::Bucket;
use binlog_proto::PrewriteBody;
use binlog_range::{Bounds, ClusterAccess, RangeSettings, Source};
use binlog_runner::Context;
use binlog_storage::{Options, SchemaEntry, Store};
use binlog_testkit::S3Server;
use binlog_types::{
    ClusterId, CommitTs, Fragment, NodeId, SchemaVersion, SystemClock, TableId, Ts,
};
use prost::Message as _;
use tempfile::TempDir;

const VERSION: SchemaVersion = SchemaVersion(1);
const MINUTES: i64 = 400;
/// A transaction deletes 100 rows of `d.t1`, and one of `d.t2`.
const MISTAKE: i64 = 50;
/// One of these rows returns in each table, with another value.
const CONFLICT: i64 = 200;

fn ts(minute: i64) -> Ts {
    Ts::compose(1_700_000_000_000 + minute as u64 * 60_000, 0)
}

fn table(id: i64) -> Table {
    TableBuilder::new(TableId(id), format!("t{id}"), VERSION)
        .column("id", ColumnType::bigint())
        .column("v", ColumnType::bigint())
        .primary_key(&["id"])
        .build()
}

/// A pump's part of the transaction of a minute.
fn part(table: &Table, minute: i64) -> Fragment {
    let row = |id, value| vec![Some(Value::Int(id)), Some(Value::Int(value))];
    let deleted = if table.id == TableId(1) { 0..100 } else { 0..1 };
    let rows = match minute {
        MISTAKE => deleted.map(|id| delete_row(table, id, &row(id, 0)).unwrap()).collect(),
        CONFLICT => vec![insert_row(table, 0, &row(0, 1)).unwrap()],
        _ => vec![update_row(table, 1000, &row(1000, minute), &row(1000, minute + 1)).unwrap()],
    };
    let value = prewrite_value(VERSION, vec![(table.id, rows)]);
    let payload =
        PrewriteBody { prewrite_value: Some(value), ..PrewriteBody::default() }.encode_to_vec();
    Fragment {
        commit_ts: ts(minute).into(),
        start_ts: ts(minute).minus_millis(5).into(),
        schema_version: VERSION,
        last: true,
        payload: payload.into(),
        ddl: false,
        fake: false,
        sequence: 0,
        extra: Default::default(),
    }
}

/// Writes the store, the index and the archive of a pump that captures one table.
fn capture(path: &Path, name: &str, own: &Table, bucket: &Bucket) {
    let mut options = Options::new(ClusterId(7), NodeId::new(name).unwrap(), SystemClock::handle());
    options.oracle_ts = CommitTs::MAX;
    std::fs::create_dir_all(path).unwrap();
    Store::open(path, options.clone()).unwrap().switch_to_capture(ts(0).into()).unwrap();
    let store = Store::open(path, options).unwrap();
    let list = TableList::parse(&[], &[format!("d.{}", own.name)]).unwrap();
    store.set_captured_tables(&CapturedTables::always(&list).to_bytes()).unwrap();

    let database = Database { id: 9, name: "d".into(), ..Database::default() };
    let mut objects = vec![database_object(&database_json(&database), VERSION).unwrap()];
    objects.extend((1..=2).filter_map(|id| {
        table_object(&table_key(9, TableId(id)), 9, &table_json(&table(id)), VERSION).unwrap()
    }));
    let entries = objects.iter().map(|object| SchemaEntry {
        kind: object.kind as u8,
        id: object.id,
        schema_version: VERSION,
        value: object.encode_to_vec().into(),
    });
    store.put_schema(entries.collect(), VERSION).unwrap();
    let end = ts(MINUTES + 100).into();
    let parts = (1..=MINUTES).map(|minute| part(own, minute)).collect();
    store.capture_after(ts(0).into()).unwrap().write(parts, end).unwrap();

    let index = IndexDirectory::of_store(path, store.uuid());
    let mut indexer = Indexer::new(store.clone(), index.clone()).unwrap();
    while indexer.advance(&|| false).unwrap() == Progress::FileWritten {}
    let history = History::new(store.clone(), index).with_archive(bucket, &std::env::temp_dir());
    let upload = Upload {
        expires_through: CommitTs::ZERO,
        through: end,
        max_bytes: 1 << 20,
        is_final: false,
    };
    Archiver::connect(&history, name, end).unwrap().upload(upload).unwrap();
    store.close().unwrap();
}

/// Two pumps have the first table, and one has the second.
struct Cluster {
    stores: Vec<PathBuf>,
    server: S3Server,
    _dir: TempDir,
}

impl Cluster {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let server = S3Server::start();
        let bucket = Bucket::open(&server.url("").parse().unwrap()).unwrap();
        let stores = [("a", 1), ("b", 1), ("c", 2)].map(|(name, id)| {
            let data_dir = dir.path().join(name);
            capture(&data_dir.join("binlog"), name, &table(id), &bucket);
            data_dir
        });
        Cluster { stores: stores.into(), server, _dir: dir }
    }

    fn sources(&self) -> [Vec<PathBuf>; 2] {
        [self.stores.clone(), vec![self.server.url("").into()]]
    }
}

fn range_of(stores: &[PathBuf]) -> RangeSettings {
    RangeSettings::new(Source::stores(stores.to_vec()), ClusterAccess::default(), Bounds::default())
}

async fn activity(range: RangeSettings, limits: ActivityLimits) -> Activity {
    let settings = ActivitySettings {
        range,
        interval: Duration::from_mins(1),
        top: 2,
        csv_path: PathBuf::new(),
        svg_path: PathBuf::new(),
    };
    binlog_inspect::activity(&settings, limits, &Context::default()).await.unwrap()
}

const NO_READING: ActivityLimits = ActivityLimits { max_read_bytes: 0, max_bars: usize::MAX };

#[tokio::test]
async fn pumps_that_share_a_cluster_count_a_large_range() {
    let cluster = Cluster::new();
    for stores in cluster.sources() {
        let read = activity(range_of(&stores), ActivityLimits::default()).await;
        assert_eq!(read.summary.counts.transactions, MINUTES as u64);
        assert_eq!(read.largest_transactions[0].rows, 101);
        assert_eq!(read.accidents.len(), 1);

        let counted = activity(range_of(&stores), NO_READING).await;
        assert!(counted.bytes.read * 5 < counted.bytes.skipped, "{:?}", counted.bytes);
        assert_eq!(counted.tables, read.tables);
        assert_eq!(counted.accidents, read.accidents);
        assert_eq!(counted.largest_transactions, read.largest_transactions);
        assert!(counted.to_string().contains("may count once for each pump"));
    }
}

#[tokio::test]
async fn a_large_range_gets_longer_intervals_and_groups_only_from_a_start() {
    let cluster = Cluster::new();
    let mut range = range_of(&cluster.stores[2..]);
    let coarse = activity(range.clone(), ActivityLimits { max_bars: 10, ..NO_READING }).await;
    assert_eq!(coarse.interval, Duration::from_hours(1));
    assert_eq!(Activity::sum_rows(&coarse.tables["d.t2"]).total(), MINUTES as u64);

    range.required_names.tables.push("d.t2".to_owned());
    let small = activity(range.clone(), ActivityLimits::default()).await;
    assert_eq!(small.update_groups()[0].rows, MINUTES as u64 - 2);
    let large = activity(range.clone(), NO_READING).await;
    assert!(large.update_groups().is_empty() && large.to_string().contains("With -start"));
    range.bounds.after = ts(0).into();
    assert_eq!(activity(range, NO_READING).await.update_groups()[0].rows, MINUTES as u64 - 2);
}

#[test]
fn an_undo_finds_its_conflicts_by_the_index_of_each_pump() {
    let cluster = Cluster::new();
    for stores in cluster.sources() {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_reparo"));
        command.args([
            "undo",
            "-L=debug",
            "-dry-run",
            "-table=d.t1,d.t2",
            &format!("-txn={}", ts(MISTAKE)),
        ]);
        command.args(stores.iter().map(|path| format!("-from={}", path.display())));
        let output = command.output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(text.contains("99 rows can come back, 2 are left"), "{text}");
        assert!(text.contains("done reading later changes"), "{text}");
    }
}
