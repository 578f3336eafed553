//! Repairs of rows. The live test runs the same cases with TiDB on both sides.

mod cases;
mod source;

use anyhow::Result;
use binlog_e2e::StandIn;
use binlog_testkit::{Mariadb, Mysql, SqlClient};

use self::cases::Shop;

fn with_shop(server: Option<SqlClient>, cases: impl Fn(&mut Shop<'_>) -> Result<()>) -> Result<()> {
    let source = StandIn::start()?;
    cases(&mut Shop::start(&|sql| source.sql(sql), source.replica(server)?, server)?)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn rows_are_repaired_in_sqlite() -> Result<()> {
    with_shop(None, cases::rows)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn rows_are_repaired_in_mariadb() -> Result<()> {
    let server = Mariadb::start()?;
    with_shop(Some(*server), cases::rows)
}

#[test]
#[ignore = "needs a hundred pauses"]
fn the_search_for_refused_rows_ends_and_later_batches_are_repaired() -> Result<()> {
    let source = StandIn::start()?;
    source.sql(
        "CREATE DATABASE d; USE d; CREATE TABLE t (id INT PRIMARY KEY);
         INSERT INTO t SELECT seq FROM seq_1_to_600",
    )?;
    let server = Mariadb::start()?;
    let mut replica = source.replica(Some(*server))?;
    replica.start(&["-copy", "-repair"])?;
    server.sql(
        "DELETE FROM d.t; CREATE TRIGGER d.own BEFORE INSERT ON d.t FOR EACH ROW
         SET NEW.id = IF(NEW.id = 9 OR NEW.id > 200, NEW.id, NULL)",
    )?;
    let output = replica.ctl("compare", 3)?;
    let repaired = format!("has repaired {} of", server.sql("SELECT COUNT(*) FROM d.t")?.trim());
    super::expect_all(&output, &["not repaired", &repaired])?;
    replica.wait_for("the downstream has refused 50 rows")?;
    assert_eq!(server.sql("SELECT COUNT(*) FROM d.t WHERE id = 9 OR id > 450")?, "151\n");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_mostly_wrong_table_that_cannot_be_copied_is_repaired_by_rows() -> Result<()> {
    let source = StandIn::start()?;
    source.sql(
        "CREATE DATABASE d; USE d; CREATE TABLE t (id INT PRIMARY KEY);
         INSERT INTO t SELECT seq FROM seq_1_to_1100",
    )?;
    let server = Mariadb::start()?;
    let mut replica = source.replica(Some(*server))?;
    replica.start(&["-copy", "-repair"])?;
    server.sql(
        "USE d; DELETE FROM t WHERE id > 1; ALTER TABLE t ADD own INT; UPDATE t SET own = 7",
    )?;
    replica.ctl("compare", 3)?;
    replica.wait_for_status(|status| status.to_string().contains("a copy would lose"))?;
    replica.http("PUT", "/compare/d.t")?;
    replica.wait_for_repairs(source.last_commit())?;
    assert_eq!(server.sql("SELECT COUNT(*), SUM(own) FROM d.t")?, "1100\t7\n");
    Ok(())
}

#[test]
#[ignore = "waits for locks and for late commits"]
fn a_repair_withstands_faults() -> Result<()> {
    let server = Mariadb::start()?;
    with_shop(Some(*server), cases::faults)?;
    // The proxy must read the statements.
    let server = Mysql::start_with(&["--tls-version="])?;
    with_shop(Some(*server), |shop| cases::faults(shop).and_then(|()| cases::rows(shop)))
}
