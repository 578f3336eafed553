//! Several runs into one directory or bucket.

use std::fs;
use std::path::Path;

use binlog_catalog::{ColumnType, Value};
use binlog_render::parquet::{Content, Error, Settings, Writer};
use binlog_testkit::{S3Fault, S3Server};

use crate::parquet_files::reader::{files, types};
use crate::parquet_files::support::{NO_WAITING, column, insert, insert_id, run, settings};

/// Runs a test with a directory and with a bucket. It gets the name of the place, and the folder
/// with its files.
fn in_both_places(test: impl Fn(&str, &Path)) {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().join("new/history");
    test(folder.to_str().unwrap(), &folder);
    let server = S3Server::start();
    test(&server.url("history"), &server.dir().join("history"));
}

#[test]
fn a_second_run_adds_only_another_range() {
    in_both_places(|place, folder| {
        run(&settings(place, 10, 20), &[insert_id(15, "t", 1)]).unwrap();
        run(&settings(place, 20, 30), &[insert_id(25, "t", 2)]).unwrap();
        for (after, through) in [(10, 20), (0, 11), (29, 40), (0, 40)] {
            let error =
                run(&settings(place, after, through), &[insert_id(through, "t", 3)]).unwrap_err();
            let text = error.to_string();
            assert!(
                text.contains("changes of (10, 30]") && text.contains("-after-tso 30"),
                "{text}"
            );
        }
        let diff = Settings { content: Content::NetChanges, ..settings(place, 30, 40) };
        assert!(matches!(run(&diff, &[]), Err(Error::OtherCommand { .. })));
        run(&settings(place, 0, 10), &[insert_id(5, "t", 0)]).unwrap();
        assert_eq!(column(folder, "new_id"), ["0", "1", "2"]);
    });
}

#[test]
fn a_column_keeps_its_type_in_later_runs() {
    in_both_places(|place, folder| {
        let versions = [
            (ColumnType::int(), Value::Int(1)),
            (ColumnType::decimal(10, 2), Value::Decimal("2.50".into())),
            (ColumnType::bigint(), Value::Int(3)),
            (ColumnType::decimal(20, 2), Value::Decimal("4.50".into())),
        ];
        for (through, (ty, value)) in (2..).zip(versions) {
            run(
                &settings(place, through - 1, through),
                &[insert(through, "t", &[("v", ty, value)])],
            )
            .unwrap();
        }
        assert_eq!(types(folder)["new_v"], "INT64");
        assert_eq!(column(folder, "new_v"), ["1", "3"]);
        assert_eq!(column(folder, "new_v__decimal_2"), ["2.50", "4.50"]);
    });
}

#[test]
fn the_next_run_deletes_the_files_of_an_unfinished_one() {
    in_both_places(|place, folder| {
        let interrupt = |after, through| {
            let mut writer =
                Writer::open(&Settings { limits: NO_WAITING, ..settings(place, after, through) })
                    .unwrap();
            writer.write(&insert_id(through, "other", 9)).unwrap();
            assert!(column(folder, "new_id").contains(&"9".to_owned()));
        };
        interrupt(0, 10);
        run(&settings(place, 0, 10), &[insert_id(5, "t", 1)]).unwrap();
        interrupt(10, 100);
        // A crash after the last state was saved leaves this file.
        fs::write(folder.join("_reparo/started-10"), "").unwrap();
        run(&settings(place, 10, 20), &[insert_id(15, "t", 2)]).unwrap();
        assert_eq!(column(folder, "new_id"), ["1", "2"]);
        let own_files =
            fs::read_dir(folder.join("_reparo")).unwrap().map(|entry| entry.unwrap().file_name());
        let own_files: Vec<_> =
            own_files.filter(|name| !name.to_string_lossy().contains("lock")).collect();
        assert_eq!(own_files, ["state-2.json"]);
    });
}

#[test]
fn a_second_writer_is_refused() {
    in_both_places(|place, folder| {
        let mut first =
            Writer::open(&Settings { limits: NO_WAITING, ..settings(place, 0, 10) }).unwrap();
        first.write(&insert_id(5, "t", 1)).unwrap();
        let error = run(&settings(place, 10, 20), &[]).unwrap_err();
        assert!(
            matches!(
                error,
                Error::InUse { .. } | Error::Bucket(binlog_object_store::Error::Locked { .. })
            ),
            "{error}"
        );
        first.finish().unwrap();
        assert_eq!(column(folder, "new_id"), ["1"]);
    });
}

#[test]
fn a_place_with_unknown_content_is_refused() {
    in_both_places(|place, folder| {
        run(&settings(place, 0, 10), &[insert_id(5, "t", 1)]).unwrap();
        fs::write(folder.join("_reparo/state-2.json"), "{").unwrap();
        assert!(matches!(run(&settings(place, 10, 20), &[]), Err(Error::UnreadableState { .. })));
        fs::remove_dir_all(folder.join("_reparo")).unwrap();
        assert!(matches!(run(&settings(place, 0, 10), &[]), Err(Error::NotEmpty { .. })));
        assert!(files(folder).len() == 1 && !folder.join("_reparo").exists());
    });
}

#[test]
fn an_unusable_bucket_is_found_at_the_start() {
    let server = S3Server::start();
    let url = server.url("history");
    let error = Writer::open(&settings(format!("{url}&key-file=/key"), 0, 10)).unwrap_err();
    assert!(matches!(error, Error::KeyFile { .. }), "{error}");
    server.set_fault(S3Fault::ReadOnly);
    let error = Writer::open(&settings(&url, 0, 10)).unwrap_err();
    assert!(matches!(error, Error::Bucket(binlog_object_store::Error::Denied { .. })), "{error}");
}

#[test]
fn failing_requests_neither_lose_nor_repeat_rows() {
    let server = S3Server::start();
    for (name, fault) in [("failed", S3Fault::FailEvery(4)), ("lost", S3Fault::LoseEvery(4))] {
        server.set_fault(fault);
        let transactions: Vec<_> = (0..4).map(|id| insert_id(id as u64 + 2, "t", id)).collect();
        run(&Settings { limits: NO_WAITING, ..settings(server.url(name), 0, 10) }, &transactions)
            .unwrap();
        assert_eq!(column(&server.dir().join(name), "new_id"), ["0", "1", "2", "3"]);
        assert!(server.fault_hits() > 0, "{fault:?} has hit no request");
    }
}
