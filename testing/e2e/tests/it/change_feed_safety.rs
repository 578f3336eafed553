//! What a pump that captures does about TiKV's GC and about wrong use, and how reparo reads TiKV
//! without a pump.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use binlog_e2e::{System, program};
use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::{Binlog, Pos, PullBinlogReq, WriteBinlogReq};
use binlog_testkit::{FakeCluster, Launch, Mariadb, assert_same, wait_until};
use binlog_types::Ts;
use prost::Message as _;

use crate::captures::shown_by_mariadb;
use crate::change_feed::{LIMIT, assert_restored, capturing, contents, point};
use crate::support::{dump, output_of, run_program, schemas};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_pump_that_gc_has_passed_names_its_gap_and_a_replica_fills_it() {
    let mut system = capturing("seed", 2);
    assert_eq!(system.cluster.service_safe_points().len(), 2);
    let backup = point("seed", "full_backup");
    let before_drop = point("seed", "before_drop");
    system.kill_pump(0);
    system.cluster.play_until(before_drop);
    assert_restored(&system, "seed", "before_delete").await;
    system.cluster.expire_service_safe_points();
    system.cluster.set_gc_safe_point(backup);
    system.start_pump(0).unwrap();
    system.cluster.play_until(Ts::MAX);
    assert_restored(&system, "seed", "end").await;

    system.kill_pump(1);
    let stop = format!("-stop-tso={before_drop}");
    let refused = output_of(system.reparo(None, &[stop, "-dest-type=print".to_owned()]).unwrap())
        .unwrap_err();
    assert!(refused.contains(&backup.to_string()), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_pump_that_goes_offline_lets_gc_continue() {
    let mut system = capturing("seed", 2);
    system.cluster.play_until(point("seed", "full_backup"));
    system.take_pump_offline(0).unwrap();
    assert!(wait_until(LIMIT, || system.cluster.service_safe_points().len() == 1));

    system.kill_pump(1);
    let pd_url = system.cluster.url();
    let update = ["update-pump", "-node-id=pump1", "-state=offline", "-pd-urls", &pd_url];
    run_program("binlogctl", &update).unwrap();
    assert!(system.cluster.service_safe_points().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn the_original_drainer_cannot_skip_the_time_before_the_capture() {
    let system = capturing("seed", 1);
    let mut client = PumpClient::connect(format!("http://{}", system.hosts()[0])).await.unwrap();
    let start_from =
        Some(Pos { suffix: 0, offset: system.cluster.now().minus_millis(1000).raw() as i64 });
    let request = PullBinlogReq { cluster_id: system.cluster.cluster_id().0, start_from };
    let refusal = client.pull_binlogs(request).await.unwrap_err();
    assert!(refusal.message().contains("capture"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn changes_never_come_from_both_tidb_and_tikv() {
    let mut system = capturing("seed", 1);
    let mut client = PumpClient::connect(format!("http://{}", system.hosts()[0])).await.unwrap();
    let prewrite = Binlog { start_ts: system.cluster.now().raw() as i64, ..Binlog::default() };
    let request = WriteBinlogReq {
        cluster_id: system.cluster.cluster_id().0,
        payload: prewrite.encode_to_vec().into(),
    };
    let answer = format!("{:?}", client.write_binlog(request).await);
    assert!(answer.contains("captures"), "{answer}");

    system.kill_pump(0);
    let folder = tempfile::tempdir().unwrap();
    let same_directory = refusal(&system.cluster, &system.pump_dir(0), "-node-id=pump0");
    assert!(same_directory.contains("add -capture"), "{same_directory}");
    let same_cluster = refusal(&system.cluster, folder.path(), "-node-id=other");
    assert!(same_cluster.contains("pump pump0 captures from TiKV"), "{same_cluster}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_pump_refuses_to_capture_beside_binlogs() {
    let mut system = System::start_in(FakeCluster::with_one_region().unwrap(), 1).unwrap();
    let folder = tempfile::tempdir().unwrap();
    system.wait_for_pump_output(0, "pump is online").unwrap();
    let beside_pump = refusal(&system.cluster, folder.path(), "-capture");
    assert!(beside_pump.contains("pump pump0 receives binlogs from TiDB"), "{beside_pump}");

    system.take_pump_offline(0).unwrap();
    let tidb = r#"{"ip":"10.0.0.5","listening_port":4000,"binlog_status":"On"}"#;
    let mut etcd = etcd_client::Client::connect([system.cluster.url()], None).await.unwrap();
    etcd.put("/tidb/server/info/1", tidb, None).await.unwrap();
    let beside_tidb = refusal(&system.cluster, folder.path(), "-capture");
    assert!(beside_tidb.contains("TiDB still sends binlogs (10.0.0.5:4000)"), "{beside_tidb}");

    etcd.delete("/tidb/server/info/1", None).await.unwrap();
    etcd.put("/keyspaces/tidb/7/tidb/server/info/1", tidb, None).await.unwrap();
    let in_keyspace = refusal(&system.cluster, folder.path(), "-capture");
    assert!(in_keyspace.contains("cannot capture a keyspace"), "{in_keyspace}");
}

/// Starts a pump that must fail. Returns its output.
fn refusal(cluster: &FakeCluster, data_dir: &Path, flag: &str) -> String {
    let pump = Launch::with_pd(program("pump"), &cluster.url(), data_dir);
    let mut pump = pump.flags(&[flag]).start(&[]).unwrap();
    assert!(!pump.wait(Duration::from_secs(30)).unwrap().success());
    pump.output()
}

/// Runs a reparo command on TiKV's old versions.
fn from_tikv(
    cluster: &FakeCluster,
    word: &str,
    args: &[String],
) -> Result<(String, String), String> {
    let source = cluster.url().replace("http://", "tikv://");
    output_of(
        Command::new(program("reparo")).args([word, "-from", &source]).args(args).output().unwrap(),
    )
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_delete_is_undone_without_a_pump() {
    let before = point("seed", "before_delete");
    let after = point("seed", "before_drop");
    // The pump only makes the database that the undo is for.
    let mut system = capturing("seed", 1);
    let server = Mariadb::start().unwrap();
    system.cluster.play_until(after);
    system.restore(&server, after.raw()).unwrap();
    system.take_pump_offline(0).unwrap();

    let table = "-table=full_backup_point_recover_1.jan_test_1".to_owned();
    let (looked, _) = from_tikv(&system.cluster, "look", &[table]).unwrap();
    assert!(looked.contains("DELETE") && !looked.contains("recover_2"), "{looked}");

    let range = [
        format!("-after-tso={before}"),
        format!("-stop-tso={after}"),
        format!("-seen-tso={after}"),
    ];
    let (sql, messages) = from_tikv(&system.cluster, "undo", &range).unwrap();
    // The fake TiKV reports version 8.5.0.
    assert_eq!(messages.matches("can crash while its changes").count(), 1, "{messages}");
    server.sql(&sql).unwrap();
    let undone = dump(&server, &schemas("change-feed/seed"));
    assert_same(&contents("seed", "before_delete"), &undone, &shown_by_mariadb());

    system.cluster.play_until(Ts::MAX);
    let (activity, _) = from_tikv(&system.cluster, "activity", &[]).unwrap();
    assert!(!activity.contains("reparo restore"), "{activity}");
    let command = activity.lines().rfind(|line| line.contains("-with-ddl")).unwrap();
    let drop_ts = command.split(' ').skip_while(|word| *word != "-txn").nth(1).unwrap();
    let dropped = from_tikv(&system.cluster, "undo", &[format!("-txn={drop_ts}")]).unwrap_err();
    assert!(dropped.contains("FLASHBACK DATABASE `full_backup_point_recover_1`"), "{dropped}");
    assert!(!dropped.contains("reparo restore"), "{dropped}");

    system.cluster.expire_service_safe_points();
    system.cluster.set_gc_safe_point(after);
    let too_old = from_tikv(&system.cluster, "undo", &range).unwrap_err();
    assert!(too_old.contains("TiKV only has the changes after"), "{too_old}");
}
