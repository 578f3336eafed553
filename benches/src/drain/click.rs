//! Measures how fast reparo finds one *click* (a single mistaken user action) by a text search, and
//! plans its reversal. The baselines are a bare scan of the pump, and a `look` that decodes all
//! rows and shows none.

use std::process::Command;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use serde_json::Value;

use super::binlogs::{CLICK_ROWS, CLICK_TEXT, Work};
use super::site::Site;
use crate::reparo::measure;
use crate::report::Report;

const ROUNDS: usize = 5;

pub(crate) fn find_and_plan(work: Work) -> anyhow::Result<Report> {
    tokio::runtime::Builder::new_multi_thread().enable_all().build()?.block_on(async {
        let site = Site::start().await?;
        let transactions = work.size().small_transactions;
        let (ends, phases) = site.split_phases(work).await?;
        for phase in phases {
            site.write_phase(phase).await?;
        }
        site.wait_for_watermark(ends.end).await?;

        // A plan writes nothing, so an empty database will do.
        let live = tempfile::NamedTempFile::new()?;
        let [mut find, mut plan, mut decode] = [
            site.reparo_command("rescue", (ends.created, ends.end))?,
            site.reparo_command("rescue", (ends.created, ends.end))?,
            site.reparo_command("look", (ends.created, ends.end))?,
        ];
        for command in [&mut find, &mut plan] {
            command.arg(format!("-live=sqlite:{}", live.path().display()));
            command.args(["-format=json", "-find", CLICK_TEXT]);
        }
        decode.arg("-where=id < 0");
        let list = json_of(&mut find)?;
        let id =
            list["incidents"][0]["id"].as_str().with_context(|| format!("not found: {list}"))?;
        let shown = json_of(plan.args(["-incident", id, "-dry-run"]))?;
        let likely = shown["groups"]
            .as_array()
            .into_iter()
            .flatten()
            .filter(|one| one["proposed"] == "mistake");
        let members: u64 = likely.filter_map(|group| group["transactions"].as_u64()).sum();
        ensure!(members == CLICK_ROWS, "the plan is wrong: {}", shown["plan"]);

        let mut speeds = Vec::new();
        let mut plans = Vec::new();
        let mut bytes = 0;
        for _ in 0..ROUNDS {
            let started = Instant::now();
            bytes = site.scan(ends.end).await?;
            speeds.push(started.elapsed().div_duration_f64(measure(&mut find).await?.elapsed));
            let usage = measure(&mut plan).await?;
            plans
                .push((usage.elapsed.div_duration_f64(measure(&mut decode).await?.elapsed), usage));
        }
        speeds.sort_by(f64::total_cmp);
        plans.sort_by(|one, other| one.0.total_cmp(&other.0));
        let (ratio, usage) = &plans[ROUNDS / 2];
        Ok(Report::new("click", transactions, bytes, usage)
            .with("-find speed/bare scan", speeds[ROUNDS / 2])
            .with("plan time/decoding", *ratio)
            .with_note(format!("medians of {ROUNDS} rounds; cpu and peak of the plan")))
    })
}

fn json_of(command: &mut Command) -> anyhow::Result<Value> {
    let output = command.output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(serde_json::from_slice(&output.stdout)?)
}
