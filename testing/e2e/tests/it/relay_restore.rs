//! Reparo restores from a relay log, ours or the Go implementation's.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use binlog_e2e::System;
use binlog_testkit::{Comparison, Mariadb, Replayer, assert_same, fixtures};

use crate::change_feed::LIMIT;
use crate::support::{Reparo, clear, dump, last_commit_ts, schemas};

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn the_log_of_a_running_drainer_restores_each_point() {
    let mut system = System::start("seed", 1).unwrap();
    let relay_dir = tempfile::tempdir().unwrap();
    let replica = Mariadb::start().unwrap();
    let server = Mariadb::start().unwrap();
    let dir = relay_dir.path().display();
    // The retention counts from the commit_ts, and the capture is old.
    system.syncer =
        format!("relay = {{ log-dir = '{dir}', max-file-size = 500, retention = '800000h' }}");
    system.start_drainer(&replica).unwrap();
    Replayer::fixture("seed", &system.hosts())
        .unwrap()
        .run_all(Some(&system.cluster))
        .await
        .unwrap();
    system.wait_for_checkpoint(&replica, last_commit_ts("seed"), LIMIT).unwrap();
    let reparo = Reparo::into(&server);
    let from = format!("-data-dir={dir}");
    let points = fixtures::points("seed").unwrap();
    for point in ["before_delete", "before_drop"] {
        clear(&server, &schemas("seed"));
        let (out, err) =
            reparo.run(None, &[&from, &format!("-stop-tso={}", points[point].tso)]).unwrap();
        let summary = format!("{out}{err}");
        assert!(
            summary.contains("restored what this drainer applied") && !summary.contains("no gaps"),
            "{summary}"
        );
        let expected = fixtures::contents("seed", point).unwrap();
        assert_same(&expected, &dump(&server, &schemas("seed")), &Comparison::with_mariadb());
    }
    let refused = reparo.run(None, &[&from, "-stop=2100-01-01 00:00:00"]).unwrap_err();
    assert!(
        refused.contains("does not cover the range") && refused.contains("-from pd://"),
        "{refused}"
    );
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_log_of_the_original_is_read_and_stays_as_it_is() {
    let server = Mariadb::start().unwrap();
    let relay_dir = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files("relay/seed", relay_dir.path()).unwrap();
    let before = files(relay_dir.path());
    let from = format!("-data-dir={}", relay_dir.path().display());
    let reparo = Reparo::into(&server);
    for too_early in ["-start=2026-01-01 00:00:00", "-stop=2026-01-01 00:00:00"] {
        let refused = reparo.run(None, &[&from, too_early]).unwrap_err();
        assert!(refused.contains("does not cover the range"), "{refused}");
    }
    // This run of the workload has other timestamps than the capture. It ends with two DROP
    // DATABASE.
    reparo.run(None, &[&from]).unwrap();
    let expected = fixtures::contents("seed", "end").unwrap();
    assert_same(&expected, &dump(&server, &schemas("seed")), &Comparison::with_mariadb());
    assert!(expected.tables.values().any(|table| !table.rows.is_empty()));
    assert_eq!(files(relay_dir.path()), before);
}

/// The Go implementation's log does not say from which cluster it is.
#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_log_of_the_original_needs_a_new_name_for_each_database_in_a_tidb() {
    let server = Mariadb::start_with(&["--version=8.0.11-TiDB-v8.5.3"]).unwrap();
    let relay_dir = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files("relay/seed", relay_dir.path()).unwrap();
    let from = format!("-data-dir={}", relay_dir.path().display());
    let refused =
        Reparo::into(&server).run(None, &[&from, "-rename=test234:restored"]).unwrap_err();
    assert!(
        refused.contains("would replace live rows with old ones in full_backup_point"),
        "{refused}"
    );
}
