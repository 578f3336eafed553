//! Repairs of rows. The live test runs the same cases with TiDB on both sides.

mod cases;

use anyhow::Result;
use binlog_e2e::StandIn;
use binlog_testkit::{Mariadb, Mysql, SqlClient};

use self::cases::Shop;

fn with_shop(server: Option<SqlClient>, cases: impl Fn(&mut Shop<'_>) -> Result<()>) -> Result<()> {
    let source = StandIn::start()?;
    cases(&mut Shop::start(&|sql| source.sql(sql), source.replica(server)?, server)?)
}

#[test]
fn rows_are_repaired_in_sqlite() -> Result<()> {
    with_shop(None, cases::rows)
}

#[test]
fn rows_are_repaired_in_mariadb() -> Result<()> {
    let server = Mariadb::start()?;
    with_shop(Some(*server), cases::rows)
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
