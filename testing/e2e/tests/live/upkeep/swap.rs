//! Swaps in a TiDB destination.

#[path = "../../it/upkeep/swap/copies.rs"]
mod copies;

use anyhow::{Result, ensure};

use self::copies::Copies;
use crate::site::{Site, Target};

pub(crate) fn in_tidb(site: &mut Site) -> Result<()> {
    let source = |sql: &str| site.source.client().sql(sql);
    let server = Some(site.client(Target::Tidb));
    let mut copies = Copies::start(&source, super::replica(site, server)?, server)?;
    source(
        "CREATE DATABASE other; CREATE TABLE other.r (id BIGINT AUTO_RANDOM PRIMARY KEY, n INT);
         INSERT INTO other.r (n) VALUES (1); RENAME TABLE other.r TO shop.r",
    )?;
    copies.replica.wait_for_repairs(site.source.now()?)?;
    copies.sql("USE shop; INSERT INTO r (n) VALUES (2); INSERT INTO log VALUES (5, 'ours')")?;
    let kept = copies.repair("shop.log")?;
    assert_eq!(copies.sql(&format!("SELECT n FROM {kept} ORDER BY n"))?, "1 1 5");

    copies.sql(
        "ALTER TABLE maker ADD UNIQUE KEY own (a);
         ALTER TABLE maker ADD CONSTRAINT boss FOREIGN KEY (n) REFERENCES maker (id);
         CREATE TABLE model (maker INT, FOREIGN KEY (maker) REFERENCES maker (id));
         CREATE DATABASE hidden;
         CREATE TABLE hidden.part (maker INT, FOREIGN KEY (maker) REFERENCES shop.maker (id))",
    )?;
    copies.expect_refusal("shop.maker", "table:part")?;
    copies.sql("DROP DATABASE hidden")?;
    let definitions = "SHOW CREATE TABLE maker; SHOW CREATE TABLE model";
    let before = copies.sql(definitions)?;
    beside_a_reader(&mut copies, &source, "maker", "it is copied")?;
    beside_a_reader(&mut copies, &source, "model", "it is copied")?;
    copies.sql("GRANT PROCESS ON *.* TO copier@'127.0.0.1'")?;
    beside_a_reader(&mut copies, &source, "maker", "its copy waits for a reader")?;
    assert_eq!(copies.sql(definitions)?, before);
    assert_eq!(copies.sql("SELECT n FROM maker ORDER BY id")?, "4 5");
    ensure!(!copies.replica.log().contains("rows are repaired"), "{}", copies.replica.log());
    own_options_stay(&mut copies)
}

fn own_options_stay(copies: &mut Copies<'_>) -> Result<()> {
    copies.sql(
        "DROP TABLE log; CREATE TABLE log (n INT, a TINYTEXT) COMMENT 'ours' AUTO_ID_CACHE 1
         SHARD_ROW_ID_BITS 2 PRE_SPLIT_REGIONS 1 PARTITION BY HASH (n) PARTITIONS 2",
    )?;
    let wanted = copies.sql("SHOW CREATE TABLE log")?.replace("tinytext", "text");
    copies.replica.ctl("copy-table -table shop.log", 0)?;
    assert_eq!(copies.sql("SHOW CREATE TABLE log")?, wanted);
    Ok(())
}

fn beside_a_reader(
    copies: &mut Copies<'_>,
    source: &dyn Fn(&str) -> Result<String>,
    table: &str,
    activity: &str,
) -> Result<()> {
    copies.read(&format!("BEGIN; SELECT * FROM shop.{table}; SELECT SLEEP(0.5)"))?;
    copies.copy_until("shop.maker", activity)?;
    source("UPDATE shop.maker SET n = n + 1")?;
    // This fails unless the rows arrive while the reader is open.
    let delay = copies.longest_delay()?;
    eprintln!("beside a reader of {table}, another table was delayed by {delay:?}");
    copies.read("COMMIT")?;
    copies.expect_end()
}
