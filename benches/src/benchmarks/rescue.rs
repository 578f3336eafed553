//! A loop empties a table of a real cluster twice. `undo -batch` takes the first loop back, and
//! `reparo rescue` the second.

use anyhow::{Context as _, ensure};
use serde_json::Value;

use crate::live_source::{Key, LiveSource};
use crate::reparo;
use crate::report::Report;
use crate::session::Session;

const DELETE_ROWS: u64 = 1000;

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let rows = session.options.num;
    let source = LiveSource::start(rows, Key::Integer)?;
    let client = source.client();
    let runtime = crate::rpc::runtime()?;
    let checksum =
        || client.sql("SELECT COUNT(*), SUM(CRC32(CONCAT(id, k, c, pad, at))) FROM sb.t");
    let expected = checksum()?;

    let mut undo = reparo::command("undo")?;
    undo.args(delete_all(&source, rows)?).args(["-batch=2000", "-table=sb.t"]);
    undo.args(["-from", &format!("pd://{}", source.cluster.pd_address()), "-into", &client.url()]);
    let of_undo = runtime.block_on(reparo::measure(&mut undo))?;
    ensure!(checksum()? == expected, "the undo has not brought all rows back");

    let mut flags = delete_all(&source, rows)?.to_vec();
    flags.push(format!("-live={}", client.url()));
    let list = reparo::command("rescue")?.args(&flags).arg("-format=json").output()?;
    ensure!(list.status.success(), "{}", String::from_utf8_lossy(&list.stderr));
    let list: Value = serde_json::from_slice(&list.stdout)?;
    let id = list["incidents"][0]["id"].as_str().with_context(|| format!("no incident: {list}"))?;
    let mut rescue = reparo::command("rescue")?;
    rescue.args(&flags).args(["-incident", id, "-yes"]);
    let usage = runtime.block_on(reparo::measure(&mut rescue))?;
    ensure!(checksum()? == expected, "the rescue has not brought all rows back");

    Ok(Report::new("rescue", rows, 0, &usage)
        .with("undo s", of_undo.elapsed.as_secs_f64())
        .with("undo peak MB", of_undo.peak as f64 / 1e6)
        .with("time/undo", usage.elapsed.as_secs_f64() / of_undo.elapsed.as_secs_f64()))
}

/// Returns the flags for the range of the loop.
fn delete_all(source: &LiveSource, rows: u64) -> anyhow::Result<[String; 2]> {
    let start = source.cluster.now()?;
    let batches = (0..rows).step_by(DELETE_ROWS as usize).map(|first| {
        format!("DELETE FROM sb.t WHERE id >= {first} AND id < {};\n", first + DELETE_ROWS)
    });
    source.client().run_script(&String::from_iter(batches))?;
    Ok([format!("-start={start}"), format!("-stop={}", source.cluster.now()?)])
}
