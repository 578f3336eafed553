//! The pump builds the index of an old store, and `Scan` uses it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use binlog_catalog::encode::{insert_row, prewrite_value};
use binlog_catalog::meta::{database_json, table_json};
use binlog_catalog::{ColumnType, Database, TableBuilder, Value};
use binlog_cluster::EmbeddedCluster;
use binlog_proto::store::error_detail::Kind;
use binlog_proto::store::{
    ObjectKind, RowKey, ScanRequest, SchemaObject, Selection, TablePattern, TableSelection,
};
use binlog_proto::{PrewriteBody, detail_of};
use binlog_server::{FreeSpace, SpaceProbe};
use binlog_storage::{Commit, Options, Prewrite, SchemaEntry, Store, Write};
use binlog_types::{ByteSize, CommitTs, NodeId, SchemaVersion, StartTs, SystemClock, TableId, Ts};
use prost::Message as _;
use tokio::time::{sleep, timeout};

use crate::harness::{Client, Root, TestPump, config};

const VERSION: SchemaVersion = SchemaVersion(1);
const MINUTES: u64 = 200;
/// In this minute, a commit arrives without its prewrite.
const GAP_MINUTE: u64 = 100;

fn ts(minute: u64, millis: u64) -> u64 {
    Ts::compose(1_700_000_000_000 + minute * 60_000 + millis, 0).raw()
}

/// Writes a transaction a minute, in turns to ten tables.
fn write_old_store(root: &Root) {
    let cluster = EmbeddedCluster::open_or_create(&root.cluster_dir()).unwrap();
    let path = root.data_dir().join("binlog");
    std::fs::create_dir_all(&path).unwrap();
    let options =
        Options::new(cluster.cluster_id(), NodeId::new("pump-1").unwrap(), SystemClock::handle());
    let store = Store::open(&path, Options { oracle_ts: CommitTs::MAX, ..options }).unwrap();
    let table = |id: i64| {
        let builder = TableBuilder::new(TableId(id), format!("t{id}"), VERSION);
        builder.column("id", ColumnType::bigint()).primary_key(&["id"]).build()
    };
    let object = |kind: ObjectKind, id: i64, json: Vec<u8>| {
        let kind = kind as i32;
        let json = json.into();
        let object = SchemaObject {
            kind,
            id,
            schema_version: 1,
            parent_id: 1,
            json,
            ..SchemaObject::default()
        };
        SchemaEntry {
            kind: kind as u8,
            id,
            schema_version: VERSION,
            value: object.encode_to_vec().into(),
        }
    };
    let database = Database { id: 1, name: "shop".to_owned(), ..Database::default() };
    let mut entries = vec![object(ObjectKind::Database, 1, database_json(&database))];
    entries.extend((10..20).map(|id| object(ObjectKind::Table, id, table_json(&table(id)))));
    store.put_schema(entries, VERSION).unwrap();
    for minute in 0..MINUTES {
        let start_ts = StartTs::new(ts(minute, 0));
        let commit_ts = CommitTs::new(ts(minute, 10));
        let table = table(10 + (minute % 10) as i64);
        let row =
            insert_row(&table, minute as i64, &vec![Some(Value::Int(minute as i64))]).unwrap();
        let value = prewrite_value(VERSION, vec![(table.id, vec![row])]);
        let payload = PrewriteBody { prewrite_value: Some(value), ..PrewriteBody::default() }
            .encode_to_vec()
            .into();
        let prewrite =
            Prewrite { start_ts, schema_version: VERSION, ddl: false, key: "k".into(), payload };
        if minute != GAP_MINUTE {
            store.write(Write::Prewrite(prewrite)).unwrap();
        }
        store.write(Write::Commit(Commit { start_ts, commit_ts, extra: "".into() })).unwrap();
    }
    store.close().unwrap();
}

/// What a scan has returned: the minutes of the records, and the bytes that were read and skipped.
#[derive(Debug, Default, PartialEq)]
struct Scanned {
    minutes: Vec<u64>,
    read_bytes: u64,
    skipped_bytes: u64,
}

