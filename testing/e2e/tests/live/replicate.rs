//! Runs a scenario in the source. Replicas, restores and an undo must then give what TiDB's own
//! snapshots have.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use binlog_types::Ts;

use crate::oracle::Oracle;
use crate::scenario::{BEFORE_MISTAKE, END, Scenario};
use crate::site::{Site, Target, drop_databases, expect_contents};

pub(crate) fn check(site: &mut Site, scenario: &Scenario) -> anyhow::Result<()> {
    if scenario.needs_oracle() {
        let verdict = Oracle::start(site)?.judge(site, std::slice::from_ref(scenario))?;
        ensure!(verdict.faults.is_empty(), "{verdict}");
        return Ok(());
    }
    let start = site.source.now()?;
    site.start_drainers(&scenario.targets, start)?;
    let points = scenario.run(&site.source)?;
    site.expect_replicas()?;
    if points.contains_key(BEFORE_MISTAKE) {
        undo(site, scenario, &points).context("the undo")?;
        site.expect_replicas()?;
    }
    for &target in &scenario.targets {
        scenario
            .run_checks(&site.client(target))
            .with_context(|| format!("the replica in {target:?}"))?;
    }
    site.drainers.clear();
    for &target in &scenario.targets {
        // DDL is slow in TiDB, so it gets only the longest restore.
        for (name, at) in points.iter().filter(|(name, _)| target == Target::Mysql || *name == END)
        {
            restore(site, target, start, *at)
                .with_context(|| format!("the restore of {name} into {target:?}"))?;
            if name == END && !points.contains_key(BEFORE_MISTAKE) {
                scenario
                    .run_checks(&site.client(target))
                    .with_context(|| format!("the restore in {target:?}"))?;
            }
        }
    }
    Ok(())
}

/// Takes the mistake back in the source, with reparo's script and the stock client.
fn undo(site: &Site, scenario: &Scenario, points: &BTreeMap<String, Ts>) -> anyhow::Result<()> {
    let source = site.source.client();
    scenario.undo(&source, |name| points[name], |flags| site.reparo_output("undo", flags))?;
    if scenario.has_checks() {
        Ok(())
    } else {
        expect_contents(&source, &site.truth(points[BEFORE_MISTAKE])?)
    }
}

/// Restores a range into an empty destination, and expects the source's tables at its end.
pub(crate) fn restore(site: &Site, target: Target, after: Ts, through: Ts) -> anyhow::Result<()> {
    let client = site.client(target);
    drop_databases(&client)?;
    let flags = [
        format!("-after-tso={after}"),
        format!("-stop={through}"),
        format!("-into={}", client.url()),
    ];
    site.reparo("restore", &flags)?;
    expect_contents(&client, &site.truth(through)?)
}
