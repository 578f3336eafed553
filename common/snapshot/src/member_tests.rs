//! A backup keeps the ENUM and SET members that TiDB prints ambiguously. A MariaDB plays TiDB, and
//! the live test `a_copy_keeps_backslashes_in_members` has the real one.

use std::sync::Arc;

use binlog_catalog::TableFilter;
use binlog_object_store::Location;
use binlog_sql_client::literal;
use binlog_testkit::{Mariadb, TidbSnapshots};
use binlog_types::Ts;

use crate::json_tests::{SNAPSHOT, address, restore, source_at_snapshot};
use crate::{BackupDirectory, Dump, SelectedBackup, SourceTable};

const TABLE: &str = r"CREATE DATABASE d;
    CREATE TABLE d.t (id INT PRIMARY KEY, e ENUM('C:\\new', 'a\nb'), s SET('x', 'D:\\root'));
    INSERT INTO d.t VALUES (1, 1, 3), (2, 2, 1)";
const SHOWN_BY_TIDB: &str = r"CREATE TABLE `t` (
  `id` int NOT NULL,
  `e` enum('C:\new','a\nb') DEFAULT NULL,
  `s` set('x','D:\root') DEFAULT NULL,
  PRIMARY KEY (`id`)
)";
const ROWS: &str = "SELECT HEX(CONCAT(e, s)), e + 0, s + 0 FROM d.t ORDER BY id";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_backup_with_a_backslash_in_a_member_is_restored() {
    let server = Mariadb::start_with(&[TidbSnapshots::VERSION]).unwrap();
    server.sql(TABLE).unwrap();
    let expected = server.sql(ROWS).unwrap();
    let moments = &[(Ts::MAX, &server)];
    let tidb = TidbSnapshots { moments, present: SNAPSHOT.ts(), safe_point: Ts::ZERO };
    let translate = |_, sql: &str| {
        if sql.starts_with("SHOW CREATE TABLE") {
            return format!("SELECT '', {}", literal::text(SHOWN_BY_TIDB));
        }
        sql.replace(", column_type,", ", REPLACE(column_type, x'5C5C', x'5C'),")
    };
    let source = address(tidb.serve_with(translate).unwrap());

    let mut reader = source_at_snapshot(&source).await;
    let selected = TableFilter::user_tables(&["d".into()], &[], &[], &[]).unwrap();
    let tables = SourceTable::read_all(&mut reader, &selected).await.unwrap();
    let checked_for_a_copy = tables[0].check_members(&mut reader).await;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("backup");
    let mut directory = BackupDirectory::create(&Location::local(&path)).unwrap();
    let dump = Dump { server: &source, selected: &selected, connections: 1 };
    let tables = dump.write_files(&mut directory, reader, tables).await.unwrap();
    directory.finish(&tables, Some(SNAPSHOT), 0, 0).unwrap();

    restore(&Arc::new(SelectedBackup::read(&path, &selected, "").unwrap()), &server).await;
    assert_eq!(server.sql(ROWS).unwrap(), expected);
    checked_for_a_copy.unwrap();
}
