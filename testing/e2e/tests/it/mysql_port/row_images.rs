//! Rows for which a real TiDB has logged only some values: tables with virtual columns, and writes
//! during a DROP COLUMN.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::{BinlogServer, Mariadb, SqlServer};

use super::event_oracle::{RECORDING, decode, drained};
use crate::table_copy::{point, replayed};

const FILE: &str = "tidb-bin.000001";
const HIDE: &str = "-mysql-hide-virtual-columns";

/// The tables in which an image lacks a column.
fn with_partial_images(server: &BinlogServer) -> Result<Vec<String>> {
    let mut tables = BTreeSet::new();
    let mut columns = 0;
    for line in decode(&server.dir().join(FILE))?.lines() {
        let mut images = line.split(" WHERE").flat_map(|part| part.split(" SET")).skip(1);
        if let Some((_, definitions)) = line.split_once("Columns(") {
            columns = definitions.matches('`').count() / 2;
        } else if images.any(|image| image.matches(" @").count() != columns) {
            tables.insert(line.split('`').nth(3).context("no table")?.to_owned());
        }
    }
    ensure!(columns > 0, "the file has no rows");
    Ok(tables.into_iter().collect())
}

/// Each line of `expected` has a table and its rows.
fn expect_rows(replica: &SqlServer, expected: &str) -> Result<()> {
    for line in expected.lines() {
        let (table, rows) = line.trim().split_once(": ").context("no rows")?;
        let found = replica.sql(&format!("SELECT * FROM images.{table} ORDER BY id"))?;
        assert_eq!(found.trim().replace('\t', " ").replace('\n', ", "), rows, "{table}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_mysql_replica_finds_all_rows_and_computes_virtual_values() -> Result<()> {
    let system = replayed(RECORDING).await;
    let mut server = drained(&system, "images", &[])?;
    assert_eq!(with_partial_images(&server)?, ["keyless", "shrinks_keyless", "two_keys"]);
    ensure!(server.drainer.log().contains("no values for the virtual columns of `images`.`keyed`"));
    let replica = BinlogServer::mysql()?;
    server.lead(&replica)?;
    server.wait_for(&replica, point(RECORDING, "end"))?;
    expect_rows(
        &replica,
        "keyed FORCE INDEX (v) WHERE v > 0: 1 15 16 w15 32, 3 30 31 w30 62
         keyed FORCE INDEX (w) WHERE w = 'w15': 1 15 16 w15 32
         keyless FORCE INDEX (v) WHERE v > 0: 1 15 16 1, 3 35 36 3
         two_keys FORCE INDEX (v) WHERE v > 0: 1 15 16, 3 30 31
         shrinks_keyed: 1 12, 3 32, 4 42
         shrinks_keyless: 1 12, 3 32, 4 42",
    )?;

    let full = drained(&system, "images", &["-mysql-full-images"])?;
    assert_eq!(with_partial_images(&full)?, [""; 0]);
    assert_eq!(full.sql("SELECT @@gtid_executed")?, server.sql("SELECT @@gtid_executed")?);
    server.drainer.expect_refusal(&[HIDE], "Give it new directories")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn mariadb_follows_without_virtual_columns() -> Result<()> {
    let system = replayed(RECORDING).await;
    let server = drained(&system, "images", &[HIDE])?;
    assert_eq!(with_partial_images(&server)?, ["shrinks_keyless"]);
    // A limit in the manual: MariaDB needs every old value to find a keyless row.
    let replica = Mariadb::start_with(&["--replicate-ignore-table=images.shrinks_keyless"])?;
    let end = server.dir().join(FILE).metadata()?.len();
    let waited = replica.sql(&format!(
        "CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {}, MASTER_USER = 'repl',
           MASTER_PASSWORD = 'secret', MASTER_LOG_FILE = '{FILE}', MASTER_USE_GTID = no;
         START SLAVE;
         SELECT MASTER_POS_WAIT('{FILE}', {end}, 120) >= 0",
        server.port
    ))?;
    ensure!(waited == "1\n", "{}", replica.sql("SHOW SLAVE STATUS")?);
    expect_rows(
        &replica,
        "keyed: 1 15 32, 3 30 62
         keyless: 1 15 1, 3 35 3
         two_keys: 1 15, 3 30
         shrinks_keyed: 1 12, 3 32, 4 42",
    )
}
