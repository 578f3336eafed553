//! The clocks of PD, pumps, drainers and operators jump by a month. Nothing may be deleted early.
//!
//! `wall_clock.c` sets the clock of a program. PD's timestamps never go back: when its clock is
//! corrected, they stay in the same millisecond until the clock has caught up.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use binlog_cluster::Hold;
use binlog_e2e::checkpoint;
use binlog_testkit::{FakeCluster, Mariadb, S3Server, wait_until};
use binlog_types::Ts;

use super::site::{EAGER_GC, LIMIT, Site, eventually};
use crate::support::wait_for_checkpoint;

const DAY_MILLIS: u64 = 86_400_000;

/// The clock of the programs that a site starts. Their monotonic clock stays as it is.
struct WallClock(PathBuf);

impl WallClock {
    fn of(site: &mut Site) -> Self {
        let library = site.path("wall_clock.so");
        let link = site.path("wall_clock");
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/cluster_faults/wall_clock.c");
        let mut cc = Command::new("cc");
        cc.args(["-std=c23", "-shared", "-fPIC", "-O1", "-Wall", "-Werror", "-o"])
            .arg(&library)
            .arg(source);
        assert!(cc.status().unwrap().success(), "{cc:?}");
        site.env = vec![
            ("LD_PRELOAD", library.display().to_string()),
            ("WALL_CLOCK", link.display().to_string()),
        ];
        WallClock(link)
    }

    /// Sets how many days the clock is ahead, also in running programs.
    fn set(&self, days: i64) {
        std::os::unix::fs::symlink(days.to_string(), self.0.with_extension("new")).unwrap();
        fs::rename(self.0.with_extension("new"), &self.0).unwrap();
    }
}

/// Moves PD's time 30 days ahead.
fn jump(cluster: &FakeCluster) -> Ts {
    let ts = Ts::compose(cluster.now().physical() + 30 * DAY_MILLIS, 0);
    cluster.set_tso_floor(ts);
    ts
}

/// How many days the clock of a pump is ahead. It is in the header of each HTTP response.
fn days_ahead(site: &Site, pump: usize) -> i64 {
    let date = jiff::fmt::rfc2822::parse(&site.http_date(pump)).unwrap().timestamp();
    (date.duration_since(jiff::Timestamp::now()).as_secs_f64() / 86_400.0).round() as i64
}

