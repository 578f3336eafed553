//! Upgrades two pumps that capture the same tables, while a recorded change feed plays. Drainers of
//! both releases read them, and change from the pump of one release to that of the other.

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::{System, checkpoint};
use binlog_testkit::{Mariadb, assert_same, wait_until};
use binlog_types::Ts;

use super::drainer::FROM_ZERO;
use super::release::Release::{self, Earlier, Today};
use super::site::Destination;
use crate::captures::{compared, shown_by_mariadb};
use crate::change_feed::{LIMIT, assert_restored, capturing, contents, point};
use crate::support::{dump, schemas};

struct Site {
    recording: &'static str,
    /// The second keeps the earlier release.
    destinations: [Destination; 2],
    system: System,
}

impl Site {
    fn start(recording: &'static str) -> Result<Self> {
        let mut system = capturing(recording, 0);
        system.programs = Earlier.dir();
        system.add_pump()?;
        system.add_pump()?;
        let start = || {
            let mut destination = Destination::mariadb(&system.cluster.url(), "", FROM_ZERO)?;
            destination.drainer.replica.syncer += "recycle-bin = '24h'";
            destination.drainer.start(Earlier)?;
            anyhow::Ok(destination)
        };
        Ok(Site { recording, destinations: [start()?, start()?], system })
    }

    fn start_pump(&mut self, pump: usize, release: Release) -> Result<()> {
        self.system.programs = release.dir();
        self.system.start_pump(pump)
    }

    /// Plays the recording up to a point. Both destinations must get there, and must get rows on
    /// the way.
    fn play_until(&self, name: &str) -> Result<()> {
        let dump_all = |destination: &Destination| destination.server.dump_all().ok();
        let before = self.destinations.each_ref().map(dump_all);
        let cluster = &self.system.cluster;
        let at = point(self.recording, name);
        cluster.play_until(at);
        for (destination, before) in self.destinations.iter().zip(before) {
            // Regions that have just split need further messages before they have a resolved
            // timestamp.
            let has_passed = wait_until(LIMIT, || {
                let has_passed = checkpoint(&destination.server) >= Some(at.raw());
                if !has_passed {
                    std::thread::sleep(std::time::Duration::from_millis(500));
                    cluster.play_until(Ts::compose(cluster.now().physical() + 100, 0));
                }
                has_passed
            });
            ensure!(has_passed, "{}\nit does not get to {name}", destination.drainer.replica.log());
            ensure!(dump_all(destination) != before, "no row has changed up to {name}");
        }
        Ok(())
    }
}

/// Each state of the cluster lasts until one of the `points`, and the last one until the end.
async fn upgrade(recording: &'static str, points: [&str; 4]) -> Result<()> {
    Release::expect_two()?;
    let mut site = Site::start(recording)?;
    site.play_until(points[0]).context("all nodes are of the earlier release")?;

    site.destinations[0].drainer.upgrade()?;
    site.system.pause_pump(0)?;
    site.start_pump(0, Today)?;
    site.play_until(points[1]).context("pumps of both releases run")?;
    for release in [Earlier, Today] {
        site.system.programs = release.dir();
        assert_restored(&site.system, recording, points[1]).await;
    }

    site.system.kill_pump(0);
    site.play_until(points[2]).context("only the earlier pump runs")?;

    site.start_pump(0, Today)?;
    site.system.pause_pump(1)?;
    site.play_until(points[3]).context("only today's pump runs")?;

    site.start_pump(1, Today)?;
    site.play_until("end").context("both pumps are upgraded")?;
    site.system.cluster.play_until(Ts::MAX);

    let expected = contents(recording, "end");
    let databases = schemas(&format!("change-feed/{recording}"));
    for Destination { server, .. } in &site.destinations {
        assert_same(&expected, &compared(dump(server, &databases)), &shown_by_mariadb());
    }
    // Each pump must have everything by itself.
    for pump in 0..2 {
        let server = Mariadb::start()?;
        let stop = format!("-stop-tso={}", point(recording, "end"));
        let from = format!("-from-pump={}", site.system.hosts()[pump]);
        Today.run("reparo", &["restore", &from, &stop, "-into", &server.url()])?;
        assert_same(&expected, &compared(dump(&server, &databases)), &shown_by_mariadb());
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the programs of the last release"]
async fn pumps_are_upgraded_between_all_kinds_of_ddl() -> Result<()> {
    upgrade("ddl", ["s040", "s080", "s120", "s160"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the programs of the last release"]
async fn pumps_are_upgraded_while_regions_split_and_merge() -> Result<()> {
    upgrade("regions", ["writing", "merged", "large", "store"]).await
}
