//! Measures each tool's replication lag, with two values of TiKV's `cdc.min-ts-interval`.

use anyhow::ensure;

use super::super::probe::{self, loads, with_millis};
use super::testbed::{Replicator, Testbed, Tuning};
use crate::process::Usage;
use crate::report::Report;
use crate::rpc;
use crate::session::Session;

pub(crate) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let testbed = Testbed::start(session)?;
    let [busy, _] = loads(session);
    probe::create_table(testbed.cluster().client())?;
    probe::create_table(testbed.downstream.client())?;
    let mut reports = Vec::new();
    for interval in ["1s", "100ms"] {
        testbed.source.set_min_ts_interval(interval)?;
        let label = |tool| format!("{tool}, cdc.min-ts-interval {interval}; {}", testbed.versions);
        let ours = testbed.start_ours(testbed.cluster().now()?)?;
        reports.push(measure(&testbed, ours, busy)?.with_note(label("pump and drainer")));
        let ticdc = testbed.start_ticdc(Tuning::Default, testbed.cluster().now()?)?;
        reports.push(measure(&testbed, ticdc, busy)?.with_note(label("default TiCDC")));
    }
    session.add_all_but_last(reports)
}

fn measure(
    testbed: &Testbed,
    mut replicator: Replicator,
    load: probe::Load,
) -> anyhow::Result<Report> {
    let (upstream, downstream) = (testbed.cluster().client(), testbed.downstream.client());
    let probe = |load| rpc::runtime()?.block_on(probe::write_and_watch(upstream, downstream, load));
    // These rows arrive once the tool has started.
    probe(probe::Load { duration: load.duration / 5, ..load })?;
    let before = replicator.usage()?;
    let rows = probe(load)?;
    let after = replicator.usage()?;
    testbed.stop(replicator)?;

    let checksum = format!("SELECT COUNT(*), SUM(CRC32(CONCAT(id, c))) FROM {}", probe::TABLE);
    ensure!(upstream.sql(&checksum)? == downstream.sql(&checksum)?, "the checksums differ");
    let usage = Usage {
        elapsed: after.elapsed.abs_diff(before.elapsed),
        cpu: after.cpu - before.cpu,
        ..after
    };
    let report = Report::new("lag-ticdc", rows.len() as u64, 0, &usage);
    Ok(with_millis(report, "lag", rows.iter().map(|row| row.seen_at - row.commit.returned_at)))
}
