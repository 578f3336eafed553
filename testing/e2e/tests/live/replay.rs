//! Replays the recording of a scenario, with the fake cluster in place of the real one.

use anyhow::Context as _;
use binlog_e2e::System;
use binlog_testkit::{FakeCluster, Mysql, Replayer, fixtures};
use binlog_types::Ts;

use crate::scenario::{BEFORE_MISTAKE, END, Scenario};
use crate::site::{Mode, PATIENCE, drop_databases, expect_contents};

/// A replica in MySQL, and a restore to each point, must have the recorded tables.
pub(crate) fn replay(mode: Mode, scenario: &Scenario) -> anyhow::Result<()> {
    let recording = mode.recording(&scenario.name);
    let mysql = Mysql::start()?;
    let points = fixtures::points(&recording)?;
    let mut system = match mode {
        Mode::Binlogs => System::start(&recording, 1)?,
        Mode::Capture => System::capturing(
            FakeCluster::for_change_feed(&format!("recorded/{}", scenario.name))?,
            1,
        )?,
    };
    system.syncer = "recycle-bin = '24h'".to_owned();
    system.start_drainer(&mysql)?;
    match mode {
        Mode::Binlogs => tokio::runtime::Runtime::new()?.block_on(async {
            Replayer::fixture(&recording, &system.hosts())?.run_all(Some(&system.cluster)).await
        })?,
        Mode::Capture => system.cluster.play_until(Ts::MAX),
    }
    system.wait_for_checkpoint(&mysql, points[END].tso.raw(), PATIENCE)?;
    system.kill_drainer();
    expect_contents(&mysql, &fixtures::contents(&recording, END)?).context("the replica")?;
    if points.contains_key(BEFORE_MISTAKE) {
        // A recording ends before the undo, so the replica takes the place of the source.
        scenario.undo(
            &mysql,
            |name| points[name].tso,
            |flags| system.reparo(Some("undo"), flags),
        )?;
        if !scenario.has_checks() {
            expect_contents(&mysql, &fixtures::contents(&recording, BEFORE_MISTAKE)?)
                .context("the undo")?;
        }
    } else {
        scenario.run_checks(&mysql)?;
    }
    for (name, point) in &points {
        drop_databases(&mysql)?;
        system.restore(&mysql, point.tso.raw())?;
        expect_contents(&mysql, &fixtures::contents(&recording, name)?)
            .with_context(|| format!("the restore of {name}"))?;
    }
    Ok(())
}
