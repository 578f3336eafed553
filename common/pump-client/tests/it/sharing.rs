//! Reads large transactions and the schema from pumps that capture different tables.

use std::time::Duration;

use binlog_catalog::encode::{insert_row, prewrite_value};
use binlog_catalog::{
    CapturedTables, Chunk, ColumnType, Event, Start, Table, TableBuilder, TableList, Transaction,
    Value,
};
use binlog_proto::PrewriteBody;
use binlog_proto::store::{Fragment, ScanResponse};
use binlog_pump_client::{EventStream, FeedMember, StreamOptions};
use binlog_testkit::{FakePump, schema_of};
use binlog_types::{CommitTs, NodeId, SchemaVersion, TableId};
use bytes::Bytes;
use prost::Message as _;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::member;
use crate::stream::options;

/// The rows, of 32 KB each, that a transaction has in `d.t0` to `d.t2`. Only the second table is
/// large by itself, and the other two are together.
const ROWS: [i64; 3] = [100, 180, 90];
const LIMIT: Duration = Duration::from_secs(60);

fn table(number: usize) -> Table {
    let version = SchemaVersion(2 + number as i64);
    TableBuilder::new(TableId(10 + number as i64), format!("t{number}"), version)
        .column("id", ColumnType::bigint())
        .column("v", ColumnType::varchar(32_000))
        .build()
}

fn list(tables: &[usize]) -> TableList {
    let names: Vec<String> = tables.iter().map(|number| format!("d.t{number}")).collect();
    TableList::parse(&[], &names).unwrap()
}

fn payload(tables: &[usize]) -> Bytes {
    let text = Value::Text("x".repeat(32_000).into());
    let mutation = |number: &usize| {
        let table = table(*number);
        let row = |id| vec![Some(Value::Int(id)), Some(text.clone())];
        (table.id, (0..ROWS[*number]).map(|id| insert_row(&table, 0, &row(id)).unwrap()).collect())
    };
    let value = prewrite_value(SchemaVersion(4), tables.iter().map(mutation).collect());
    PrewriteBody { prewrite_value: Some(value), ..PrewriteBody::default() }.encode_to_vec().into()
}

/// A pump with its part of two transactions that share a commit_ts.
fn feed(tables: &[usize]) -> FeedMember {
    let (sender, feed) = mpsc::channel(64);
    let payload = payload(tables);
    for start_ts in [18, 19] {
        for (sequence, bytes) in payload.chunks(1 << 20).enumerate() {
            let fragments = vec![Fragment {
                commit_ts: 20,
                start_ts,
                sequence: sequence as u32,
                last: (sequence + 1) << 20 >= payload.len(),
                payload: payload.slice_ref(bytes),
                ..Fragment::default()
            }];
            sender.try_send(Ok(ScanResponse { fragments, ..ScanResponse::default() })).unwrap();
        }
    }
    let end = ScanResponse { complete_through: 40, end: true, ..ScanResponse::default() };
    sender.try_send(Ok(end)).unwrap();
    let captured = CapturedTables::always(&list(tables));
    FeedMember { id: NodeId::new("feed").unwrap(), feed, replica_gaps: Some(Vec::new()), captured }
}

/// A pump that has the schema, and never advances.
async fn schema_pump() -> FakePump {
    let pump = FakePump::start("old").await;
    let mut state = pump.state.lock();
    let tables = Vec::from_iter((0..ROWS.len()).map(table));
    state.schema.extend(schema_of(&Vec::from_iter(&tables)));
    state.complete = 4;
    state.captured_after = Some(1);
    drop(state);
    pump
}

/// Each part is larger than its pump's memory budget.
fn open(wanted: &[usize], feeds: &[&[usize]], pumps: &[&FakePump]) -> EventStream {
    let options = StreamOptions {
        memory_budget: 4 << 20,
        spool_dir: Some(std::env::temp_dir()),
        needed_tables: Some(list(wanted).lists()),
        trims_after: CommitTs::ZERO,
        ..options(10, Some(40))
    };
    let members = pumps.iter().copied().map(member).collect();
    let start = Start::At(options.after);
    let mut stream = EventStream::open(options, members, start, list(wanted).filter().unwrap());
    stream.add_feeds(feeds.iter().copied().map(feed).collect());
    stream
}

async fn chunks(mut stream: EventStream) -> Vec<Transaction> {
    let mut chunks = Vec::new();
    loop {
        let batch = timeout(LIMIT, stream.next()).await.expect("the stream stands still").unwrap();
        for event in &batch.events {
            let Event::Transaction(chunk) = event else { panic!("{event:?}") };
            chunks.push(chunk.clone());
        }
        if batch.is_last {
            return chunks;
        }
    }
}

#[tokio::test]
async fn a_large_transaction_has_the_same_chunks_from_any_pumps() {
    let pump = schema_pump().await;
    let places = |chunks: &[Transaction]| chunks.iter().map(|txn| txn.chunk).collect::<Vec<_>>();
    for wanted in [&[0, 1, 2][..], &[0, 2], &[1], &[2]] {
        let expected = chunks(open(wanted, &[wanted], &[&pump])).await;
        let rows: usize = expected.iter().map(|chunk| chunk.changes.len()).sum();
        assert_eq!(rows as i64, 2 * wanted.iter().map(|number| ROWS[*number]).sum::<i64>());
        assert_eq!(expected[0].chunk == Chunk::WHOLE, wanted == [2]);
        let clusters: [&[&[usize]]; 3] = [&[&[2], &[1], &[0]], &[&[0, 2], &[1, 2]], &[&[0, 1, 2]]];
        for feeds in clusters {
            let found = chunks(open(wanted, feeds, &[&pump])).await;
            assert_eq!(places(&found), places(&expected), "{wanted:?} from {feeds:?}");
            assert!(found == expected, "other rows of {wanted:?} from {feeds:?}");
        }
    }
}

#[tokio::test]
async fn the_schema_of_a_record_never_comes_from_a_pump_that_began_after_it() {
    let old = schema_pump().await;
    old.down().await;
    // The tables were dropped before this pump began.
    let young = FakePump::start("young").await;
    young.state.lock().captured_after = Some(30);
    young.state.lock().complete = 9;
    let stream = open(&[2], &[&[2]], &[&old, &young]);
    let status = stream.status();
    let restart = async {
        while !status.waits_for().contains("schema version") {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        old.up().await
    };
    let (found, restarted) = tokio::join!(chunks(stream), timeout(LIMIT, restart));
    assert!(restarted.is_ok(), "the stream did not wait for the schema");
    assert_eq!(found.len(), 2);
}
