//! Writes rows to many tables, alternately with and without the indexer, then looks up single rows
//! through the index.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use binlog_catalog::encode::{insert_row, prewrite_value};
use binlog_catalog::meta::{database_json, table_json};
use binlog_catalog::{ColumnType, Database, Row, Table, TableBuilder, TableFilter, Value};
use binlog_index::{IndexDirectory, Indexer, Progress, RowKey, Selection, SelectiveScan};
use binlog_proto::PrewriteBody;
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_storage::{SchemaEntry, Store};
use binlog_types::{CommitTs, Range, SchemaVersion, TableId};
use parking_lot::Mutex;
use prost::Message as _;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::load::{self, Oracle, commit, prewrite};
use crate::options::Options;
use crate::process::Meter;
use crate::report::Report;
use crate::session::Session;
use crate::store::{self, FIRST_TS, Waiter};

const TABLES: i64 = 1000;
const ROWS: i64 = 10;
pub(super) const VERSION: SchemaVersion = SchemaVersion(1);
/// The indexer runs in every second round.
pub(super) const ROUNDS: u64 = 6;
const LOOKUPS: usize = 20;
const LOWEST_PRIORITY: i32 = 19;

/// A row that was written.
#[derive(Clone, Copy)]
pub(super) struct WrittenRow {
    table: i64,
    id: i64,
    commit_ts: CommitTs,
}

pub(super) fn table(id: i64) -> Table {
    TableBuilder::new(TableId(id), format!("t{id}"), VERSION)
        .column("id", ColumnType::bigint())
        .column("customer", ColumnType::bigint())
        .column("state", ColumnType::varchar(20))
        .column("title", ColumnType::varchar(100))
        .primary_key(&["id"])
        .build()
}

/// A row of a [`table`].
pub(super) fn row(id: i64, rng: &mut SmallRng) -> Row {
    let mut text = |length: usize| {
        let words = (0..length / 4).map(|_| format!("{:03} ", rng.random_range(0..400)));
        Value::Text(words.collect::<String>().into())
    };
    [Value::Int(id), Value::Int(id % 1_000_003), text(12), text(80)].map(Some).to_vec()
}

/// Spreads the timestamps over minutes and hours, as in a cluster: four of them in a millisecond.
pub(super) fn spread(ts: u64) -> u64 {
    FIRST_TS + ((ts - FIRST_TS) << 16)
}

pub(super) fn schema_objects(tables: &[Table]) -> Vec<SchemaObject> {
    let database = Database { id: 1, name: "bench".to_owned(), ..Database::default() };
    let object = |kind: ObjectKind, id: i64, json: Vec<u8>| {
        let kind = kind as i32;
        let parent_id = 1;
        SchemaObject {
            kind,
            id,
            schema_version: VERSION.0,
            parent_id,
            json: json.into(),
            ..SchemaObject::default()
        }
    };
    let mut objects = vec![object(ObjectKind::Database, 1, database_json(&database))];
    objects.extend(
        tables.iter().map(|table| object(ObjectKind::Table, table.id.0, table_json(table))),
    );
    objects
}

pub(super) fn put_schema(store: &Store, tables: &[Table]) -> anyhow::Result<()> {
    let entry = |object: SchemaObject| SchemaEntry {
        kind: object.kind as u8,
        id: object.id,
        schema_version: VERSION,
        value: object.encode_to_vec().into(),
    };
    Ok(store.put_schema(schema_objects(tables).into_iter().map(entry).collect(), VERSION)?)
}

/// Writes a part of `--num` transactions. Adds some of their rows to `samples`. Returns the bytes
/// of payload.
pub(super) fn write(
    options: &Options,
    store: &Store,
    oracle: &Oracle,
    tables: &[Table],
    samples: &Mutex<Vec<WrittenRow>>,
) -> anyhow::Result<u64> {
    let options = Options { num: options.num / ROUNDS, duration: None, ..options.clone() };
    let bytes = load::run_threads(&options, |number, mut quota| {
        let mut rng = SmallRng::seed_from_u64(oracle.next() ^ number as u64);
        let waiter = Arc::<Waiter>::default();
        let mut bytes = 0;
        while quota.take() {
            let start = spread(oracle.next());
            let table = tables.choose(&mut rng).context("no table")?;
            let first_id = rng.random_range(0..i64::MAX / 2);
            let rows =
                (first_id..first_id + ROWS).map(|id| insert_row(table, id, &row(id, &mut rng)));
            let rows = rows.collect::<Result<_, _>>()?;
            let value = prewrite_value(VERSION, vec![(table.id, rows)]);
            let body = PrewriteBody { prewrite_value: Some(value), ..PrewriteBody::default() };
            let payload = body.encode_to_vec();
            bytes += payload.len() as u64;
            waiter.write(store, vec![prewrite(start, payload.into())])?;
            let commit_ts = spread(oracle.next());
            waiter.write(store, vec![commit(start, commit_ts)])?;
            if rng.random_bool(0.001) {
                let commit_ts = CommitTs::new(commit_ts);
                samples.lock().push(WrittenRow { table: table.id.0, id: first_id + 3, commit_ts });
            }
        }
        Ok(bytes)
    })?;
    Ok(bytes.into_iter().sum())
}

