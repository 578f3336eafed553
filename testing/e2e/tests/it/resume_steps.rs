//! Kills restores with `-continue`, and restores into a SQLite file, at random times.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use binlog_e2e::{System, program};
use binlog_testkit::{Comparison, Mariadb, Replayer, SqlServer, assert_same, fixtures};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::kills::{MAX_ATTEMPTS, interrupt, interrupt_restore_into_file, is_restoring, kill_when};
use crate::sqlite;
use crate::support::{
    Reparo, clear, dump, is_restored, last_commit_ts, last_restore, output_of, schemas,
};

fn seeded() -> SmallRng {
    let seed = std::env::var("BINLOG_SEED")
        .ok()
        .and_then(|s| s.parse().ok())
        .unwrap_or_else(rand::random::<u64>);
    println!("to replay: BINLOG_SEED={seed}");
    SmallRng::seed_from_u64(seed)
}

/// Kills a command after `pause`. It may have completed its work by then.
fn killed_after(mut command: Command, pause: Duration) {
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    std::thread::sleep(pause);
    let _ = child.kill();
    child.wait().unwrap();
}

/// The DDL before which a step stopped; `None` if the restore is complete.
fn next_ddl(output: &str) -> Option<String> {
    let line = output.lines().find(|line| line.starts_with("next: the DDL at "))?;
    line.split_whitespace().nth(4).map(str::to_owned)
}

