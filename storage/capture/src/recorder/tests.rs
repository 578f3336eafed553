//! Converts made-up changes, and reads the records as a drainer does.

use binlog_catalog::codec::Datum;
use binlog_catalog::meta::{self, JobSpec, job_type};
use binlog_catalog::{
    ChangeKind, ColumnType, Database, Event, Interpreted, Interpreter, Start, Table, TableBuilder,
};
use binlog_cluster::SchemaSnapshot;
use binlog_types::{TableId, Ts};

use super::*;
use crate::change::Images;

/// The columns have the ids 1, 2 and 3.
fn table(id: i64) -> Table {
    TableBuilder::new(TableId(id), "t", SchemaVersion(0))
        .column("id", ColumnType::bigint().not_null())
        .column("code", ColumnType::int())
        .column("note", ColumnType::text())
        .primary_key(&["id"])
        .unique("code", &["code"])
        .build()
}

fn stored(columns: &[(i64, Datum)]) -> Box<[u8]> {
    let mut row = Vec::new();
    for (id, datum) in columns {
        Datum::Int(*id).encode(&mut row);
        datum.encode(&mut row);
    }
    row.into()
}

fn row_key(table: i64, id: i64) -> Box<[u8]> {
    let sortable = |number: i64| (number as u64 ^ 1 << 63).to_be_bytes();
    [&b"t"[..], &sortable(table), b"_r", &sortable(id)].concat().into()
}

type Write = (Box<[u8]>, Images);

/// The change of a row, by its old and new `code`.
fn code(table: i64, id: i64, old: Option<i64>, new: Option<i64>) -> Write {
    let image = |code: Option<i64>| code.map(|code| stored(&[(2, Datum::Int(code))]));
    (row_key(table, id), Images { old: image(old), new: image(new), generation: 0 })
}

fn put(key: Bytes, value: Option<Vec<u8>>) -> Write {
    (
        key.as_ref().into(),
        Images { new: value.map(Into::into), old: Some([1].into()), generation: 0 },
    )
}

/// The writes of a DDL step that leaves `table`.
fn step(version: i64, table: &Table) -> Vec<Write> {
    let table = put(meta::table_key(2, table.id), Some(meta::table_json(table)));
    vec![table, diff(version, job_type::ADD_COLUMN)]
}

