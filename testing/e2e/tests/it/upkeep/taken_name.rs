//! The source creates a table under a name that has the user's rows in the destination.

use std::path::Path;

use anyhow::{Context, Result};
use binlog_e2e::StandIn;
use binlog_sql_client::{Destination, Session};
use binlog_testkit::{Mariadb, Replica};

const COLUMNS: &str = "(id INT PRIMARY KEY, v INT, twice INT AS (2 * v))";
const OWN_ROWS: &str = "(id, v) VALUES (1, 111), (2, 222)";
const TAKE_NAME: &str = "CREATE TABLE d.t (id INT PRIMARY KEY, v INT);
    INSERT INTO d.t VALUES (1, 1)";

/// Returns each value of the result on a line.
fn sqlite(file: &Path, sql: &str) -> Result<String> {
    tokio::runtime::Runtime::new()?.block_on(async {
        let mut session = Session::open(&Destination::Sqlite(file.to_owned())).await?;
        let rows = session.fetch_texts(sql).await?;
        session.close().await;
        Ok(rows.into_iter().flatten().flatten().map(|value| value + "\n").collect())
    })
}

fn catch_up(source: &StandIn, replica: &Replica) -> Result<()> {
    replica.wait_for_status(|status| status["LastTS"].as_u64() >= Some(source.last_commit().raw()))
}

/// Kills the drainer as soon as it has saved the rows, and lets the source destroy them. Returns
/// the name of the saved table.
fn crash_and_destroy(source: &StandIn, replica: &mut Replica) -> Result<String> {
    replica.wait_for("the earlier rows of a new table are saved")?;
    let log = replica.log();
    let (_, rest) = log.split_once("replaced_").context("the log names no table")?;
    let time: String = rest.chars().take_while(char::is_ascii_digit).collect();
    replica.start(&[])?;
    source.sql("TRUNCATE TABLE d.t; DROP TABLE d.t")?;
    catch_up(source, replica)?;
    Ok(format!("tidb_binlog.replaced_{time}_t"))
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_server_saves_the_rows_first_or_the_drainer_stops() -> Result<()> {
    let source = StandIn::start()?;
    let server = Mariadb::start()?;
    source.sql("CREATE DATABASE d; CREATE TABLE d.other (id INT PRIMARY KEY)")?;
    let mut replica = source.replica(Some(*server))?;
    replica.start(&["-copy"])?;
    // A MERGE table cannot be saved.
    server.sql(&format!(
        "USE d; CREATE TABLE part (id INT, v INT) ENGINE MyISAM; INSERT INTO part {OWN_ROWS};
         CREATE TABLE t (id INT, v INT) ENGINE MERGE UNION (part) INSERT_METHOD LAST"
    ))?;
    source.sql(TAKE_NAME)?;
    replica.wait_for("Rename or empty that table")?;
    replica.wait_for("drainer has stopped")?;
    assert_eq!(server.sql("SHOW TABLES FROM tidb_binlog LIKE 'replaced%'")?, "");
    assert_eq!(server.sql("SELECT v FROM d.part")?, "111\n222\n");

    server.sql(&format!(
        "USE d; DROP TABLE t, part; CREATE TABLE t {COLUMNS}; INSERT INTO t {OWN_ROWS}"
    ))?;
    replica.start(&[])?;
    let saved = crash_and_destroy(&source, &mut replica)?;
    assert_eq!(server.sql("SHOW TABLES FROM d")?, "other\n");
    assert_eq!(server.sql(&format!("SELECT v FROM {saved} ORDER BY id"))?, "111\n222\n");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn sqlite_saves_the_rows_first() -> Result<()> {
    let source = StandIn::start()?;
    source.sql("CREATE DATABASE d; CREATE TABLE d.other (id INT PRIMARY KEY)")?;
    let mut replica = source.replica(None)?;
    replica.start(&["-copy"])?;
    let file = replica.file();
    sqlite(&file, &format!("CREATE TABLE `d.t` {COLUMNS}; INSERT INTO `d.t` {OWN_ROWS}"))?;
    source.sql(TAKE_NAME)?;
    let saved = crash_and_destroy(&source, &mut replica)?;
    assert_eq!(sqlite(&file, &format!("SELECT v FROM `{saved}` ORDER BY id"))?, "111\n222\n");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_table_that_has_left_the_filter_is_named_until_it_makes_way() -> Result<()> {
    let source = StandIn::start()?;
    source.sql(&format!("CREATE DATABASE d; {TAKE_NAME}; INSERT INTO d.t VALUES (2, 2)"))?;
    let mut replica = source.replica(None)?;
    replica.syncer += "ignore-table = [{ db-name = 'd', tbl-name = 'attic' }]";
    replica.start(&["-copy"])?;
    source.sql("RENAME TABLE d.t TO d.attic")?;
    catch_up(&source, &replica)?;
    replica.start(&[])?;
    replica.wait_for_status(|status| status["TablesInDoubt"][0]["cause"] == "outdated")?;
    source.sql(TAKE_NAME)?;
    replica.wait_for_repairs(source.last_commit())?;
    assert_eq!(sqlite(&replica.file(), "SELECT v FROM `d.t`")?, "1\n");
    Ok(())
}