/// Restores in steps, from DDL to DDL, and kills each step `kills` times. Returns the DDLs before
/// which the steps stopped, and whether a kill has interrupted a step.
fn steps(
    server: &SqlServer,
    reparo: &Reparo,
    source: &str,
    kills: usize,
    rng: &mut SmallRng,
) -> (Vec<String>, bool) {
    let first = [source, "-archive-timezone=UTC", "-until-next-ddl"];
    let next = [source, "-archive-timezone=UTC", "-until-next-ddl", "-continue"];
    let mut args: &[&str] = &first;
    let mut stops = Vec::new();
    let mut has_interrupted = false;
    loop {
        let before = last_restore(server, "finished, after_ts, through_ts");
        for _ in 0..kills {
            let command = reparo.command(None, args);
            let pause = Duration::from_millis(rng.random_range(5..90));
            if has_interrupted {
                killed_after(command, pause);
            } else {
                kill_when(command, || is_restoring(server));
            }
            let now = last_restore(server, "finished, after_ts, through_ts");
            has_interrupted |= now.starts_with('0');
            if now != before && now.starts_with('1') {
                // The step finished before it was killed, but its output is lost. So its last DDL
                // is unknown, and it may have been the last step.
                stops.push(String::new());
                args = &next;
                break;
            }
        }
        let (_, output) = reparo.run(None, args).unwrap();
        match next_ddl(&output) {
            Some(stop) => stops.push(stop),
            None => return (stops, has_interrupted),
        }
        args = &next;
        assert!(stops.len() < 500, "steps have no end: {stops:?}");
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn killed_steps_stop_before_the_same_ddls() {
    let mut rng = seeded();
    let server = Mariadb::start().unwrap();
    let files = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files("seed", files.path()).unwrap();
    let source = format!("-data-dir={}", files.path().display());
    let reparo = Reparo::into(&server);
    let all = schemas("seed");
    let contents = fixtures::contents("seed", "end").unwrap();

    let (expected, _) = steps(&server, &reparo, &source, 0, &mut rng);
    assert!(expected.len() > 3, "{expected:?}");
    assert_same(&contents, &dump(&server, &all), &Comparison::with_mariadb());

    let stops = (0..MAX_ATTEMPTS).find_map(|_| {
        clear(&server, &all);
        server.sql("DROP DATABASE tidb_binlog_reparo").unwrap();
        let (stops, has_interrupted) = steps(&server, &reparo, &source, 2, &mut rng);
        has_interrupted.then_some(stops)
    });
    let stops = stops.expect("each step has ended before its kill");
    println!(
        "{} steps, {} of them too fast to be killed",
        stops.len(),
        stops.iter().filter(|s| s.is_empty()).count()
    );
    assert_same(&contents, &dump(&server, &all), &Comparison::with_mariadb());
    // The last step may have finished without output.
    assert!(
        stops.len() >= expected.len() && stops.len() <= expected.len() + 1,
        "{stops:?} {expected:?}"
    );
    for (stop, expected) in stops.iter().zip(&expected) {
        assert!(stop.is_empty() || stop == expected, "{stops:?} {expected:?}");
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_killed_continue_resumes() {
    let mut rng = seeded();
    let server = Mariadb::start().unwrap();
    let files = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files("txn", files.path()).unwrap();
    let source = format!("-data-dir={}", files.path().display());
    let reparo = Reparo::into(&server);
    let all = schemas("txn");
    let points = fixtures::points("txn").unwrap();
    let first = points.values().map(|point| point.tso.raw()).min().unwrap();
    let base = [source.as_str(), "-archive-timezone=UTC", "-c=2", "-txn-batch=5"];
    let stop = format!("-stop-tso={first}");
    let restore_first_part = || {
        reparo.run(None, &[&base[..], &[stop.as_str()]].concat()).unwrap();
    };
    restore_first_part();

    let go_on = [&base[..], &["-continue"]].concat();
    let finished = || {
        let text = last_restore(&server, "finished, after_ts");
        text.split_whitespace().map(str::to_owned).collect::<Vec<_>>()
            == ["1".to_owned(), first.to_string()]
    };
    let checksums = || server.sql("CHECKSUM TABLE bank.accounts, churn.hist").unwrap();
    let before = checksums();
    let command = || reparo.command(None, &go_on);
    let reset = || {
        clear(&server, &all);
        server.sql("DROP DATABASE tidb_binlog_reparo").unwrap();
        restore_first_part();
    };
    let mut cut = 0;
    for kill in 0..4 {
        if kill == 0 {
            interrupt(command, || is_restoring(&server) && checksums() != before, finished, reset);
        } else {
            killed_after(command(), Duration::from_millis(rng.random_range(100..900)));
        }
        if finished() {
            break;
        }
        cut += 1;
        // `plan` works between the kills, and changes nothing.
        let (plan, _) = reparo.run(Some("plan"), &go_on).unwrap();
        assert!(plan.starts_with("plan: all changes from "), "{plan}");
    }
    println!("cut off {cut} time(s)");
    if !finished() {
        let (_, output) = reparo.run(None, &go_on).unwrap();
        assert!(output.contains("restored all changes from "), "{output}");
    }
    let expected = fixtures::contents("txn", "end").unwrap();
    assert_same(&expected, &dump(&server, &all), &Comparison::with_mariadb());
}

async fn check_killed_restores(system: &System, file: &Path, rng: &mut SmallRng) {
    let stop = format!("-stop-tso={}", last_commit_ts("txn"));
    let restore = || {
        let mut command = Command::new(program("reparo"));
        command
            .args([
                "-from-pump",
                &format!("-pd-urls={}", system.cluster.url()),
                &stop,
                "-txn-batch=5",
            ])
            .args(["-dest-type=sqlite", &format!("-dest-path={}", file.display())]);
        command
    };
    interrupt_restore_into_file(restore, file);
    let mut cut = 1;
    for _ in 0..5 {
        killed_after(restore(), Duration::from_millis(rng.random_range(50..700)));
        if is_restored(file).await {
            break;
        }
        cut += 1;
    }
    println!("cut off {cut} time(s)");
    if !is_restored(file).await {
        let (_, output) = output_of(restore().output().unwrap()).unwrap();
        assert!(output.contains("no gaps"), "{output}");
    }
    let expected = fixtures::contents("txn", "end").unwrap();
    assert_same(&expected, &sqlite::contents(file).await, &sqlite::comparison());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_restore_into_a_file_survives_random_kills() {
    let mut rng = seeded();
    let system = System::start("txn", 2).unwrap();
    let replayer = Replayer::fixture("txn", &system.hosts()).unwrap();
    replayer.run_all(Some(&system.cluster)).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    check_killed_restores(&system, &folder.path().join("restored.db"), &mut rng).await;
}