fn diff(version: i64, job_type: u8) -> Write {
    let json = format!(r#"{{"version":{version},"type":{job_type}}}"#);
    put(meta::diff_key(SchemaVersion(version)), Some(json.into()))
}

fn done_job(job_type: u8, schema_version: i64, table: &Table) -> Write {
    let spec = JobSpec {
        id: 90,
        job_type,
        schema_id: 2,
        schema_name: "d",
        table_id: 10,
        query: "ALTER …",
        schema_version,
        table: Some(table),
        ..JobSpec::default()
    };
    let row = stored(&[(5, Datum::Bytes(meta::job_json(&spec).into()))]);
    (row_key(JOB_TABLE_ID, 90), Images { old: None, new: Some(row), generation: 0 })
}

/// Converts the transactions, and describes each event: the kinds of its changes, or that it is a
/// DDL.
fn events(transactions: Vec<Vec<Write>>) -> Vec<String> {
    events_after(None, transactions)
}

/// The schema at the timestamp 5, with the table 10.
fn snapshot() -> SchemaSnapshot {
    let database =
        meta::database_json(&Database { id: 2, name: "d".into(), ..Database::default() });
    let first = meta::table_object(
        &meta::table_key(2, TableId(10)),
        2,
        &meta::table_json(&table(10)),
        SchemaVersion(0),
    );
    let objects =
        vec![meta::database_object(&database, SchemaVersion(0)).unwrap(), first.unwrap().unwrap()];
    SchemaSnapshot { ts: Ts::new(5), version: SchemaVersion(1), objects }
}

fn recorder(snapshot: &SchemaSnapshot) -> Recorder {
    Recorder::new(Schema::new(snapshot, None).unwrap(), CommitTs::new(5), std::env::temp_dir())
}

/// Like [`events`], for a capture that continues a store.
fn events_after(
    store: Option<binlog_storage::Store>,
    transactions: Vec<Vec<Write>>,
) -> Vec<String> {
    events_from(snapshot(), store, transactions)
}

fn events_from(
    snapshot: SchemaSnapshot,
    store: Option<binlog_storage::Store>,
    transactions: Vec<Vec<Write>>,
) -> Vec<String> {
    let mut recorder = recorder(&snapshot);
    recorder.early_jobs.store = store;
    let mut changes = transactions.into_iter().zip(1..).flat_map(|(writes, number)| {
        // Only imported rows are empty.
        let is_import = writes.iter().all(|(_, images)| images.new.as_deref() == Some(&[]));
        let start_ts = StartTs::new(if is_import { 10 * number } else { 10 * number - 5 });
        let transaction = RecordId { commit_ts: CommitTs::new(10 * number), start_ts };
        writes.into_iter().map(move |(key, images)| Change { transaction, key, images })
    });
    let mut reader = Interpreter::new(Start::Version(SchemaVersion(1)));
    reader.add_schema_objects(snapshot.objects, snapshot.version).unwrap();
    let mut events = Vec::new();
    let mut payload = Vec::new();
    while recorder.complete_through() < CommitTs::MAX {
        let before = recorder.complete_through();
        let batch = recorder.convert(|_| Ok(changes.next()), CommitTs::MAX).unwrap();
        assert!(batch.fragments.iter().all(|fragment| fragment.commit_ts > before));
        assert!(batch.fragments.iter().map(Fragment::size).sum::<usize>() < 2 * BATCH_BYTES);
        reader.add_schema_objects(batch.schema_objects, batch.schema_version).unwrap();
        for fragment in batch.fragments {
            payload.extend_from_slice(&fragment.payload);
            if fragment.last {
                let body = PrewriteBody::decode(Bytes::from(std::mem::take(&mut payload))).unwrap();
                describe(&mut reader, &fragment, &body, &mut events);
            }
        }
    }
    events
}

fn describe(
    reader: &mut Interpreter,
    record: &Fragment,
    body: &PrewriteBody,
    events: &mut Vec<String>,
) {
    match reader.interpret(record.start_ts, record.commit_ts, body).unwrap() {
        Interpreted::Event(Event::Ddl(_)) => events.push("ddl".to_owned()),
        Interpreted::Event(Event::Transaction(transaction)) => {
            let kinds = transaction.changes.iter().map(|change| match change.kind {
                ChangeKind::Insert(_) => 'I',
                ChangeKind::Update { .. } => 'U',
                ChangeKind::Delete(_) => 'D',
            });
            events.push(kinds.collect());
        }
        Interpreted::EarlyIndexDrop(_) => {
            events.push("index drop".to_owned());
            describe(reader, record, body, events);
        }
        Interpreted::Skipped(_) if body.ddl_query.is_none() => {
            events.extend(
                reader.take_remarks().doubts.iter().map(|doubt| format!("doubt {}", doubt.name())),
            );
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn rows_get_an_order_in_which_unique_values_never_collide() {
    let one_update =
        vec![code(10, 1, None, Some(7)), code(10, 2, Some(7), Some(8)), code(10, 3, Some(8), None)];
    let swap = vec![code(10, 1, Some(7), Some(8)), code(10, 2, Some(8), Some(7))];
    assert_eq!(events(vec![one_update, swap]), ["DUI", "DDII"]);
}

#[test]
fn a_large_transaction_goes_through_a_file() {
    let note = || Some(stored(&[(3, Datum::Bytes(vec![b'x'; 100_000].into()))]));
    let row = |id| {
        (
            row_key(10, id),
            if id % 2 == 0 {
                Images { old: None, new: note(), generation: 0 }
            } else {
                Images { old: note(), new: None, generation: 0 }
            },
        )
    };
    let expected = ["D".repeat(100) + &"I".repeat(100), "I".to_owned()];
    assert_eq!(
        events(vec![(0..200).map(row).collect(), vec![code(10, 1, None, Some(1))]]),
        expected
    );
}

#[test]
fn a_unique_index_is_dropped_before_the_rows_that_violate_it() {
    let mut dropping = table(10);
    dropping
        .indexes
        .iter_mut()
        .filter(|index| !index.primary)
        .for_each(|index| index.public = false);
    let mut dropped = table(10);
    dropped.indexes.retain(|index| index.primary);
    let duplicates = vec![code(10, 1, None, Some(7)), code(10, 2, None, Some(7))];
    let last_step = [step(3, &dropped), vec![done_job(job_type::DROP_INDEX, 3, &dropped)]].concat();
    let (key, images) = done_job(job_type::DROP_INDEX, 3, &dropped);
    let written_again = vec![(key, Images { old: images.new.clone(), ..images })];
    assert_eq!(
        events(vec![step(2, &dropping), duplicates, last_step, written_again]),
        ["index drop", "II", "ddl"]
    );
}

#[test]
fn a_table_keeps_its_old_id_until_the_job_is_done() {
    let new_id = [vec![put(meta::table_key(2, TableId(10)), None)], step(2, &table(11))].concat();
    let done = vec![done_job(job_type::REMOVE_PARTITIONING, 3, &table(11))];
    let insert = |id| vec![code(11, id, None, Some(id))];
    assert_eq!(events(vec![new_id, insert(1), done, insert(2)]), ["I", "ddl", "I"]);
}

#[test]
fn partitions_are_truncated_before_their_first_new_rows() {
    let job_row = |state: u8, schema_state: u8| {
        let job = format!(
            r#"{{"id":90,"type":23,"schema_id":2,"table_id":10,"state":{state},"schema_state":{schema_state},"query":"ALTER …","binlog":{{"SchemaVersion":0}}}}"#
        );
        Some(stored(&[(5, Datum::Bytes(job.into()))]))
    };
    let job_step = |version, old, new| {
        [
            step(version, &table(10)),
            vec![(row_key(JOB_TABLE_ID, 90), Images { old, new, generation: 0 })],
        ]
        .concat()
    };
    let transactions = vec![
        job_step(2, job_row(1, 5), job_row(1, 2)),
        vec![code(10, 1, Some(1), None)],
        job_step(3, job_row(1, 2), job_row(1, 1)),
        vec![code(10, 2, None, Some(2))],
        job_step(4, job_row(1, 1), job_row(1, 4)),
        job_step(5, job_row(1, 4), job_row(4, 0)),
        vec![code(10, 3, None, Some(3))],
    ];
    assert_eq!(events(transactions), ["D", "ddl", "I", "I"]);
}

/// A step of a job that began at the timestamp 3. Each side has the job's state, and further
/// fields.
fn job_step(kind: u8, version: i64, table: &Table, old: (u8, &str), new: (u8, &str)) -> Vec<Write> {
    let row = |(state, more): (u8, &str)| {
        let result = format!(
            r#"{{"SchemaVersion":{version},"TableInfo":{}}}"#,
            String::from_utf8_lossy(&meta::table_json(table))
        );
        let job = format!(
            r#"{{"id":90,"type":{kind},"schema_id":2,"table_id":10,"start_ts":3,"state":{state},{more},"query":"ALTER …","binlog":{result}}}"#
        );
        Some(stored(&[(5, Datum::Bytes(job.into()))]))
    };
    [
        step(version, table),
        vec![(row_key(JOB_TABLE_ID, 90), Images { old: row(old), new: row(new), generation: 0 })],
    ]
    .concat()
}

const REVERTIBLE: &str = r#""multi_schema_info":{"revertible":true}"#;
const FINAL: &str = r#""multi_schema_info":{"revertible":false}"#;

#[test]
fn a_ddl_comes_when_it_takes_effect_and_only_then() {
    let mut dropping = table(10);
    dropping.columns[2].public = false;
    let insert = |id| vec![code(10, id, None, Some(id))];
    for (kind, before, after) in [
        (job_type::MULTI_SCHEMA_CHANGE, REVERTIBLE, FINAL),
        (job_type::DROP_TABLE_PARTITION, r#""schema_state":5"#, r#""schema_state":1"#),
    ] {
        let transactions = vec![
            insert(1),
            job_step(kind, 2, &dropping, (1, before), (1, after)),
            insert(2),
            job_step(kind, 3, &dropping, (1, after), (1, after)),
            job_step(kind, 4, &dropping, (1, after), (4, after)),
            insert(3),
        ];
        assert_eq!(events(transactions), ["I", "ddl", "I", "I"], "job type {kind}");
    }
}

#[test]
fn a_restart_or_an_upgrade_during_a_ddl_neither_repeats_nor_loses_it() {
    let last_step =
        || vec![job_step(job_type::MULTI_SCHEMA_CHANGE, 4, &table(10), (1, FINAL), (4, FINAL))];
    assert_eq!(events(last_step()), [""; 0], "the first snapshot has its effect");
    // The capture continues after the timestamp 5.
    for (stored_at, expected) in [(None, 1), (Some(4), 0), (Some(10), 1)] {
        let dir = tempfile::tempdir().unwrap();
        let open = || {
            let node = binlog_types::NodeId::new("pump").unwrap();
            let options = binlog_storage::Options::new(
                binlog_types::ClusterId(1),
                node,
                binlog_types::SystemClock::handle(),
            );
            binlog_storage::Store::open(dir.path(), options).unwrap()
        };
        open().switch_to_capture(CommitTs::new(1)).unwrap();
        let job = |finished_ts| SchemaObject {
            kind: binlog_proto::store::ObjectKind::Job as i32,
            id: 90,
            schema_version: 2,
            finished_ts,
            ..SchemaObject::default()
        };
        let store = open();
        let entries = stored_at.map(job).iter().map(crate::schema_entry).collect();
        store.put_schema(entries, SchemaVersion(2)).unwrap();
        assert_eq!(events_after(Some(store), last_step()).len(), expected, "{stored_at:?}");
    }
}

#[test]
fn copies_under_the_own_id_of_a_partitioned_table_are_skipped() {
    let json = String::from_utf8(meta::table_json(&table(10))).unwrap();
    let json = json
        .replace(r#""partition":null"#, r#""partition":{"enable":true,"definitions":[{"id":21}]}"#);
    let switch = vec![put(meta::table_key(2, TableId(10)), Some(json.into()))];
    assert_eq!(
        events(vec![switch, vec![code(10, 1, None, Some(1)), code(21, 1, None, Some(1))]]),
        ["I"]
    );
}

#[test]
fn imported_rows_put_their_table_in_doubt() {
    let insert = |id| vec![code(10, id, None, Some(id))];
    let imported = (row_key(10, 2), Images { old: None, new: Some(Box::default()), generation: 0 });
    assert_eq!(events(vec![insert(1), vec![imported], insert(3)]), ["I", "doubt d.t", "I"]);
}

/// The columns are the first ones of `CreateImportJobs` in
/// <https://github.com/pingcap/tidb/blob/v8.5.0/pkg/session/bootstrap.go>.
#[test]
fn each_step_of_import_into_puts_its_table_in_doubt() {
    let mut snapshot = snapshot();
    let jobs = TableBuilder::new(TableId(50), "tidb_import_jobs", SchemaVersion(0))
        .column("id", ColumnType::bigint().not_null())
        .column("table_id", ColumnType::bigint().not_null())
        .primary_key(&["id"])
        .build();
    let system =
        meta::database_json(&Database { id: 1, name: "mysql".into(), ..Database::default() });
    let jobs = meta::table_object(
        &meta::table_key(1, jobs.id),
        1,
        &meta::table_json(&jobs),
        SchemaVersion(0),
    );
    snapshot.objects.extend([
        meta::database_object(&system, SchemaVersion(0)).unwrap(),
        jobs.unwrap().unwrap(),
    ]);
    let new_job = code(50, 1, None, Some(10));
    let later_step = code(50, 1, Some(10), Some(10));
    assert_eq!(
        events_from(snapshot, None, vec![vec![new_job], vec![later_step]]),
        ["doubt d.t"; 2]
    );
}

#[test]
fn rows_of_a_table_that_no_ddl_has_created_put_every_table_in_doubt() {
    assert_eq!(
        events(vec![vec![code(10, 1, None, Some(1)), code(77, 1, None, Some(1))]]),
        ["I", "doubt *.*"]
    );
}

/// With async commit, a transaction can commit at its start_ts plus one, and share that commit_ts
/// with others.
#[test]
fn a_notice_never_takes_the_identity_of_another_record() {
    let mut recorder = recorder(&snapshot());
    let both = |id| vec![code(10, id, None, Some(id)), code(77, id, None, Some(id))];
    let imported =
        vec![(row_key(10, 9), Images { old: None, new: Some(Box::default()), generation: 0 })];
    let transactions = [(16, both(1)), (18, both(2)), (19, both(3)), (20, imported)];
    let mut changes = transactions.into_iter().flat_map(|(start_ts, writes)| {
        let transaction =
            RecordId { commit_ts: CommitTs::new(20), start_ts: StartTs::new(start_ts) };
        writes.into_iter().map(move |(key, images)| Change { transaction, key, images })
    });
    let batch = recorder.convert(|_| Ok(changes.next()), CommitTs::MAX).unwrap();
    let records: Vec<_> = batch.fragments.iter().map(|f| (f.start_ts.raw(), f.ddl)).collect();
    assert_eq!(records, [(16, false), (17, true), (18, false), (19, false)]);
}

/// Converts the transactions, which commit at 10, 20 and so on. Returns the batches.
fn batches(snapshot: &SchemaSnapshot, transactions: Vec<Vec<Write>>) -> Vec<Batch> {
    let mut recorder = recorder(snapshot);
    let changes = transactions.into_iter().zip(1..).flat_map(|(writes, number)| {
        let (start_ts, commit_ts) = (StartTs::new(10 * number - 5), CommitTs::new(10 * number));
        let transaction = RecordId { commit_ts, start_ts };
        writes.into_iter().map(move |(key, images)| Change { transaction, key, images })
    });
    let mut changes = changes.peekable();
    let mut batches = Vec::new();
    while recorder.complete_through() < CommitTs::MAX {
        let next = |limit| Ok(changes.next_if(|change| change.transaction.commit_ts <= limit));
        batches.push(recorder.convert(next, CommitTs::MAX).unwrap());
    }
    batches
}

#[test]
fn a_batch_ends_at_a_diff_that_requires_a_reload_and_has_a_record_for_it() {
    let insert = |id| vec![code(10, id, None, Some(id))];
    let batches = batches(&snapshot(), vec![insert(1), vec![diff(2, 200)], insert(2)]);
    let summary = |batch: &Batch| (batch.fragments.len(), batch.reload_at, batch.complete_through);
    let reload = CommitTs::new(20);
    let expected = [(2, Some(reload), reload), (1, None, CommitTs::MAX)];
    assert_eq!(Vec::from_iter(batches.iter().map(summary)), expected);
}

#[test]
fn a_table_that_an_earlier_step_has_written_is_stored_with_the_job() {
    let running = br#"{"id":90,"type":14,"table_id":10,"state":1}"#;
    let job_row = Some(stored(&[(5, Datum::Bytes(running[..].into()))]));
    let mut first = step(2, &table(10));
    first.push(put(meta::table_key(2, TableId(11)), Some(meta::table_json(&table(11)))));
    first.push((row_key(JOB_TABLE_ID, 90), Images { old: None, new: job_row, generation: 0 }));
    let last =
        vec![diff(3, job_type::RENAME_TABLE), done_job(job_type::RENAME_TABLE, 3, &table(10))];
    let objects = batches(&snapshot(), vec![first, last]).remove(0).schema_objects;
    let ids = Vec::from_iter(objects.iter().map(|object| (object.id, object.schema_version)));
    assert_eq!(ids, [(10, 3), (90, 3), (11, 3)]);
}
