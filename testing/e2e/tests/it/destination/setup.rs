//! A pump, and a source with a table that has a key and one that has none.

use std::ops::Range;
use std::process::Command;
use std::time::Duration;

use binlog_catalog::{ColumnType, TableBuilder, Value};
use binlog_e2e::{Source, checkpoint};
use binlog_testkit::{Comparison, Process, SqlServer, assert_same, wait_until};
use sqlx::{AssertSqlSafe, Connection as _, MySqlConnection};
use tempfile::TempDir;

use crate::support::{output_of, start_drainer, start_pumps, wait_for_checkpoint};

pub(super) const LIMIT: Duration = Duration::from_secs(120);

pub(super) struct Setup {
    pub(super) source: Source,
    _pumps: Vec<Process>,
    pub(super) folder: TempDir,
}

impl Setup {
    /// Starts the pump. The tables are `db1.keyed` and `db1.keyless`.
    pub(super) async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let pumps = start_pumps(folder.path(), 1);
        let source = Source::connect(&folder.path().join("cluster"), 1).await.unwrap();
        let mut setup = Setup { source, _pumps: pumps, folder };
        setup.create("keyed").await;
        setup.create("keyless").await;
        setup
    }

    pub(super) async fn create(&mut self, name: &str) {
        let build = |id, version| {
            let table = TableBuilder::new(id, name, version).column("id", ColumnType::bigint());
            let table = table.column("v", ColumnType::text());
            if name == "keyless" { table.build() } else { table.primary_key(&["id"]).build() }
        };
        self.source.create(build).await.unwrap();
    }

    /// Inserts or updates rows of a table, in one transaction.
    pub(super) async fn put(&mut self, table: &str, ids: Range<i64>, text: &str) {
        let row =
            |id| (id, Some(vec![Some(Value::Int(id)), Some(Value::Text(text.to_owned().into()))]));
        self.source.put(table, ids.map(row).collect()).await.unwrap();
    }

    pub(super) async fn put_in_both(&mut self, ids: Range<i64>, text: &str) {
        self.put("keyed", ids.clone(), text).await;
        self.put("keyless", ids, text).await;
    }

    /// Starts a drainer. `more` follows the address in `[syncer.to]`.
    pub(super) fn start_drainer(&self, server: &SqlServer, more: &str, flags: &[&str]) -> Process {
        let to = format!("host = \"127.0.0.1\"\nport = {}\n{more}", server.port());
        start_drainer(self.folder.path(), "mysql", &to, flags)
    }

    /// Waits for the checkpoint in `server`, and compares its rows with the source's.
    pub(super) fn assert_replicated(&self, drainer: &mut Process, server: &SqlServer) {
        wait_for_checkpoint(drainer, self.source.last_commit(), || checkpoint(server));
        self.assert_same(server);
    }

    pub(super) fn assert_same(&self, server: &SqlServer) {
        assert_same(&self.source.contents(), &server.dump(&["db1"]).unwrap(), &Comparison::exact());
    }
}

/// A counter of `SHOW GLOBAL STATUS`.
pub(super) fn status(server: &SqlServer, name: &str) -> u64 {
    let row = server.sql(&format!("SHOW GLOBAL STATUS LIKE '{name}'")).unwrap();
    row.split_whitespace().nth(1).unwrap().parse().unwrap()
}

pub(super) fn wait_for_lock_wait(server: &SqlServer) {
    assert!(wait_until(LIMIT, || status(server, "Innodb_row_lock_current_waits") > 0));
}

/// Opens a transaction, and runs `statements` in it.
pub(super) async fn begin(server: &SqlServer, statements: &str) -> MySqlConnection {
    let mut connection = MySqlConnection::connect(&server.url()).await.unwrap();
    sqlx::raw_sql(AssertSqlSafe(format!("BEGIN; {statements}")))
        .execute(&mut connection)
        .await
        .unwrap();
    connection
}

/// Runs a shell script in the folder of a server.
pub(super) fn shell(server: &SqlServer, script: &str) {
    output_of(
        Command::new("sh").args(["-ec", script]).current_dir(server.folder()).output().unwrap(),
    )
    .unwrap();
}