/// Builds the index until `stops` is set, or everything has an index.
fn build_index(
    store: &Store,
    directory: &IndexDirectory,
    stops: &AtomicBool,
) -> anyhow::Result<()> {
    rustix::process::nice(LOWEST_PRIORITY)?;
    let mut indexer = Indexer::new(store.clone(), directory.clone())?;
    let is_stopped = || stops.load(Ordering::Relaxed);
    while !is_stopped() && indexer.advance(&is_stopped)? == Progress::FileWritten {}
    Ok(())
}

/// Finds a row. Returns the bytes read, those skipped, the time until the row was found, and the
/// time of the whole scan.
fn look_up(
    store: &Store,
    directory: &IndexDirectory,
    row: WrittenRow,
) -> anyhow::Result<(u64, u64, Duration, Duration)> {
    let tables =
        TableFilter::new(&[], &[("bench".to_owned(), format!("t{}", row.table))], &[], &[])?;
    let keys = vec![RowKey { columns: Vec::new(), values: vec![row.id.to_string().into_bytes()] }];
    let selection = Arc::new(Selection { tables, keys, counting: None });
    let begun = Instant::now();
    let range = Range { after: CommitTs::ZERO, through: store.watermark() };
    let mut scan = SelectiveScan::new(store, directory, false, Some(selection), range)?;
    let mut read = 0;
    let mut skipped = 0;
    let mut found_after = None;
    loop {
        let batch = scan.next_batch(1 << 20)?;
        read += batch.read_bytes;
        skipped += batch.skipped_bytes;
        if batch.fragments.iter().any(|fragment| fragment.commit_ts == row.commit_ts) {
            found_after.get_or_insert(begun.elapsed());
        }
        if batch.is_last {
            let found_after = found_after
                .with_context(|| format!("row {} of t{} is not found", row.id, row.table))?;
            return Ok((read, skipped, found_after, begun.elapsed()));
        }
    }
}

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let path = session.create_dir("pump/binlog")?;
    let store = store::open(&path)?;
    anyhow::ensure!(store.max_commit_ts() == CommitTs::ZERO, "{} is not empty", path.display());
    let directory = IndexDirectory::of_store(&path, store.uuid());
    let oracle = Oracle::above(&store);
    let samples = Mutex::new(Vec::new());
    let tables: Vec<Table> = (100..100 + TABLES).map(table).collect();
    put_schema(&store, &tables)?;
    let meter = Meter::start(None)?;
    let mut bytes = 0;
    let mut seconds = [0.0; 2];
    for round in 0..ROUNDS {
        let begun = Instant::now();
        let stops = AtomicBool::new(round % 2 == 0);
        bytes += std::thread::scope(|scope| {
            let indexer = scope.spawn(|| build_index(&store, &directory, &stops));
            let written = write(&session.options, &store, &oracle, &tables, &samples);
            seconds[(round % 2) as usize] += begun.elapsed().as_secs_f64();
            stops.store(true, Ordering::Relaxed);
            indexer.join().unwrap_or_else(|_| anyhow::bail!("the indexer panicked"))?;
            written
        })?;
        store::wait_for_watermark(&store, CommitTs::new(spread(oracle.last().raw())))?;
    }
    let usage = meter.usage()?;
    // The indexer waits until records are two minutes old.
    let later = CommitTs::new(spread(oracle.last().raw()) + (3_700_000 << 18));
    store::wait_for_watermark(&store, later)?;
    store.flush()?;
    let begun = Instant::now();
    let never = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let indexer = scope.spawn(|| build_index(&store, &directory, &never));
        indexer.join().unwrap_or_else(|_| anyhow::bail!("the indexer panicked"))
    })?;
    let indexing_seconds = begun.elapsed().as_secs_f64();
    let samples = samples.into_inner();
    let mut rng = SmallRng::seed_from_u64(session.options.seed);
    let mut read = 0;
    let mut skipped = 0;
    let mut slowest = Duration::ZERO;
    let mut longest = Duration::ZERO;
    for row in samples.sample(&mut rng, LOOKUPS) {
        let (row_read, row_skipped, found_after, elapsed) = look_up(&store, &directory, *row)?;
        read += row_read;
        skipped += row_skipped;
        slowest = slowest.max(found_after);
        longest = longest.max(elapsed);
    }
    let store_bytes = store::figure(&store, "log_file_bytes");
    let report = Report::new("index", session.options.num, bytes, &usage)
        .with("speed with the indexer/without", seconds[0] / seconds[1])
        .with("rest indexed in s", indexing_seconds)
        .with("index MB", directory.size() as f64 / 1e6)
        .with("store MB", store_bytes as f64 / 1e6)
        .with("% of bytes read for a row", 100.0 * read as f64 / (read + skipped).max(1) as f64)
        .with("row found after s, at most", slowest.as_secs_f64())
        .with("whole scan s, at most", longest.as_secs_f64());
    store.close()?;
    Ok(report)
}
