//! Reparo undoes DROP COLUMN in a real cluster, using TiKV's old MVCC versions.

use anyhow::{Context as _, ensure};
use binlog_types::Ts;
use serde_json::Value;

use crate::live_source::{Key, LiveSource};
use crate::reparo;
use crate::session::Session;

/// After the DDL, the application updates one in this many rows.
const ROWS_PER_LATER_UPDATE: u64 = 100;

pub(super) fn measure(_: &Session, rows: u64) -> anyhow::Result<Vec<(&'static str, f64)>> {
    let source = LiveSource::start(rows, Key::Integer)?;
    let client = source.client();
    let checksum = |column: &str| {
        client.sql(&format!("SELECT COUNT(*), SUM(CRC32(CONCAT(id, '/', {column}))) FROM sb.t"))
    };
    let dropped_values = checksum("pad")?;
    let before_drop = source.cluster.now()?;
    client.sql("ALTER TABLE sb.t DROP COLUMN pad")?;
    client.sql(&format!("UPDATE sb.t SET k = k + 1 WHERE id % {ROWS_PER_LATER_UPDATE} = 0"))?;
    let later_values = checksum("k")?;

    let from = format!("pd://{}", source.cluster.pd_address());
    let commit_ts = find_drop(&from, before_drop, source.cluster.now()?)?;
    let mut undo = reparo::command("undo")?;
    undo.args(["-from", &from, "-txn", &commit_ts, "-with-ddl", "-into", &client.url()]);
    let usage = crate::rpc::runtime()?.block_on(reparo::measure(&mut undo))?;
    ensure!(checksum("pad")? == dropped_values, "the undo has not brought all values back");
    ensure!(checksum("k")? == later_values, "the undo has lost later updates");
    Ok(vec![
        ("undo s", usage.elapsed.as_secs_f64()),
        ("reparo cpu s", usage.cpu),
        ("reparo peak MB", usage.peak as f64 / 1e6),
    ])
}

/// Returns the commit_ts of the DDL, which is the first accident of the range.
fn find_drop(from: &str, start: Ts, stop: Ts) -> anyhow::Result<String> {
    let output = reparo::command("activity")?
        .args(["-from", from, "-format", "json"])
        .args(["-start", &start.to_string(), "-stop", &stop.to_string()])
        .output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let report: Value = serde_json::from_slice(&output.stdout)?;
    let commit_ts = report["accidents"][0]["commit_ts"].as_str();
    commit_ts.map(str::to_owned).with_context(|| format!("no accident in {report}"))
}
