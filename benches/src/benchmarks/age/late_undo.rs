//! Plans the undo of a store's first transaction, with and without the index.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use binlog_catalog::encode::{delete_row, prewrite_value};
use binlog_catalog::{Table, Value};
use binlog_proto::PrewriteBody;
use binlog_storage::Store;
use binlog_types::CommitTs;
use prost::Message as _;

use crate::load::{commit, prewrite};
use crate::store::Waiter;

const ROWS: i64 = 100;

pub(super) struct UndoCosts {
    /// The share of all payloads that both passes have read.
    pub(super) read_share: f64,
    /// What reparo has read from all files, with the index.
    pub(super) file_bytes: u64,
    pub(super) seconds: f64,
    pub(super) seconds_without_index: f64,
}

struct Run {
    script: Vec<String>,
    read_bytes: u64,
    file_bytes: u64,
    seconds: f64,
}

/// Deletes some rows. Returns the commit_ts.
pub(super) fn write_mistake(store: &Store, table: &Table, start_ts: u64) -> anyhow::Result<u64> {
    let rows = (0..ROWS).map(|id| {
        let values = [Value::Int(id), Value::Int(id), Value::Null, Value::Null];
        delete_row(table, id, &values.map(Some).to_vec())
    });
    let value = prewrite_value(table.version, vec![(table.id, rows.collect::<Result<_, _>>()?)]);
    let body = PrewriteBody { prewrite_value: Some(value), ..PrewriteBody::default() };
    let waiter = Arc::<Waiter>::default();

    waiter.write(store, vec![prewrite(start_ts, body.encode_to_vec().into())])?;
    let commit_ts = start_ts + 1;
    waiter.write(store, vec![commit(start_ts, commit_ts)])?;
    Ok(commit_ts)
}

/// Deletes the index of the store, which must be closed.
pub(super) fn measure(
    store: &Path,
    commit_ts: u64,
    through: CommitTs,
) -> anyhow::Result<UndoCosts> {
    let with_index = run(store, commit_ts, through)?;
    std::fs::remove_dir_all(store.with_file_name("index"))?;
    let without = run(store, commit_ts, through)?;
    ensure!(with_index.script == without.script, "the index changes the script of the undo");
    Ok(UndoCosts {
        read_share: with_index.read_bytes as f64 / without.read_bytes as f64,
        file_bytes: with_index.file_bytes,
        seconds: with_index.seconds,
        seconds_without_index: without.seconds,
    })
}

fn run(store: &Path, commit_ts: u64, through: CommitTs) -> anyhow::Result<Run> {
    let mut command = crate::reparo::command("undo")?;
    command.args(["-L=debug", &format!("-txn={commit_ts}"), "-from-store"]).arg(store);
    command.args([format!("-stop={through}"), format!("-seen-tso={through}")]);
    let read_before = crate::process::read_bytes()?;
    let begun = Instant::now();
    let output = command.output().context("start reparo, which `./dev build` builds")?;
    let seconds = begun.elapsed().as_secs_f64();
    let file_bytes = crate::process::read_bytes()? - read_before;
    let log = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?} ended with {}: {log}", output.status);

    let read_bytes = crate::reparo::read_bytes_in(&log)?;
    let script = String::from_utf8(output.stdout)?;
    let script = script.lines().filter(|line| !line.starts_with("--")).map(String::from).collect();
    Ok(Run { script, read_bytes, file_bytes, seconds })
}
