//! Lets our drainer write binlog files, and compares them with those of the Go drainer.

use std::path::Path;
use std::time::Duration;

use binlog_e2e::{StandIn, System, program};
use binlog_formats::files::{Archive, Part};
use binlog_proto::pb_binlog::{Binlog, Column};
use binlog_testkit::{Mariadb, Process, Replayer, assert_same, fixtures};
use binlog_types::{CommitTs, Range, Ts};
use prost::Message as _;

use crate::captures::shown_by_mariadb;
use crate::change_feed::{LIMIT, capturing, contents, point};
use crate::support::{Reparo, dump, last_commit_ts};

/// The Go implementation also writes the values of virtual columns for these tables.
const WITH_VIRTUAL_COLUMNS: [&str; 2] = ["gens", "jgen"];

fn parts(dir: &Path) -> Vec<Part> {
    let mut records = Archive::open(dir)
        .unwrap()
        .records(Range { after: CommitTs::ZERO, through: CommitTs::MAX });
    std::iter::from_fn(|| records.next().unwrap()).collect()
}

/// The records, without what only one of the two drainers writes.
fn records(dir: &Path) -> Vec<Binlog> {
    let mut found = Vec::new();
    for Part { mut binlog, .. } in parts(dir) {
        binlog.has_details = None;
        if let Some(data) = &mut binlog.dml_data {
            data.events.retain(|event| !WITH_VIRTUAL_COLUMNS.contains(&event.table_name()));
        }
        for column in binlog
            .dml_data
            .iter_mut()
            .flat_map(|data| &mut data.events)
            .flat_map(|event| &mut event.row)
        {
            *column = Column { flags: None, ..Column::decode(column.clone()).unwrap() }
                .encode_to_vec()
                .into();
        }
        found.push(binlog);
    }
    found.retain(|binlog| binlog.dml_data.as_ref().is_none_or(|data| !data.events.is_empty()));
    found.retain(|binlog| !String::from_utf8_lossy(binlog.ddl_query()).contains("`sys`"));
    found
}

pub(crate) fn assert_each_event_once(dir: &Path) {
    let identities: Vec<_> =
        parts(dir).iter().map(|part| (part.commit_ts(), part.start_ts)).collect();
    assert!(identities.is_sorted_by(|a, b| a < b), "{identities:?}");
}

async fn assert_written_as_by_the_original(fixture: &str, pumps: usize) {
    let mut system = System::start(fixture, pumps).unwrap();
    Replayer::fixture(fixture, &system.hosts())
        .unwrap()
        .run_all(Some(&system.cluster))
        .await
        .unwrap();
    let ours = tempfile::tempdir().unwrap();
    system.start_drainer_to_files(ours.path()).unwrap();
    system.wait_for_savepoint(last_commit_ts(fixture), LIMIT).unwrap();
    assert_has_records_of_the_original(fixture, ours.path());
}

pub(crate) fn assert_has_records_of_the_original(fixture: &str, dir: &Path) {
    let theirs = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files(fixture, theirs.path()).unwrap();
    let ours = records(dir);
    let theirs = records(theirs.path());
    assert_eq!(ours.len(), theirs.len(), "{fixture}");
    for (ours, theirs) in ours.iter().zip(&theirs) {
        assert_eq!(ours, theirs, "{fixture}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn the_records_are_those_of_the_original() {
    assert_written_as_by_the_original("seed", 1).await;
    assert_written_as_by_the_original("txn", 3).await;
    assert_written_as_by_the_original("types", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn files_of_a_drainer_that_is_killed_again_and_again_restore_the_source() {
    let mut system = capturing("txn", 1);
    let files = tempfile::tempdir().unwrap();
    let loaded = point("txn", "loaded");
    let end = point("txn", "end");
    for step in 0..8 {
        system.start_drainer_to_files(files.path()).unwrap();
        system.cluster.play_until(Ts::new(loaded.raw() + (end.raw() - loaded.raw()) / 8 * step));
        std::thread::sleep(Duration::from_millis(200 * step));
        if step == 7 {
            // On a loaded machine, all pauses may end before the first write.
            let has_written = || {
                let mut entries = files.path().read_dir().unwrap().flatten();
                entries.any(|entry| {
                    entry.file_name().to_string_lossy().starts_with("binlog-")
                        && entry.metadata().is_ok_and(|metadata| metadata.len() > 0)
                })
            };
            system.drainer().wait_for(LIMIT, "a record", |_| has_written()).unwrap();
        }
        system.kill_drainer();
    }
    system.start_drainer_to_files(files.path()).unwrap();
    system.cluster.play_until(Ts::MAX);
    system.wait_for_savepoint(end.raw(), LIMIT).unwrap();
    assert_each_event_once(files.path());

    let server = Mariadb::start().unwrap();
    Reparo::into(&server).run(None, &[&format!("-data-dir={}", files.path().display())]).unwrap();
    assert_same(
        &contents("txn", "end"),
        &dump(&server, &["bank".into(), "churn".into()]),
        &shown_by_mariadb(),
    );

    let data_dir = tempfile::tempdir().unwrap();
    let directories = [("-data-dir", data_dir.path()), ("-dest-dir", files.path())];
    let args = directories.map(|(flag, dir)| format!("{flag}={}", dir.display()));
    let mut second = Process::start(
        program("drainer"),
        args.iter().map(String::as_str).chain(["-dest-db-type=file"]),
    )
    .unwrap();
    assert!(!second.wait(LIMIT).unwrap().success());
    assert!(second.output().contains("already locked"), "{}", second.output());
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_restore_from_our_files_has_their_doubts_and_protects_later_changes() -> anyhow::Result<()> {
    let source = StandIn::start()?;
    let start = format!("-initial-commit-ts={}", source.now());
    source.sql("CREATE DATABASE shop")?;
    source.sql("CREATE TABLE shop.t (id INT PRIMARY KEY, n INT)")?;
    let created = format!("-after-tso={}", source.last_commit());
    source.sql("INSERT INTO shop.t VALUES (1, 1)")?;
    source.sql("INSERT INTO shop.t VALUES (2, 2)")?;
    let skipped = source.last_commit();

    let dir = tempfile::tempdir()?;
    let mut drainer = source.replica(None)?;
    drainer.source.clear();
    drainer.syncer = format!(
        "db-type = 'file'\nto.dir = '{}'\nignore-txn-commit-ts = [{skipped}]",
        dir.path().display()
    );
    drainer.start(&[&start])?;
    drainer.wait_for_status(|status| status["LastTS"].as_u64() > Some(skipped.raw()))?;

    let server = Mariadb::start()?;
    let restore = |flags: &[&str]| -> anyhow::Result<String> {
        let from = format!("-from={}", dir.path().display());
        let into = format!("-into={}", server.url());
        let mut reparo =
            Process::start(program("reparo"), [&["restore", &from, &into], flags].concat())?;
        assert!(!reparo.wait(LIMIT)?.success(), "{}", reparo.output());
        Ok(reparo.output())
    };
    let report = restore(&[])?;
    assert!(report.contains("IN DOUBT: shop.t"), "{report}");

    server.sql("UPDATE shop.t SET n = 99")?;
    let refusal = restore(&[&created, "-restart"])?;
    assert!(refusal.contains("-overwrite-live"), "{refusal}");
    assert_eq!(server.sql("SELECT n FROM shop.t")?.trim(), "99");
    Ok(())
}
