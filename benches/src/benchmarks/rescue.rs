//! A loop repeatedly deletes rows in a real cluster. `reparo rescue` and its baseline take turns
//! restoring them.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use serde_json::Value;

use crate::live_source::{Key, LiveSource};
use crate::process::Usage;
use crate::reparo;
use crate::report::Report;
use crate::session::Session;

const DELETE_ROWS: u64 = 1000;
/// Makes reparo check a condition, which all rows meet.
const WITH_CONDITION: &[&str] = &["-table=sb.t", "-where=id >= 0"];

/// The tool that restores the rows.
#[derive(Clone, Copy)]
enum Tool<'a> {
    Undo,
    Rescue { program: &'a Path },
}

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let rows = session.options.num;
    let source = LiveSource::start(rows, Key::Integer)?;
    let ours = Tool::Rescue { program: &reparo::path()? };
    let (baseline, name) = match &session.options.baseline_reparo {
        Some(program) => {
            (Tool::Rescue { program }, ["baseline s", "baseline peak MB", "time/baseline"])
        }
        None => (Tool::Undo, ["undo s", "undo peak MB", "time/undo"]),
    };

    // Each loop leaves old versions in TiKV. The baseline goes first, so it meets fewer of them.
    let tenth = delete_and_return(&source, rows / 10, ours, &[])?;
    let of_baseline = delete_and_return(&source, rows, baseline, &[])?;
    let all = delete_and_return(&source, rows, ours, &[])?;
    let chosen = delete_and_return(&source, rows, ours, WITH_CONDITION)?;

    let ratio = |a: &Usage, b: &Usage| a.elapsed.as_secs_f64() / b.elapsed.as_secs_f64();
    let [seconds, peak, time] = name;
    Ok(Report::new("rescue", rows, 0, &all)
        .with(seconds, of_baseline.elapsed.as_secs_f64())
        .with(peak, of_baseline.peak as f64 / 1e6)
        .with(time, ratio(&all, &of_baseline))
        .with("tenth/all", ratio(&tenth, &all))
        .with("-where/all", ratio(&chosen, &all))
        .with("-where peak MB", chosen.peak as f64 / 1e6))
}

fn delete_and_return(
    source: &LiveSource,
    rows: u64,
    tool: Tool<'_>,
    part: &[&str],
) -> anyhow::Result<Usage> {
    let client = source.client();
    let checksum =
        || client.sql("SELECT COUNT(*), SUM(CRC32(CONCAT(id, k, c, pad, at))) FROM sb.t");
    let expected = checksum()?;
    let range = delete(source, rows)?;
    let mut command = match tool {
        Tool::Undo => undo(source, &range)?,
        Tool::Rescue { program } => rescue(source, &range, program)?,
    };
    let usage = crate::rpc::runtime()?.block_on(reparo::measure(command.args(part)))?;
    ensure!(checksum()? == expected, "{command:?} has not brought all rows back");
    Ok(usage)
}

fn undo(source: &LiveSource, range: &[String]) -> anyhow::Result<Command> {
    let mut undo = reparo::command("undo")?;
    undo.args(range).args(["-batch=2000", "-table=sb.t", "-into", &source.client().url()]);
    undo.args(["-from", &format!("pd://{}", source.cluster.pd_address())]);
    Ok(undo)
}

fn rescue(source: &LiveSource, range: &[String], program: &Path) -> anyhow::Result<Command> {
    let command = || {
        let mut command = reparo::command_of(program, "rescue");
        command.args(range).args(["-live", &source.client().url()]);
        command
    };
    let list = command().arg("-format=json").output()?;
    ensure!(list.status.success(), "{}", String::from_utf8_lossy(&list.stderr));
    let list: Value = serde_json::from_slice(&list.stdout)?;
    let id = list["incidents"][0]["id"].as_str().with_context(|| format!("no incident: {list}"))?;
    let mut rescue = command();
    rescue.args(["-incident", id, "-yes"]);
    Ok(rescue)
}

/// Returns the flags for the range of the loop.
fn delete(source: &LiveSource, rows: u64) -> anyhow::Result<[String; 2]> {
    let start = source.cluster.now()?;
    let batches = (0..rows).step_by(DELETE_ROWS as usize).map(|first| {
        let end = rows.min(first + DELETE_ROWS);
        format!("DELETE FROM sb.t WHERE id >= {first} AND id < {end};\n")
    });
    source.client().run_script(&String::from_iter(batches))?;
    Ok([format!("-start={start}"), format!("-stop={}", source.cluster.now()?)])
}
