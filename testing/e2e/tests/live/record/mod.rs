//! `./dev record`: runs a scenario in a new cluster, and saves what TiDB and TiKV send, for
//! [`crate::replay`].

mod binlogs;
mod feed;

use anyhow::ensure;
use binlog_cluster::PdClient;
use binlog_testkit::{Recording, TidbCluster, TidbPart, TidbPrograms};
use binlog_types::{TlsConfig, Ts};
use tokio::runtime::Runtime;

use self::binlogs::BinlogRecorder;
use self::feed::FeedRecorder;
use crate::scenario::{END, Scenario};
use crate::site::{Mode, Target};

pub(crate) fn record(programs: &TidbPrograms, scenario: &Scenario) -> anyhow::Result<()> {
    ensure!(
        scenario.targets.contains(&Target::Mysql),
        "a replay has only MySQL, but this scenario needs TiDB"
    );
    ensure!(programs.version >= scenario.needs, "this TiDB is too old for the scenario");
    let runtime = Runtime::new()?;
    for mode in Mode::ALL.into_iter().filter(|mode| mode.works_with(programs)) {
        let name = mode.recording(&scenario.name);
        eprintln!("recording testdata/{name} in a new cluster");
        let mut recording = Recording::begin(&name)?;
        // The recorders start before TiDB, so that the history of its schema is complete.
        let mut cluster = TidbCluster::without_tidb(programs, mode == Mode::Binlogs)?;
        let pd = runtime.block_on(PdClient::connect(&[cluster.pd_url()], &TlsConfig::default()))?;
        match mode {
            Mode::Binlogs => {
                let recorder = runtime.block_on(BinlogRecorder::start(&cluster, pd))?;
                run(&mut cluster, scenario, &mut recording)?;
                runtime.block_on(recorder.finish(&recording))?;
            }
            Mode::Capture => {
                let recorder = runtime.block_on(FeedRecorder::start(pd))?;
                let end = run(&mut cluster, scenario, &mut recording)?;
                runtime.block_on(recorder.finish(end, &recording))?;
            }
        }
        recording.finish()?;
    }
    Ok(())
}

/// Starts TiDB, runs the scenario, and saves the tables at its points. Returns its end.
fn run(
    cluster: &mut TidbCluster,
    scenario: &Scenario,
    recording: &mut Recording,
) -> anyhow::Result<Ts> {
    cluster.start(TidbPart::Tidb)?;
    let points = scenario.run(cluster)?;
    for (name, at) in &points {
        recording.add_point(name, *at, &cluster.client().at(*at).dump_all()?)?;
    }
    Ok(points[END])
}

fn since_1970() -> std::time::Duration {
    std::time::UNIX_EPOCH.elapsed().unwrap_or_default()
}
