//! A rescue without a snapshot of the old rows restores them into a scratch database first.

use anyhow::Result;
use binlog_e2e::{Shell, StandIn, printed_command};

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_rescue_that_rebuilds_a_table_from_the_binlogs_keeps_its_plan() -> Result<()> {
    let (tidb, shell) = (StandIn::with_pump_flags(1, &[])?, Shell::new()?);
    let pd = tidb.pd_url().replace("http", "pd");
    tidb.sql(
        "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY, n INT);
         INSERT INTO shop.t SELECT seq, seq FROM shop.seq_1_to_60",
    )?;
    let list = format!("reparo rescue -from {pd} -live {} -start {}", tidb.url(), tidb.now());
    tidb.sql("TRUNCATE TABLE shop.t")?;
    let listed = shell.run(&list, 0)?;
    let command = printed_command(&listed, "reparo rescue", "-incident")?;

    let verdict = shell.run(&format!("{command} -yes"), 0)?;
    assert!(verdict.contains("rebuilt from the binlogs"), "{verdict}");
    let query =
        "SELECT SUM(n), (SELECT COUNT(*) FROM tidb_binlog_reparo.rescue_plans_1) FROM shop.t";
    assert_eq!(tidb.client().sql(query)?.trim(), "1830\t1");
    Ok(())
}
