//! Replays captured traffic of a real TiDB. The destination must have TiDB's contents, at the end
//! and at every capture point.

use std::process::Command;
use std::time::Duration;

use binlog_e2e::{System, program, pull_all};
use binlog_testkit::{
    Comparison, DatabaseContents, Mariadb, Replayer, SqlServer, assert_same, fixtures,
};

use crate::sqlite;
use crate::support::{clear, dump, file_checkpoint, last_commit_ts, output_of, schemas};

const LIMIT: Duration = Duration::from_secs(120);

async fn replayed(fixture: &str, pumps: usize) -> System {
    let system = System::start(fixture, pumps).unwrap();
    let replayer = Replayer::fixture(fixture, &system.hosts()).unwrap();
    replayer.run_all(Some(&system.cluster)).await.unwrap();
    system
}

/// Checks that each pump sends the same bytes as the Go pump did.
async fn assert_pulled(fixture: &str, system: &System) {
    let until = last_commit_ts(fixture) as i64;
    for (i, port) in system.ports().into_iter().enumerate() {
        let expected = fixtures::pulled(fixture, i as u8).unwrap();
        let actual = pull_all(port, system.cluster.cluster_id().0, until, LIMIT).await.unwrap();
        assert_eq!(actual.len(), expected.len(), "{fixture}, pump {i}: transactions");
        for (n, (actual, expected)) in actual.iter().zip(&expected).enumerate() {
            assert_eq!(actual, expected, "{fixture}, pump {i}, payload {n}");
        }
    }
}

