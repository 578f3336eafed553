//! Repairs of rows with TiDB on both sides.

#[path = "../../it/upkeep/repair/cases/mod.rs"]
mod cases;

use anyhow::Result;

use self::cases::Shop;
use crate::site::{Site, Target};

pub(crate) fn rows_in_tidb(site: &mut Site) -> Result<()> {
    let source = |sql: &str| site.source.client().sql(sql);
    let server = Some(site.client(Target::Tidb));
    let mut shop = Shop::start(&source, super::replica(site, server)?, server)?;
    cases::faults(&mut shop)?;
    cases::rows(&mut shop)
}
