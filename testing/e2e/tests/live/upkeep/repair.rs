//! Repairs of rows with TiDB on both sides.

#[path = "../../it/upkeep/repair/cases/mod.rs"]
mod cases;

use anyhow::{Context as _, Result};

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
