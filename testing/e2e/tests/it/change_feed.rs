//! Plays recorded change feeds of a real TiKV to pumps that capture. The destination must have
//! TiDB's contents at every point of the recording.

use std::time::Duration;

use binlog_e2e::{System, pull_all};
use binlog_testkit::{DatabaseContents, FakeCluster, Mariadb, assert_same, fixtures, wait_until};
use binlog_types::Ts;

use crate::captures::{compared, shown_by_mariadb};
use crate::sqlite;
use crate::support::{clear, dump, file_checkpoint, schemas};

pub(crate) const LIMIT: Duration = Duration::from_secs(120);

/// The timestamp of a point of a recording.
pub(crate) fn point(name: &str, point: &str) -> Ts {
    fixtures::points(&format!("change-feed/{name}")).unwrap()[point].tso
}

pub(crate) fn contents(name: &str, point: &str) -> DatabaseContents {
    compared(fixtures::contents(&format!("change-feed/{name}"), point).unwrap())
}

pub(crate) fn capturing(name: &str, pumps: usize) -> System {
    System::capturing(FakeCluster::for_change_feed(name).unwrap(), pumps).unwrap()
}

/// Restores into SQLite, and expects the contents at the point.
pub(crate) async fn assert_restored(system: &System, name: &str, to: &str) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("restored.db");
    system.restore_file(&file, point(name, to).raw()).unwrap();
    assert_same(
        &contents(name, to),
        &compared(sqlite::contents(&file).await),
        &sqlite::comparison(),
    );
}

/// Waits for the running drainer, and expects the contents at the end of the recording in its
/// SQLite file.
async fn assert_drained(system: &mut System, name: &str, file: &std::path::Path) {
    system.wait_until(point(name, "end").raw(), LIMIT, || file_checkpoint(file)).unwrap();
    system.kill_drainer();
    let mut drained = sqlite::contents(file).await;
    let all = schemas(&format!("change-feed/{name}"));
    drained.tables.retain(|(schema, _), _| all.contains(schema));
    assert_same(&contents(name, "end"), &compared(drained), &sqlite::comparison());
}

/// Replicates a recording to MariaDB and SQLite, and restores it to every point in both.
async fn check_everywhere(name: &str) -> System {
    let mut system = capturing(name, 1);
    let fixture = format!("change-feed/{name}");
    let server = Mariadb::start().unwrap();
    let all = schemas(&fixture);
    system.syncer = "recycle-bin = \"24h\"".to_owned();
    system.start_drainer(&server).unwrap();
    system.cluster.play_until(Ts::MAX);
    system.wait_for_checkpoint(&server, point(name, "end").raw(), LIMIT).unwrap();
    system.kill_drainer();
    assert_same(&contents(name, "end"), &compared(dump(&server, &all)), &shown_by_mariadb());

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("drained.db");
    system.start_file_drainer(&file).unwrap();
    assert_drained(&mut system, name, &file).await;

    for (to, at) in fixtures::points(&fixture).unwrap() {
        println!("{name}: point {to}");
        assert_restored(&system, name, &to).await;
        clear(&server, &all);
        system.restore(&server, at.tso.raw()).unwrap();
        assert_same(&contents(name, &to), &compared(dump(&server, &all)), &shown_by_mariadb());
    }
    system
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn seed_is_captured() {
    check_everywhere("seed").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn every_type_is_captured() {
    check_everywhere("types").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn every_ddl_is_captured() {
    check_everywhere("ddl").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn transactions_span_regions_and_the_original_protocol_joins_those_with_one_commit_ts() {
    let system = check_everywhere("txn").await;
    let port = system.ports()[0];
    let end = point("txn", "end").raw() as i64;
    // This fails if a commit_ts repeats.
    let payloads = pull_all(port, system.cluster.cluster_id().0, end, LIMIT).await.unwrap();
    assert!(payloads.len() > 100, "{}", payloads.len());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn regions_that_split_merge_and_lose_their_store_are_captured() {
    check_everywhere("regions").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_tikv_without_event_feed_v2_is_captured() {
    let cluster = FakeCluster::for_change_feed("seed").unwrap();
    cluster.answer_as_old_tikv();
    let system = System::capturing(cluster, 1).unwrap();
    system.cluster.play_until(Ts::MAX);
    assert_restored(&system, "seed", "before_drop").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_drainer_continues_while_replicas_are_killed_in_turns() {
    let mut system = capturing("regions", 2);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("drained.db");
    system.start_file_drainer(&file).unwrap();
    // A drainer without a checkpoint needs all replicas, because any of them may have the oldest
    // records.
    system.wait_until(1, LIMIT, || file_checkpoint(&file)).unwrap();
    for (round, to) in ["writing", "large", "store", "killed_after_commit"].into_iter().enumerate()
    {
        let at = point("regions", to);
        system.cluster.play_until(at.minus_millis(2000));
        system.kill_pump(round % 2);
        // Regions that have just split need further messages before they have a resolved timestamp.
        let has_passed = wait_until(LIMIT, || {
            system.cluster.play_until(Ts::compose(system.cluster.now().physical() + 100, 0));
            file_checkpoint(&file).is_some_and(|checkpoint| checkpoint >= at.raw())
        });
        assert!(has_passed, "the drainer does not get to {to} with one pump");
        system.start_pump(round % 2).unwrap();
    }
    system.cluster.play_until(Ts::MAX);
    // The pump that was killed last must have everything, too.
    system.kill_pump(0);
    assert_drained(&mut system, "regions", &file).await;
    assert_restored(&system, "regions", "large").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_replica_that_joins_later_does_not_change_the_earlier_schema() {
    let mut system = capturing("ddl", 1);
    system.cluster.play_until(point("ddl", "s080"));
    system.add_pump().unwrap();
    system.cluster.play_until(Ts::MAX);
    assert_restored(&system, "ddl", "s040").await;
    assert_restored(&system, "ddl", "s160").await;
}
