//! Follows docs/replicate/first-replica.md, and compares what the page shows.

use anyhow::{Result, bail, ensure};
use binlog_e2e::{Manual, StandIn};
use binlog_testkit::Mariadb;
use binlog_testkit::fixtures::testdata_dir;

use crate::change_feed::LIMIT;

const PAGE: &str = "first-replica";

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_replica_is_copied_and_equal() -> Result<()> {
    let source = StandIn::start()?;
    source.sql(
        "CREATE DATABASE shop; USE shop;
         CREATE TABLE orders (id INT PRIMARY KEY, state VARCHAR(10));
         INSERT INTO orders SELECT seq, 'paid' FROM seq_1_to_5000",
    )?;
    let destination = Mariadb::start()?;
    let page = std::fs::read_to_string(testdata_dir().join("../docs/replicate/first-replica.md"))?;
    let blocks = page.split("```").skip(1).step_by(2);
    let blocks: Vec<&str> = blocks.filter_map(|block| Some(block.split_once('\n')?.1)).collect();
    let [in_source, in_destination, config, ..] = blocks[..] else { bail!("{blocks:?}") };
    source.client().sql(in_source)?;
    destination.sql(in_destination)?;

    let mut manual = Manual::read()?;
    let config = config.replace("10.0.0.9", "127.0.0.1");
    manual.write("drainer.toml", &config.replace("3306", &destination.port().to_string()))?;
    manual.alias("10.0.0.1:2379", source.pd_url().replace("http://", ""));
    manual.alias("10.0.0.5:4000", format!("127.0.0.1:{}", source.port()));
    let mut drainer = manual.follow_until(PAGE, "drainer", "the table is equal")?;
    source.sql("DELETE FROM shop.orders WHERE id = 4711")?;
    manual.follow_rest(PAGE)?;
    ensure!(drainer.stop(LIMIT)?.success(), "{}", drainer.output());
    assert_eq!(destination.dump(&["shop"])?, source.client().dump(&["shop"])?);
    Ok(())
}
