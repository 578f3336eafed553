//! A drainer writes binlog files to a bucket that fails, and reparo restores from there.

use std::time::Duration;

use binlog_e2e::{System, program};
use binlog_testkit::{Launch, Mariadb, Replayer, S3Fault, S3Server, assert_same};
use binlog_types::Ts;

use crate::captures::shown_by_mariadb;
use crate::change_feed::{LIMIT, capturing, contents, point};
use crate::file_output::{assert_each_event_once, assert_has_records_of_the_original};
use crate::support::{Reparo, dump, last_commit_ts};

const SMALL_OBJECTS: &str = "object-size = \"256KiB\"\nobject-age = \"300ms\"";

/// Starts a drainer with a new data directory, and returns why it does not start.
fn refusal(system: &System, url: &str) -> String {
    let data_dir = tempfile::tempdir().unwrap();
    let drainer = Launch::with_pd(program("drainer"), &system.cluster.url(), data_dir.path())
        .flags(&["-dest-db-type=file", &format!("-dest-dir={url}")]);
    let mut drainer = drainer.start(&[]).unwrap();
    assert_eq!(drainer.wait(LIMIT).unwrap().code(), Some(1), "{}", drainer.output());
    drainer.output()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn objects_of_a_drainer_that_is_killed_again_and_again_restore_the_source() {
    let mut system = capturing("txn", 1);
    let store = S3Server::start();
    let url = store.url("files");
    let loaded = point("txn", "loaded");
    let end = point("txn", "end");
    let slow = S3Fault::Slow(Duration::from_millis(150));
    for (step, fault) in (0..).zip([slow, S3Fault::LoseEvery(4), S3Fault::FailEvery(3), slow]) {
        store.set_fault(fault);
        system.start_drainer_to_bucket(&url, SMALL_OBJECTS).unwrap();
        system
            .cluster
            .play_until(Ts::new(loaded.raw() + (end.raw() - loaded.raw()) / 5 * (step + 1)));
        system.drainer().wait_for_output("replicating", LIMIT).unwrap();
        std::thread::sleep(Duration::from_millis(300 + 400 * step));
        system.drainer().wait_for(LIMIT, "a fault", |_| store.fault_hits() > 0).unwrap();
        system.kill_drainer();
    }
    store.set_fault(S3Fault::None);
    system.start_drainer_to_bucket(&url, SMALL_OBJECTS).unwrap();
    system.cluster.play_until(Ts::MAX);
    system.wait_for_savepoint(end.raw(), LIMIT).unwrap();
    assert_each_event_once(url.as_ref());

    let server = Mariadb::start().unwrap();
    Reparo::into(&server).run(None, &["-from", &url]).unwrap();
    let restored = dump(&server, &["bank".into(), "churn".into()]);
    assert_same(&contents("txn", "end"), &restored, &shown_by_mariadb());
    assert!(refusal(&system, &url).contains("another program writes to s3://binlog/files"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn the_checkpoint_waits_for_the_upload_and_a_stop_does_not() {
    let mut system = System::start("seed", 1).unwrap();
    let store = S3Server::start();
    let url = store.url("files");
    let end = last_commit_ts("seed");
    store.set_fault(S3Fault::ReadOnly);
    assert!(refusal(&system, &url).contains("no permission to write s3://binlog/files"));

    store.set_fault(S3Fault::None);
    system.start_drainer_to_bucket(&url, "object-size = 1").unwrap();
    system.drainer().wait_for_output("drainer starts", LIMIT).unwrap();
    store.set_fault(S3Fault::Down);
    Replayer::fixture("seed", &system.hosts())
        .unwrap()
        .run_all(Some(&system.cluster))
        .await
        .unwrap();
    system.drainer().wait_for_output("cannot upload a binlog file", LIMIT).unwrap();
    assert!(system.drainer().stop(Duration::from_secs(25)).unwrap().success());
    assert!(system.savepoint().unwrap_or(0) < end);

    store.set_fault(S3Fault::None);
    system.start_drainer_to_bucket(&url, SMALL_OBJECTS).unwrap();
    system.wait_for_savepoint(end, LIMIT).unwrap();
    assert_has_records_of_the_original("seed", url.as_ref());
}
