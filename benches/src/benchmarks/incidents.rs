//! Writes a day of binlogs with one loop of deletes, and measures what the search for it reads.

use std::sync::Arc;

use anyhow::ensure;
use binlog_catalog::encode::{Mutation, delete_row, insert_row, prewrite_value, update_row};
use binlog_catalog::{Row, Table, Value};
use binlog_index::{IndexDirectory, Indexer, Progress};
use binlog_proto::PrewriteBody;
use binlog_storage::Store;
use binlog_types::{CommitTs, Ts};
use prost::Message as _;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use super::index::{put_schema, table};
use crate::load::{commit, prewrite};
use crate::process::Meter;
use crate::report::Report;
use crate::session::Session;
use crate::store::{self, FIRST_TS, Waiter};

const TABLES: i64 = 10;
const DAY_MILLIS: u64 = 86_400_000;
/// The delete loop runs one batch per this many application transactions.
const LOOP_BATCHES: u64 = 100;
const LOOP_ROWS: i64 = 40;
const WRITES_AT_ONCE: usize = 1000;

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let path = session.create_dir("incidents/binlog")?;
    let store = store::open(&path)?;
    let sizes = write_day(&store, session)?;
    // The indexer stays behind the watermark, and ends a file on the hour.
    store::wait_for_watermark(&store, CommitTs::new(ts_at(2 * DAY_MILLIS)))?;
    let mut indexer = Indexer::new(store.clone(), IndexDirectory::of_store(&path, store.uuid()))?;
    while indexer.advance(&|| false)? == Progress::FileWritten {}
    drop(indexer);
    store.close()?;

    // `activity` searches as a rescue does, and needs no TiDB.
    let mut command = crate::reparo::command("activity")?;
    command
        .args(["-L=debug", "-format=json", &format!("-stop={}", ts_at(DAY_MILLIS)), "-from-store"])
        .arg(&path);
    let meter = Meter::start(None)?;
    let output = command.output()?;
    let usage = meter.usage()?;
    let log = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?} ended with {}: {log}", output.status);
    let report: serde_json::Value = serde_json::from_slice(&output.stdout)?;
    let found = &report["incidents"];
    ensure!(
        found[0]["transactions"] == LOOP_BATCHES && found[1].is_null(),
        "wrong incidents: {found}"
    );
    let beyond = crate::reparo::read_bytes_in(&log)?.saturating_sub(sizes.of_loop);
    Ok(Report::new("incidents", session.options.num, sizes.all, &usage)
        .with("binlogs MB", sizes.all as f64 / 1e6)
        .with("% read beyond the incident", 100.0 * beyond as f64 / sizes.all as f64))
}

/// Bytes of payload.
#[derive(Default)]
struct Sizes {
    all: u64,
    of_loop: u64,
}

fn ts_at(millis: u64) -> u64 {
    FIRST_TS + Ts::compose(millis, 0).raw()
}

fn write_day(store: &Store, session: &Session) -> anyhow::Result<Sizes> {
    let options = &session.options;
    ensure!(options.num <= DAY_MILLIS, "--num must be at most {DAY_MILLIS}");
    let tables: Vec<Table> = (100..100 + TABLES).map(table).collect();
    put_schema(store, &tables)?;
    let mut rng = SmallRng::seed_from_u64(options.seed);
    let title = Value::Text("x".repeat(options.value_size / 4).into());
    let row = |id: i64, customer: i64| -> Row {
        [Value::Int(id), Value::Int(customer), Value::Null, title.clone()].map(Some).to_vec()
    };
    let waiter = Arc::<Waiter>::default();
    let mut sizes = Sizes::default();
    let mut writes = Vec::new();
    for number in 0..options.num {
        let mut add = |start: u64, table: &Table, rows: Vec<Mutation>| {
            let value = prewrite_value(table.version, vec![(table.id, rows)]);
            let payload = PrewriteBody { prewrite_value: Some(value), ..PrewriteBody::default() }
                .encode_to_vec();
            let bytes = payload.len() as u64;
            sizes.all += bytes;
            writes.extend([prewrite(start, payload.into()), commit(start, start + 1)]);
            bytes
        };
        let start = ts_at(number * DAY_MILLIS / options.num);
        let table = &tables[rng.random_range(0..tables.len())];
        let id = rng.random_range(0..i64::MAX / 2);
        let rows = vec![
            insert_row(table, id, &row(id, 1))?,
            update_row(table, id + 1, &row(id + 1, 1), &row(id + 1, 2))?,
            delete_row(table, id + 2, &row(id + 2, 2))?,
        ];
        add(start, table, rows);
        if (options.num / 2..options.num / 2 + LOOP_BATCHES).contains(&number) {
            let rows =
                (id + 3..id + 3 + LOOP_ROWS).map(|id| delete_row(&tables[0], id, &row(id, 2)));
            sizes.of_loop += add(start + 2, &tables[0], rows.collect::<Result<_, _>>()?);
        }
        if writes.len() >= WRITES_AT_ONCE || number + 1 == options.num {
            waiter.write(store, std::mem::take(&mut writes))?;
        }
    }
    Ok(sizes)
}