/// The first pump keeps its binlogs in the store for 7 days, the second only in its archive.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn pumps_and_archives_keep_their_binlogs() {
    let mut site = Site::new();
    let bucket = S3Server::start();
    let clock = WallClock::of(&mut site);
    let archive = format!("-archive={}", bucket.url("pumps"));
    let flags =
        [vec![], vec![archive.as_str(), "-archive-interval=1s", "-archive-days=7", "-gc=10ms"]];
    let start = |pump: usize| site.start_pump(pump, &flags[pump]);
    let assert_nothing_is_deleted = async || {
        let now = site.cluster.now().raw();
        for pump in [0, 1] {
            site.wait_for_watermark(pump, now).await;
            assert_eq!(site.run_gc(pump).await, 0);
        }
        // The archive expires with the next upload. The bucket refuses requests from a wrong clock.
        clock.set(0);
        site.cluster.set_tso_floor(Ts::compose(site.cluster.now().physical() + 2_000, 0));
        let is_uploaded = |entry: fs::DirEntry| {
            let name = entry.file_name().into_string().unwrap();
            name.strip_suffix(".json").and_then(|name| name.split_once('-')?.1.parse().ok())
                > Some(now)
        };
        let folders = || fs::read_dir(bucket.dir().join("pumps")).into_iter().flatten().flatten();
        let objects =
            || folders().flat_map(|folder| fs::read_dir(folder.path())).flatten().flatten();
        assert!(wait_until(LIMIT, || objects().any(is_uploaded)));
        assert_eq!(site.run_gc(1).await, 0);
    };
    let mut pumps = [0, 1].map(start);
    site.send(0, 0).await;
    site.send(1, 1).await;
    site.send(2, 0).await;

    clock.set(30);
    assert!(wait_until(LIMIT, || [0, 1].map(|pump| days_ahead(&site, pump)) == [30; 2]));
    jump(&site.cluster);
    assert_nothing_is_deleted().await;

    for pump in &mut pumps {
        pump.kill9();
    }
    jump(&site.cluster);
    pumps[1] = start(1);
    clock.set(-30);
    pumps[0] = start(0);
    assert_eq!(days_ahead(&site, 0), -30);
    assert_nothing_is_deleted().await;
    site.assert_replicated(&mut site.start_drainer()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_hold_keeps_its_length() {
    let site = Site::new();
    let mut pump = site.start_pump(0, &EAGER_GC);
    for part in 0..3 {
        site.send(part, 0).await;
    }
    site.run("binlogctl", &["hold", "-for=24h"]).unwrap();
    site.wait_for_watermark(0, jump(&site.cluster).raw()).await;
    assert_eq!(site.run_gc(0).await, 0);

    pump.kill9();
    let now = jump(&site.cluster);
    let _pump = site.start_pump(0, &EAGER_GC);
    site.wait_for_watermark(0, now.raw()).await;
    assert_eq!(site.run_gc(0).await, 0);

    site.run("binlogctl", &["release"]).unwrap();
    eventually("GC deletes again", async || site.run_gc(0).await > 0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn an_operator_with_a_wrong_clock_does_not_end_the_hold_of_another() {
    let mut site = Site::in_cluster(FakeCluster::start().unwrap());
    WallClock::of(&mut site).set(30);
    let hold = Hold::new("carl", Ts::compose(site.cluster.now().physical() + DAY_MILLIS, 0));
    let registry = site.registry().await;
    registry.extend_hold(hold.clone()).await.unwrap();
    let refused = site.run("binlogctl", &["release"]).unwrap_err();
    assert!(refused.contains("you have no hold"), "{refused}");
    assert_eq!(registry.hold().await.unwrap(), Some(hold));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_pump_that_captures_may_learn_of_a_jump_from_tikv_first() {
    let site = Site::in_cluster(FakeCluster::with_one_region().unwrap());
    let before = site.cluster.now();
    let _pump = site.start_pump(0, &["-capture", "-fake-binlog-interval=3600"]);
    assert!(wait_until(LIMIT, || site.cluster.subscribers() == 1));
    let now = jump(&site.cluster);
    eventually("the watermark advances", async || {
        site.cluster.send_resolved(now);
        site.client(0).await.hello.watermark >= now.raw()
    })
    .await;
    site.run_gc(0).await;
    // The store has no records, so its safe point stays. The metric shows what GC would have
    // deleted.
    let metrics = site.http(0, "GET", "/metrics");
    let target =
        metrics.lines().find_map(|line| line.strip_prefix("binlog_pump_storage_done_gc_ts "));
    assert!(target.unwrap().parse::<f64>().unwrap() < before.physical() as f64, "{target:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_drainer_keeps_its_binlog_files() {
    let mut site = Site::new();
    let _pump = site.start_pump(0, &[]);
    let clock = WallClock::of(&mut site);
    let dir = site.path("files");
    fs::create_dir(&dir).unwrap();
    let syncer = format!("db-type = \"file\"\nto = {{ dir = {dir:?}, retention-time = 7 }}");
    let savepoint = || {
        let text = fs::read_to_string(site.path("drainer/savepoint")).ok()?;
        text.lines().find_map(|line| line.strip_prefix("commitTS = ")?.parse().ok())
    };
    let files = || binlog_formats::files::framing::list_files(&dir).unwrap().len();
    for (part, days) in [0, 30, -30].into_iter().enumerate() {
        clock.set(days);
        let mut drainer = site.start_drainer_with(&syncer);
        wait_for_checkpoint(&mut drainer, site.send(part, 0).await, savepoint);
        assert!(drainer.stop(LIMIT).unwrap().success());
        assert_eq!(files(), part + 1);
        // Begin the next file, as the drainer does after 512 MiB.
        fs::write(dir.join(format!("binlog-{:016}-20260101000000", part + 1)), "").unwrap();
    }
}

/// A new relay log can repair the destination only from the time of its start on. A killed drainer
/// may have applied anything before that time.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_relay_log_begins_at_the_time_of_pd() {
    let mut site = Site::new();
    let server = Mariadb::start().unwrap();
    let _pump = site.start_pump(0, &[]);
    let syncer =
        format!("to = {{ host = \"127.0.0.1\", port = {}, user = \"root\" }}", server.port());
    let mut drainer = site.start_drainer_with(&syncer);
    let applied = site.send(0, 0).await;
    wait_for_checkpoint(&mut drainer, applied, || checkpoint(&server));
    drainer.kill9();

    // The drainer also takes its name from its killed process, which seems to have started later.
    WallClock::of(&mut site).set(-3650);
    let _drainer =
        site.start_drainer_with(&format!("{syncer}\nrelay.log-dir = {:?}", site.path("relay")));
    let coverage: serde_json::Value =
        serde_json::from_slice(&fs::read(site.path("relay/relay.checkpoint")).unwrap()).unwrap();
    assert!(coverage["needed_through"].as_u64().unwrap() > applied, "{coverage}");
}
