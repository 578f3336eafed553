//! Runs the README's quick start verbatim, apart from addresses and timestamps.

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::Manual;
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{Mysql, TidbCluster, TidbPart, TidbPrograms, wait_until};

use crate::site::PATIENCE;

const ORDERS: &str = "SELECT * FROM shop.orders ORDER BY id";
const SHOP: &str = "CREATE DATABASE shop;
    CREATE TABLE shop.orders (id INT PRIMARY KEY, state VARCHAR(10));
    SET cte_max_recursion_depth = 5000;
    INSERT INTO shop.orders
    WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000)
    SELECT i, IF(i > 4600, 'open', 'sent') FROM n";

pub(crate) fn follow(programs: &TidbPrograms) -> Result<()> {
    let mut cluster = TidbCluster::without_tidb(programs, false)?;
    cluster.start(TidbPart::Tidb)?;
    let (tidb, mysql) = (cluster.client(), Mysql::start()?);
    tidb.sql(SHOP)?;
    let orders = tidb.sql(ORDERS)?;
    let mut manual = Manual::read()?;
    manual.replace("10.0.0.1:2379", cluster.pd_address());
    for name in ["10.0.0.5:4000", "tidb:4000"] {
        manual.replace(name, format!("127.0.0.1:{}", tidb.port()));
    }
    let mut pump = manual.start("README", "pump -capture", "pump is online")?;

    // The README refers to this page for the accounts and the configuration file.
    let guide = std::fs::read_to_string(testdata_dir().join("../docs/replicate/first-replica.md"))?
        .replace("10.0.0.9", "127.0.0.1")
        .replace("3306", &mysql.port().to_string());
    let mut blocks = guide.split("```").skip(1).step_by(2).filter_map(|it| it.split_once('\n'));
    let mut next_block = || Ok::<_, anyhow::Error>(blocks.next().context("too few blocks")?.1);
    tidb.sql(next_block()?)?;
    mysql.sql(next_block()?)?;
    manual.write("drainer.toml", next_block()?)?;
    let mut drainer = manual.start("README", "drainer", "the table is equal")?;
    manual.run("README", "binlogctl compare", "1 equal, 0 repaired, 0 different")?;
    ensure!(mysql.sql(ORDERS)? == orders, "the initial load is incomplete");

    let mistake = tidb.sql(
        "DELETE FROM shop.orders WHERE state = 'open';
         SELECT JSON_EXTRACT(@@tidb_last_txn_info, '$.commit_ts')",
    )?;
    let remaining = tidb.sql(ORDERS)?;
    let replica_has = |rows: &str| {
        wait_until(PATIENCE / 10, || mysql.sql(ORDERS).is_ok_and(|found| found == rows))
    };
    ensure!(replica_has(&remaining), "the DELETE does not arrive:\n{}", drainer.output());
    manual.alias("470641433747128323", mistake.trim());
    manual.alias("470641465204408321", cluster.now()?);
    manual.follow("README", "reparo rescue")?;
    manual.follow("README", "-incident")?;
    ensure!(tidb.sql(ORDERS)? == orders, "the rescue has not restored the orders");
    ensure!(replica_has(&orders), "the rescue does not arrive:\n{}", drainer.output());
    for process in [&mut drainer, &mut pump] {
        ensure!(process.stop(PATIENCE)?.success(), "{}", process.output());
    }
    Ok(())
}
