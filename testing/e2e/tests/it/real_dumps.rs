//! Loads what a real Dumpling has written with its different options.

use std::fs;

use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{ServerKind, SqlServer};
use tempfile::TempDir;

use crate::full_backup::{Restore, replayed, tso};

const NOTES: &str = r#"SELECT COUNT(*) FROM shop.notes WHERE body <=>
    ELT(id,
        'C:\\new\\table', NULL, 'NULL', '\\N', 'it''s "so"', 'two\nlines', '', 'ends with \\')"#;

/// Copies a dump, and moves it to a time for which the pump has binlogs.
fn dump(name: &str) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    for file in fs::read_dir(testdata_dir().join("dumps").join(name)).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
    }
    let metadata =
        format!("SHOW MASTER STATUS:\n\tLog: tidb-binlog\n\tPos: {}\n", tso("full_backup"));
    fs::write(copy.path().join("metadata"), metadata).unwrap();
    copy
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn each_form_of_a_dump_gives_the_same_rows() {
    let system = replayed().await;
    for server in SqlServer::both().unwrap() {
        let restore = |dump: &TempDir, flags: &[&str]| {
            server
                .sql("DROP DATABASE IF EXISTS shop; DROP DATABASE IF EXISTS tidb_binlog_reparo")
                .unwrap();
            Restore::new(&system, &server, dump.path())
                .run("restore", &[&["-db=~^shop$"], flags].concat())
        };
        for name in ["csv", "csv-no-escapes", "sql-no-escapes"] {
            restore(&dump(name), &[]).unwrap();
            assert_eq!(server.sql(NOTES).unwrap(), "8\n", "{name}");
        }
        let error = restore(&dump("csv"), &["-backup-max-row=8"]).unwrap_err();
        assert!(error.contains("more than 8 bytes; -backup-max-row"), "{error}");

        // This one also has a view, and a table whose default comes from a sequence.
        let summary = restore(&dump("sql"), &[]).unwrap();
        assert_eq!(server.sql(NOTES).unwrap(), "8\n");
        assert_eq!(server.sql("SELECT COUNT(*) FROM shop.long_notes").unwrap(), "4\n");
        if server.kind() == ServerKind::Mysql {
            assert!(summary.contains("LEFT OUT: the sequence `shop`.`numbers`"), "{summary}");
            assert_eq!(server.sql("SELECT MAX(id) FROM shop.pass").unwrap(), "101\n");
        } else {
            let next = "INSERT INTO shop.pass (holder) VALUES (3); SELECT MAX(id) FROM shop.pass";
            assert_eq!(server.sql(next).unwrap(), "106\n");
        }
    }
}
