//! Kills pumps and drainers. No row may be lost or applied twice.

use std::time::Duration;

use binlog_e2e::System;
use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_testkit::{Comparison, Mariadb, Replayer, assert_same, fixtures, wait_until};
use prost::Message as _;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::support::{dump, last_commit_ts, schemas};

/// The keyless table `churn.hist` has duplicate rows. A row that is applied twice or not at all
/// changes its contents.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn txn_survives_killed_pumps_and_drainers() {
    let seed = std::env::var("BINLOG_SEED")
        .ok()
        .and_then(|s| s.parse().ok())
        .unwrap_or_else(rand::random::<u64>);
    println!("to replay: BINLOG_SEED={seed}");
    let mut rng = SmallRng::seed_from_u64(seed);

    let mut system = System::start("txn", 3).unwrap();
    let server = Mariadb::start().unwrap();
    system.start_drainer(&server).unwrap();
    let replayer = Replayer::fixture("txn", &system.hosts()).unwrap();
    let mut sent = 0;
    while sent < replayer.len() {
        let next = (sent + rng.random_range(1..=replayer.len() / 4)).min(replayer.len());
        replayer.run(sent..next, Some(&system.cluster)).await.unwrap();
        // Chance alone might kill nothing.
        let is_first = sent == 0;
        sent = next;
        if rng.random_bool(0.7) || is_first {
            let pump = rng.random_range(0..3);
            system.kill_pump(pump);
            system.start_pump(pump).unwrap();
        }
        if rng.random_bool(0.7) || is_first {
            // Kill the drainer at any point: while it connects, decodes, applies or saves its
            // checkpoint.
            tokio::time::sleep(Duration::from_millis(rng.random_range(0..500))).await;
            system.kill_drainer();
            system.start_drainer(&server).unwrap();
        }
    }
    system.wait_for_checkpoint(&server, last_commit_ts("txn"), Duration::from_secs(180)).unwrap();
    let end = fixtures::contents("txn", "end").unwrap();
    assert_same(&end, &dump(&server, &schemas("txn")), &Comparison::with_mariadb());
}

/// On a loaded machine, the restarts of the test above take seconds. Meanwhile the pumps ask about
/// their unresolved prewrites. If the fake PD is still below such a start_ts, they delete the
/// prewrite.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_replay_may_pause_after_a_prewrite() {
    let mut system = System::start("txn", 1).unwrap();
    let server = Mariadb::start().unwrap();
    system.start_drainer(&server).unwrap();
    let replayer = Replayer::fixture("txn", &system.hosts()).unwrap();
    let binlog = |index: usize| Binlog::decode(replayer.frames()[index].payload.clone()).unwrap();
    let prewrite = binlog(10);
    let commit = binlog(11);
    assert_eq!((prewrite.tp(), commit.tp()), (BinlogType::Prewrite, BinlogType::Commit));
    replayer.run(0..11, Some(&system.cluster)).await.unwrap();
    // The second question shows that the pump has dealt with the first answer, and still has the
    // prewrite.
    assert!(wait_until(Duration::from_secs(60), || system.cluster.calls("MvccGetByKey") >= 2));
    replayer.run(11..20, Some(&system.cluster)).await.unwrap();
    system.wait_for_checkpoint(&server, commit.commit_ts as u64, Duration::from_secs(120)).unwrap();
}
