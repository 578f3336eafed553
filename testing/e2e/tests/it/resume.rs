//! Kills restores. The same command must resume them, and no row may be lost or applied twice.

use std::process::{Child, Stdio};
use std::time::Duration;

use binlog_e2e::System;
use binlog_testkit::{Comparison, Mariadb, Replayer, SqlServer, assert_same, fixtures, wait_until};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::kills::interrupt;
use crate::support::{Reparo, clear, dump, last_commit_ts, last_restore, schemas};

const LIMIT: Duration = Duration::from_secs(120);

/// The position that the restore has saved; 0 if there is none.
fn saved_position(server: &SqlServer) -> u64 {
    let text =
        server.sql("SELECT checkPoint FROM tidb_binlog_reparo.checkpoint").unwrap_or_default();
    let digits =
        text.split_once("\"commitTS\":").map(|(_, rest)| rest.to_owned()).unwrap_or_default();
    digits.split(|c: char| !c.is_ascii_digit()).next().and_then(|d| d.parse().ok()).unwrap_or(0)
}

/// Kills a restore some time after it has made progress, unless it finishes before.
fn kill_during_progress(child: &mut Child, server: &SqlServer, rng: &mut SmallRng) {
    // A restore from pumps writes rows long before it saves their position.
    let progress = || {
        (saved_position(server), server.sql("SELECT 1 FROM churn.hist LIMIT 1").unwrap_or_default())
    };
    let before = progress();
    wait_until(LIMIT, || child.try_wait().unwrap().is_some() || progress() != before);
    std::thread::sleep(Duration::from_millis(rng.random_range(0..400)));
    let _ = child.kill();
    let _ = child.wait();
}

/// Whether the last restore is complete.
fn finished(server: &SqlServer) -> bool {
    last_restore(server, "finished") == "1"
}

/// Kills a restore several times and resumes it. Meanwhile, another restore must be refused.
fn check_killed_restores(
    fixture: &str,
    server: &SqlServer,
    args: &[&str],
    kills: usize,
    rng: &mut SmallRng,
) {
    let all = schemas(fixture);
    clear(server, &all);
    let reparo = Reparo::into(server);
    for kill in 1..=kills {
        if kill == 1 {
            interrupt(
                || reparo.command(None, args),
                || server.sql("SELECT 1 FROM bank.accounts LIMIT 1").is_ok(),
                || finished(server),
                || {
                    clear(server, &all);
                    server.sql("DROP DATABASE tidb_binlog_reparo").unwrap();
                },
            );
        } else {
            let mut command = reparo.command(None, args);
            let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
            kill_during_progress(&mut child, server, rng);
        }
        if finished(server) {
            println!("{fixture}: at its end after {kill} kill(s)");
            break;
        }
        println!("{fixture}: kill {kill} at {}", saved_position(server));
        let other = reparo.run(None, &[args, &["-db=test"]].concat()).unwrap_err();
        assert!(other.contains("another restore into this downstream was interrupted"), "{other}");
    }
    if !finished(server) {
        let (_, output) = reparo.run(None, args).unwrap();
        assert!(output.contains("resuming an interrupted restore"), "{output}");
    }
    let expected = fixtures::contents(fixture, "end").unwrap();
    assert_same(&expected, &dump(server, &all), &Comparison::with_mariadb());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_killed_restore_resumes() {
    let seed = std::env::var("BINLOG_SEED")
        .ok()
        .and_then(|s| s.parse().ok())
        .unwrap_or_else(rand::random::<u64>);
    println!("to replay: BINLOG_SEED={seed}");
    let mut rng = SmallRng::seed_from_u64(seed);
    let server = Mariadb::start().unwrap();

    let files = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files("txn", files.path()).unwrap();
    let dir = format!("-data-dir={}", files.path().display());
    check_killed_restores(
        "txn",
        &server,
        &[&dir, "-archive-timezone=UTC", "-c=2", "-txn-batch=5"],
        3,
        &mut rng,
    );

    let system = System::start("txn", 3).unwrap();
    let replayer = Replayer::fixture("txn", &system.hosts()).unwrap();
    replayer.run_all(Some(&system.cluster)).await.unwrap();
    let pd = format!("-pd-urls={}", system.cluster.url());
    let stop = format!("-stop-tso={}", last_commit_ts("txn"));
    check_killed_restores(
        "txn",
        &server,
        &["-from-pump", &pd, &stop, "-c=2", "-txn-batch=5"],
        2,
        &mut rng,
    );
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn continue_restores_from_one_capture_point_to_the_next() {
    let server = Mariadb::start().unwrap();
    let files = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files("seed", files.path()).unwrap();
    let dir = format!("-data-dir={}", files.path().display());
    let reparo = Reparo::into(&server);
    let first = reparo.run(None, &[&dir, "-continue"]).unwrap_err();
    assert!(first.contains("nothing was restored"), "{first}");
    let points = fixtures::points("seed").unwrap();
    let all = schemas("seed");

    let (_, output) = reparo.run(None, &[&dir, "-until-next-ddl"]).unwrap();
    assert!(output.contains("next: the DDL at"), "{output}");
    // Continue from each capture point to the next.
    let mut stops: Vec<(u64, &str)> =
        points.iter().map(|(name, point)| (point.tso.raw(), name.as_str())).collect();
    stops.sort_unstable();
    for (tso, name) in stops {
        reparo
            .run(None, &[&dir, "-archive-timezone=UTC", "-continue", &format!("-stop-tso={tso}")])
            .unwrap();
        let expected = fixtures::contents("seed", name).unwrap();
        assert_same(&expected, &dump(&server, &all), &Comparison::with_mariadb());
    }
}
