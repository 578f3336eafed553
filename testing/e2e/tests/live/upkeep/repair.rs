//! Repairs of rows with TiDB on both sides.

#[path = "../../it/upkeep/repair/cases/mod.rs"]
mod cases;

use anyhow::{Context as _, Result, ensure};

use self::cases::Shop;
use crate::site::{Site, Target};

pub(crate) fn rows_in_tidb(site: &mut Site) -> Result<()> {
    let source = |sql: &str| site.source.client().sql(sql);
    let server = Some(site.client(Target::Tidb));
    let mut shop = Shop::start(&source, super::replica(site, server)?, server)?;
    cases::faults(&mut shop)?;
    cases::rows(&mut shop)?;
    drop(shop);
    the_advice_for_a_destination_without_gc_helps(site)
}

fn the_advice_for_a_destination_without_gc_helps(site: &Site) -> Result<()> {
    let server = site.client(Target::Tidb);
    server.sql("DROP DATABASE shop; DROP DATABASE tidb_binlog")?;
    let mut replica = super::replica(site, Some(server))?;
    replica.start(&["-copy"])?;
    server.sql("DELETE FROM mysql.tidb WHERE variable_name = 'tikv_gc_safe_point'")?;
    replica.http("PUT", "/compare/shop.beats")?;
    replica.wait_for_status(|status| status.to_string().contains("until its GC has run once"))?;
    let log = replica.log();
    let (_, advice) = log.split_once("run there: ").context("no advice")?;
    server.sql(advice.split_inclusive(')').next().context("no statement")?)?;
    replica.ctl("compare", 0).map(drop)
}

/// The exchanges are older than the drainer, so it has no doubt.
pub(crate) fn misplaced_rows(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    source.sql("CREATE DATABASE d")?;
    for (table, partitions) in [
        ("h", "HASH (id) PARTITIONS 2"),
        ("l", "LIST (id) (PARTITION p0 VALUES IN (2), PARTITION p1 VALUES IN (11))"),
        ("r", "RANGE (id) (PARTITION p0 VALUES LESS THAN (9), PARTITION p1 VALUES LESS THAN (99))"),
    ] {
        source.sql(&format!(
            "USE d; CREATE TABLE {table} (id INT PRIMARY KEY, v INT) PARTITION BY {partitions};
             CREATE TABLE plain (id INT PRIMARY KEY, v INT); INSERT plain VALUES (11, 1);
             ALTER TABLE {table} EXCHANGE PARTITION p0 WITH TABLE plain WITHOUT VALIDATION;
             DROP TABLE plain"
        ))?;
    }
    let mysql = site.client(Target::Mysql);
    let mut replica = super::replica(site, Some(mysql))?;
    replica.start(&["-copy", "-repair"])?;
    replica.ctl("compare", 0)?;
    mysql.sql("UPDATE d.h SET v = 2; DELETE FROM d.r")?;
    replica.ctl("compare", 3)?;
    replica.wait_for_repairs(site.source.now()?)?;
    let values = mysql.sql("SELECT v FROM d.h; SELECT v FROM d.l; SELECT v FROM d.r")?;
    ensure!(values == "1\n1\n1\n", "{values}{}", replica.log());
    Ok(())
}