fn assert_restored_to(system: &System, server: &SqlServer, fixture: &str, point: &str) {
    let all = schemas(fixture);
    clear(server, &all);
    system.restore(server, fixtures::points(fixture).unwrap()[point].tso.raw()).unwrap();
    assert_same(
        &fixtures::contents(fixture, point).unwrap(),
        &dump(server, &all),
        &Comparison::with_mariadb(),
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn seed_is_replicated_and_restored_to_every_capture_point() {
    let mut system = replayed("seed", 1).await;
    assert_pulled("seed", &system).await;

    let server = Mariadb::start().unwrap();
    system.start_drainer(&server).unwrap();
    system.wait_for_checkpoint(&server, last_commit_ts("seed"), LIMIT).unwrap();
    let end = fixtures::contents("seed", "end").unwrap();
    assert_same(&end, &dump(&server, &schemas("seed")), &Comparison::with_mariadb());
    system.kill_drainer();

    // Restore the rows that a DELETE and two DROP DATABASE statements deleted.
    for point in fixtures::points("seed").unwrap().keys() {
        assert_restored_to(&system, &server, "seed", point);
    }
    assert_undone(&system, &server, "seed", "before_drop", "full_backup");
}

/// Restores to `from`, runs the SQL of `reparo undo`, and expects the contents at `to`.
fn assert_undone(system: &System, server: &SqlServer, fixture: &str, from: &str, to: &str) {
    assert_restored_to(system, server, fixture, from);
    let points = fixtures::points(fixture).unwrap();
    let after = points[to].tso.raw();
    let through = points[from].tso.raw();
    let args = ["-after-tso", "-stop-tso", "-seen-tso"].into_iter().zip([after, through, through]);
    let args: Vec<String> = args.map(|(flag, ts)| format!("{flag}={ts}")).collect();
    let output = system.reparo(Some("undo"), &args).unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    server.sql(&String::from_utf8(output.stdout).unwrap()).unwrap();
    let expected = fixtures::contents(fixture, to).unwrap();
    let mut actual = dump(server, &schemas(fixture));
    // `undo` does not undo DDL: newer tables stay, but are empty.
    actual
        .tables
        .retain(|name, table| expected.tables.contains_key(name) || !table.rows.is_empty());
    assert_same(&expected, &actual, &Comparison::with_mariadb());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn txn_of_three_pumps_is_restored_to_the_middle() {
    let system = replayed("txn", 3).await;
    assert_pulled("txn", &system).await;
    let server = Mariadb::start().unwrap();
    assert_restored_to(&system, &server, "txn", "t012");
    assert_all_stores_are_needed(system);
}

/// Checks that reparo refuses a range if the stores of some pumps are missing.
fn assert_all_stores_are_needed(mut system: System) {
    (0..3).for_each(|pump| system.kill_pump(pump));
    let plan = |stores: &[usize], more: &[&str]| {
        let dirs =
            stores.iter().map(|pump| format!("-from-store={}", system.pump_dir(*pump).display()));
        // The pumps were killed one after the other, so their stores end at different times.
        let stop = format!("-stop-tso={}", last_commit_ts("txn"));
        let mut command = Command::new(program("reparo"));
        output_of(command.arg("plan").args(dirs).arg(stop).args(more).output().unwrap())
    };
    // The pump that started last has seen the other two in the registry.
    let refused = plan(&[2], &[]).unwrap_err();
    assert!(refused.contains("may have binlogs of the range, but is not read"), "{refused}");
    let (incomplete, _) = plan(&[2], &["-allow-gaps"]).unwrap();
    assert!(incomplete.contains("GAP"), "{incomplete}");
    let (whole, _) = plan(&[0, 1, 2], &[]).unwrap();
    assert!(whole.contains("no gaps"), "{whole}");
}

/// Tables that no destination can have correctly, and why. [`sqlite::comparison`] lists columns
/// that SQLite prints in another way.
const LEFT_OUT: [(&str, &str, &str); 1] = [(
    "types_tidb",
    "ttlt",
    "TiDB's TTL worker deletes expired rows without a binlog: the stream still has them",
)];

/// MariaDB prints some numbers in another way than TiDB, so compares them as numbers.
pub(crate) fn shown_by_mariadb() -> Comparison {
    Comparison::with_mariadb().numeric("types", "floats", "d").numeric("types_v1", "floats", "d")
}

pub(crate) fn compared(expected: DatabaseContents) -> DatabaseContents {
    LEFT_OUT.iter().fold(expected, |expected, (schema, table, _)| expected.without(schema, table))
}

/// Replicates a capture to MariaDB and SQLite, and restores it to every capture point in both.
async fn check_everywhere(fixture: &str) {
    let mut system = replayed(fixture, 1).await;
    let server = Mariadb::start().unwrap();
    let all = schemas(fixture);
    system.syncer = "recycle-bin = \"24h\"".to_owned();
    system.start_drainer(&server).unwrap();
    system.wait_for_checkpoint(&server, last_commit_ts(fixture), LIMIT).unwrap();
    system.kill_drainer();
    let end = compared(fixtures::contents(fixture, "end").unwrap());
    assert_same(&end, &compared(dump(&server, &all)), &shown_by_mariadb());

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("drained.db");
    system.start_file_drainer(&file).unwrap();
    system.wait_until(last_commit_ts(fixture), LIMIT, || file_checkpoint(&file)).unwrap();
    system.kill_drainer();
    let mut drained = sqlite::contents(&file).await;
    drained.tables.retain(|(schema, _), _| all.contains(schema));
    assert_same(&end, &compared(drained), &sqlite::comparison());

    for (point, at) in fixtures::points(fixture).unwrap() {
        println!("{fixture}: point {point}");
        let file = folder.path().join(format!("{point}.db"));
        system.restore_file(&file, at.tso.raw()).unwrap();
        let expected = compared(fixtures::contents(fixture, &point).unwrap());
        assert_same(&expected, &compared(sqlite::contents(&file).await), &sqlite::comparison());
        clear(&server, &all);
        system.restore(&server, at.tso.raw()).unwrap();
        assert_same(&expected, &compared(dump(&server, &all)), &shown_by_mariadb());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn every_type_is_replicated_and_restored_to_every_capture_point() {
    check_everywhere("types").await;
}

/// This includes RECOVER and FLASHBACK, which take their rows from the recycle bin.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn every_ddl_is_replicated_and_restored_to_every_capture_point() {
    check_everywhere("ddl").await;
}