async fn scan(client: &mut Client, request: ScanRequest) -> (Scanned, Option<Kind>) {
    let mut stream = client.store.scan(request).await.unwrap().into_inner();
    let mut scanned = Scanned::default();
    let mut complete_through = 0;
    loop {
        match stream.message().await {
            Ok(Some(response)) => {
                assert!(response.complete_through >= complete_through);
                complete_through = response.complete_through;
                let minute =
                    |commit_ts: u64| (Ts::new(commit_ts).physical() - 1_700_000_000_000) / 60_000;
                scanned
                    .minutes
                    .extend(response.fragments.iter().map(|fragment| minute(fragment.commit_ts)));
                scanned.read_bytes += response.read_bytes;
                scanned.skipped_bytes += response.skipped_bytes;
            }
            Ok(None) => return (scanned, None),
            Err(status) => return (scanned, detail_of(&status)),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_store_gets_an_index_and_scans_skip_with_it() {
    let root = Root::new();
    write_old_store(&root);
    let config = config(&root);
    let mut pump = TestPump::start_with(root, config).await;
    let selection = |keys: &[&str]| Selection {
        tables: Some(TableSelection {
            do_tables: vec![TablePattern { database: "Shop".to_owned(), table: "t13".to_owned() }],
            ..TableSelection::default()
        }),
        keys: keys
            .iter()
            .map(|key| RowKey { columns: vec![], values: vec![(*key).to_owned().into()] })
            .collect(),
        counting: None,
    };
    let request = |selection: Option<Selection>| ScanRequest {
        after: ts(0, 5),
        through: ts(MINUTES, 0),
        wait_millis: 10_000,
        selection,
        ..ScanRequest::default()
    };
    // Without an index, the pump reads everything and sends only the table.
    let of_table: Vec<u64> = (0..MINUTES).filter(|minute| minute % 10 == 3).collect();
    let (scanned, error) = scan(&mut pump.client, request(Some(selection(&[])))).await;
    assert_eq!(scanned.minutes, of_table[..10], "everything before the gap");
    let Some(Kind::Gap(gap)) = error else { panic!("{error:?}") };
    assert_eq!(gap.through, ts(GAP_MINUTE, 10));
    let accepting =
        |selection| ScanRequest { accepted_gaps: vec![gap.clone()], ..request(selection) };
    // The files of the index follow one after the other.
    let complete = async {
        loop {
            let (scanned, error) =
                scan(&mut pump.client, accepting(Some(selection(&["93"])))).await;
            assert!(error.is_none(), "{error:?}");
            assert!(scanned.minutes.contains(&93), "{scanned:?}");
            if scanned.minutes.len() < 3 {
                return scanned;
            }
            sleep(Duration::from_millis(200)).await;
        }
    };
    let scanned = timeout(Duration::from_secs(20), complete)
        .await
        .expect("the index is not complete after 20 s");
    assert!(scanned.read_bytes * 10 < scanned.skipped_bytes, "{scanned:?}");
    // Other clients get everything, without the new fields.
    let (all, _) = scan(&mut pump.client, accepting(None)).await;
    assert_eq!((all.minutes.len() as u64, all.skipped_bytes), (MINUTES - 1, 0));
    pump.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_pauses_the_indexer() {
    let root = Root::new();
    write_old_store(&root);
    let available = Arc::new(AtomicU64::new(0));
    let mut config = config(&root);
    config.storage.stop_write_at_available_space = ByteSize(50);
    let told = Arc::clone(&available);
    config.space_probe = SpaceProbe::new(move |_| {
        Ok(FreeSpace { available: told.load(Ordering::Relaxed), capacity: 1000 })
    });
    let pump = TestPump::start_with(root, config).await;
    let has_index = || std::fs::read_dir(pump.root.data_dir().join("index")).is_ok();
    sleep(Duration::from_secs(2)).await;
    assert!(!has_index());
    available.store(1000, Ordering::Relaxed);
    let is_built = async {
        while !has_index() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(Duration::from_secs(20), is_built).await.expect("there is no index after 20 s");
    pump.stop().await;
}
