//! Measures the memory usage of the accident watcher in a store with many tables.

use std::sync::Arc;

use anyhow::{anyhow, ensure};
use binlog_catalog::encode::{delete_row, prewrite_value, update_row};
use binlog_catalog::{ColumnType, Row, Table, TableBuilder, Value};
use binlog_index::{AccidentWatcher, IndexDirectory};
use binlog_proto::PrewriteBody;
use binlog_types::TableId;
use bytes::Bytes;
use prost::Message as _;
use tikv_jemalloc_ctl::{Access as _, AsName as _};

use super::index::{VERSION, put_schema};
use crate::load::{Oracle, commit, prewrite};
use crate::process::Meter;
use crate::report::Report;
use crate::session::Session;
use crate::store::{self, Waiter};

const TEXT_COLUMNS: usize = 10;
/// The sizes of each table's transactions. All fill its ranking, and the last is an accident.
const ROWS: [i64; 5] = [10, 10, 10, 10, 50];

fn table(id: i64) -> Table {
    let builder = TableBuilder::new(TableId(id), format!("orders_of_tenant_{id}"), VERSION);
    let add = |builder: TableBuilder, at| builder.column(format!("text{at}"), ColumnType::text());
    (0..TEXT_COLUMNS)
        .fold(builder.column("id", ColumnType::bigint()), add)
        .primary_key(&["id"])
        .build()
}

fn row(id: i64, text: &Bytes) -> Row {
    [vec![Some(Value::Int(id))], vec![Some(Value::Text(text.clone())); TEXT_COLUMNS]].concat()
}

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let dir = session.create_dir("watcher")?;
    let store = store::open_with(&dir, |settings| settings.sync = false)?;
    let tables = Vec::from_iter((100..).take(session.options.num as usize).map(table));
    put_schema(&store, &tables)?;
    let text = Bytes::from(vec![b'x'; session.options.value_size / TEXT_COLUMNS]);
    let oracle = Oracle::above(&store);
    let waiter = Arc::<Waiter>::default();
    let mut bytes = 0;
    for rows in ROWS {
        // The rows have the same encoding in all tables.
        let first = oracle.next().cast_signed();
        let ids = || first..first + rows;
        let model = table(0);
        let updates =
            ids().map(|id| update_row(&model, id, &row(id, &text), &row(id, &Bytes::new())));
        let deletes = ids().map(|id| delete_row(&model, -id, &row(-id, &text)));
        for changes in [updates.collect::<Result<Vec<_>, _>>()?, deletes.collect::<Result<_, _>>()?]
        {
            for table in &tables {
                let value = prewrite_value(VERSION, vec![(table.id, changes.clone())]);
                bytes += value.len() as u64;
                let body = PrewriteBody { prewrite_value: Some(value), ..PrewriteBody::default() };
                let start = oracle.next();
                waiter.write(
                    &store,
                    vec![
                        prewrite(start, body.encode_to_vec().into()),
                        commit(start, oracle.next()),
                    ],
                )?;
            }
        }
    }
    store::wait_for_watermark(&store, oracle.last())?;
    store.flush()?;

    let meter = Meter::start(None)?;
    let index = IndexDirectory::of_store(&dir, store.uuid());
    let watched = store.clone();
    let watch = move || loop_until_caught_up(&mut AccidentWatcher::new(watched, index));
    let (accidents, peak) =
        std::thread::spawn(watch).join().map_err(|_| anyhow!("the watcher panicked"))??;
    let usage = meter.usage()?;
    store.close()?;
    ensure!(accidents == 2 * tables.len(), "the watcher has found {accidents} accidents");
    let transactions = (2 * ROWS.len() * tables.len()) as u64;
    Ok(Report::new("watcher", transactions, bytes, &usage).with("watcher MB", peak as f64 / 1e6))
}

/// Returns the number of accidents, and the most bytes that this thread has had allocated.
fn loop_until_caught_up(watcher: &mut AccidentWatcher) -> anyhow::Result<(usize, u64)> {
    loop {
        let findings = watcher.advance(&|| false)?;
        if !findings.is_behind {
            let peak = b"thread.peak.read\0".name().read();
            return Ok((
                findings.accidents.len(),
                peak.map_err(|error| anyhow!("jemalloc: {error}"))?,
            ));
        }
    }
}
