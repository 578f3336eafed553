//! Changes the tables of pumps that share a recorded cluster.

use std::process::Command;

use binlog_catalog::meta;
use binlog_e2e::{System, pull_all};
use binlog_proto::store::CapturedRequest;
use binlog_proto::store::tables_client::TablesClient;
use binlog_pump_client::PumpClient;
use binlog_testkit::{FakeCluster, S3Server, wait_until};
use binlog_types::Ts;

use crate::change_feed::{LIMIT, point};
use crate::change_feed_tables::{FIRST, SECOND, look, print_restore, pumps, sharing};
use crate::support::{file_checkpoint, output_of, run_program};

/// The id of the table in [`SECOND`].
const SECOND_TABLE_ID: i64 = 94;

/// Plays `seed` beyond its first rows, and waits until pump 0 has them.
fn play_first_rows(system: &System) {
    let stop = point("seed", "full_backup");
    system.cluster.play_until(Ts::compose(stop.physical() + 1500, 0));
    look(&system.hosts()[0], stop, &[]).unwrap();
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn tables_move_between_pumps_that_lag_and_are_killed() {
    // The recording renames, exchanges or recovers each of these into the other selection.
    let some = "d1.b,d1.s1,d1.px,d1.trunc_me,fb.*";
    let (only, except) = (format!("-table={some}"), format!("-except={some}"));
    let mut system = sharing("ddl", &[&[], &[&only], &[&except]]);
    let hosts = system.hosts();
    let parts = hosts[1..].join(",");
    system.cluster.play_until(point("ddl", "s080"));
    for host in &hosts[1..] {
        look(host, point("ddl", "s040"), &[]).unwrap();
    }
    // Only PD's time goes on, so no pump reaches a change before it is killed again.
    let mut restart = |pump: usize, at: &str, flags: &[&str]| {
        system.kill_pump(pump);
        system.cluster.stop_time_at(point("ddl", at));
        system.start_pump_with(pump, flags).unwrap();
    };
    restart(1, "s120", &[&only, "-db=d2"]);
    restart(2, "s120", &[&except, "-except=d2.*"]);
    restart(2, "s160", &[]);
    restart(1, "s160", &["-db=fb"]);
    restart(1, "end", &["-db=fb"]);
    system.cluster.play_until(Ts::MAX);

    let end = point("ddl", "end");
    let expected = look(&hosts[0], end, &["-db=*"]).unwrap();
    assert!(expected.matches("\"insert\"").count() > 20, "{expected}");
    assert!(look(&parts, end, &["-db=*"]).unwrap() == expected);
    let borrowed = ["-db=d2", &format!("-after-tso={}", point("ddl", "s120"))];
    let stop = point("ddl", "s160");
    assert_eq!(
        look(&hosts[1], stop, &borrowed).unwrap(),
        look(&hosts[0], stop, &borrowed).unwrap()
    );
    for (host, stop) in [(&hosts[1], stop.next()), (&hosts[2], stop)] {
        let error = look(host, stop, &borrowed).unwrap_err();
        assert!(error.contains("all tables of d2"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn earlier_readers_are_refused_only_where_selections_differ() {
    let (first, second) = (format!("-db={FIRST}"), format!("-db={SECOND}"));
    let except = format!("-except={FIRST}.*");
    let mut system = sharing("seed", &[&[&first], &[&first], &[&second], &[], &[&except]]);
    // A restart neither spreads the refusal, nor ends it.
    for pump in [0, 2] {
        system.kill_pump(pump);
        system.start_pump_with(pump, &[&first]).unwrap();
    }
    for (host, is_refused) in system.hosts().iter().zip([false, false, true, true, true]) {
        let hello = PumpClient::connect(host).await.unwrap().hello().await.unwrap();
        assert!(hello.features.iter().any(|name| name == "some-tables"));
        let mut client = TablesClient::connect(format!("http://{host}")).await.unwrap();
        match client.captured(CapturedRequest::default()).await {
            Ok(_) => assert!(!is_refused),
            Err(error) => assert!(is_refused && error.message().contains("as new as"), "{error}"),
        }
    }

    // These readers do not ask at all.
    let now = system.cluster.now();
    let client = PumpClient::connect(&system.hosts()[4]).await.unwrap();
    let scanned = client.scan(now.into(), None, None, 0, LIMIT, &[]).await.unwrap_err();
    let cluster = system.cluster.cluster_id().0;
    let pulled = pull_all(system.ports()[4], cluster, now.as_i64(), LIMIT).await.unwrap_err();
    for error in [scanned.to_string(), format!("{pulled:?}")] {
        assert!(error.contains(&format!("except {FIRST}.*")), "{error}");
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_pump_that_is_stuck_on_a_dropped_table_names_the_way_out() {
    let (first, second) = (format!("-db={FIRST}"), format!("-db={SECOND}"));
    let cluster = FakeCluster::with_damaged_table("seed", SECOND_TABLE_ID).unwrap();
    let mut system = System::capturing(cluster, 0).unwrap();
    system.cluster.wait_for_nobody();
    system.add_pump_with(&[&first, &second]).unwrap();
    system.cluster.play_until(Ts::MAX);
    system.wait_for_pump_output(0, &format!("a row of {SECOND}")).unwrap();

    system.kill_pump(0);
    system.start_pump_with(0, &[&first]).unwrap();
    let now = system.cluster.now().to_string();
    system.wait_for_pump_output(0, &format!("no pump captures all tables of {SECOND}")).unwrap();
    system.wait_for_pump_output(0, &format!("restart it with -abandon-old-tables {now}")).unwrap();

    system.kill_pump(0);
    system.start_pump_with(0, &[&first, "-abandon-old-tables", &now]).unwrap();
    let stop = point("seed", "before_delete");
    let changes = look(&pumps(&system), stop, &[&first]).unwrap();
    assert_eq!(changes.matches("\"insert\"").count(), 5, "{changes}");
    let error = look(&pumps(&system), stop, &[&second]).unwrap_err();
    assert!(error.contains(&format!("all tables of {SECOND}")), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_pump_goes_offline_only_when_another_has_its_tables() {
    let mut system =
        sharing("seed", &[&[&format!("-db={FIRST}")], &[&format!("-except={FIRST}.*")]]);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("replica.db");
    system.start_file_drainer(&file).unwrap();
    system.cluster.play_until(Ts::MAX);
    system.wait_until(point("seed", "end").raw(), LIMIT, || file_checkpoint(&file)).unwrap();

    let offline = ["offline-pump", "-node-id=pump0", "-pd-urls", &system.cluster.url()];
    run_program("binlogctl", &offline).unwrap();
    let waits = format!("another pump that captures all tables of {FIRST}");
    system.wait_for_pump_output(0, &waits).unwrap();
    system.pause_pump(1).unwrap();
    system.start_pump_with(1, &[]).unwrap();
    system.wait_for_pump_output(0, "pump has stopped").unwrap();
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn an_old_copy_of_a_store_does_not_claim_tables_that_its_archive_lacks() {
    let bucket = S3Server::start();
    let url = bucket.url("pumps");
    let (first, second) = (format!("-db={FIRST}"), format!("-db={SECOND}"));
    let mut system = sharing("seed", &[]);
    system.pump_flags = vec![format!("-archive={url}"), "-archive-interval=1s".to_owned()];
    system.add_pump_with(&[&first]).unwrap();
    play_first_rows(&system);
    system.pause_pump(0).unwrap();
    let dir = system.pump_dir(0);
    let copy = dir.with_extension("copy");
    output_of(Command::new("cp").arg("-a").args([&dir, &copy]).output().unwrap()).unwrap();

    let changed_at = system.cluster.now();
    system.start_pump_with(0, &[&second]).unwrap();
    system.cluster.play_until(Ts::MAX);
    let stop = point("seed", "before_drop");
    let after = format!("-after-tso={changed_at}");
    assert!(wait_until(LIMIT, || print_restore(&url, stop, &[&second, &after]).is_ok()));
    assert!(look(&url, changed_at, &[&first]).unwrap().contains("\"insert\""));
    system.pause_pump(0).unwrap();

    std::fs::remove_dir_all(&dir).unwrap();
    std::fs::rename(&copy, &dir).unwrap();
    system.start_pump(0).unwrap();
    system.wait_for_pump_output(0, "the archive has other tables").unwrap();
    // Without a gap, the old copy's manifest would let this succeed, and leave out a DELETE.
    let error = || print_restore(&url, stop, &[&first]).unwrap_err();
    assert!(wait_until(LIMIT, || !error().contains("has captured only")), "{}", error());
    assert!(error().contains("gap"), "{}", error());
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_pump_that_restarts_during_a_rename_keeps_the_table() {
    let first = format!("-db={FIRST}");
    let mut system = sharing("seed", &[&[&first]]);
    play_first_rows(&system);
    system.pause_pump(0).unwrap();

    // The first step of a job that moves the table of `FIRST` into `SECOND`.
    let (from, to, table) = (88, 90, binlog_types::TableId(92));
    let at = point("seed", "full_backup");
    let frames = binlog_testkit::change_feed::read("seed", "feed").unwrap();
    let rows = frames.iter().flat_map(|frame| frame.rows());
    let key = meta::table_key(from, table);
    let definition = rows.filter(|row| row.key == key).find(|row| !row.value.is_empty()).unwrap();
    system.cluster.put(key.clone(), at, None);
    system.cluster.put(meta::table_key(to, table), at, Some(definition.value.as_ref()));
    let job = br#"{"id": 999, "type": 14, "table_id": 92, "table_name": "jan_test_1", "state": 1,
        "schema_state": 5, "raw_args": [88]}"#;
    // Row format 2, with the job in column 5.
    let row = [&[128, 0, 1, 0, 0, 0, 5][..], &(job.len() as u16).to_le_bytes(), job].concat();
    let job_key = [&meta::running_jobs_range().0[..], &[128; 8]].concat();
    system.cluster.put(bytes::Bytes::from(job_key), at, Some(row.as_slice()));

    system.start_pump(0).unwrap();
    system.cluster.play_until(Ts::MAX);
    let changes = look(&pumps(&system), point("seed", "before_drop"), &[&first]).unwrap();
    assert!(changes.contains("\"delete\""), "{changes}");
}
