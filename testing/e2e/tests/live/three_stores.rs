//! Captures from three TiKV stores while regions split and merge, and while a store is killed.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use binlog_testkit::{SqlClient, TidbPrograms, free_port, wait_until};

use crate::bank::Bank;
use crate::replicate::restore;
use crate::site::{Mode, PATIENCE, Site, Target};

pub(crate) fn capture_follows_the_regions(programs: &TidbPrograms, mode: Mode) -> Result<()> {
    let mut site = Site::with_pumps(programs, mode, 1)?;
    let source = site.source.client();
    let ports = [(); 2].map(|()| [free_port(), free_port()]);
    let _second = site.source.start_store("second", ports[0])?;
    let mut third = site.source.start_store("third", ports[1])?;
    // Merging the empty regions first leaves PD fewer to replicate.
    set_pd(source, "schedule.split-merge-interval", "'1s'")?;
    set_pd(source, "replication.max-replicas", "3")?;
    let start = site.source.now()?;
    site.start_drainers(&[Target::Mysql], start)?;
    let bank = Bank::open(source)?;
    wait_for(source, "three replicas of each region", || has_three_replicas(source))?;

    eprintln!("splitting the accounts");
    set_pd(source, "schedule.split-merge-interval", "'1h'")?;
    source
        .sql("SPLIT TABLE bank.accounts BY (10), (20), (30), (40), (50), (60), (70), (80), (90)")?;
    let split = leaders(source)?.len();
    ensure!(split >= 10, "the accounts have {split} regions");
    let has_three_leaders = || Ok(BTreeSet::from_iter(leaders(source)?).len() == 3);
    wait_for(source, "a leader in each store", has_three_leaders)?;
    bank.work()?;

    eprintln!("kill -9 of a store");
    third.kill9();
    bank.work()?;
    let without_a_store = site.source.now()?;
    let _third = site.source.start_store("third", ports[1])?;

    eprintln!("merging the accounts");
    set_pd(source, "schedule.split-merge-interval", "'1s'")?;
    wait_for(source, "merges", || Ok(leaders(source)?.len() <= split / 2))?;
    bank.work()?;
    let commits = bank.close()?;
    site.expect_replicas()?;
    site.drainers.clear();
    eprintln!("{commits} transfers");
    restore(&site, Target::Mysql, start, without_a_store)
}

fn set_pd(source: SqlClient, option: &str, value: &str) -> Result<()> {
    source.sql(&format!("SET CONFIG pd `{option}` = {value}")).map(drop)
}

/// The store of the leader of each region of the accounts.
fn leaders(source: SqlClient) -> Result<Vec<String>> {
    const LEADER_STORE_ID: usize = 4;
    let regions = source.sql("SHOW TABLE bank.accounts REGIONS")?;
    Ok(regions
        .lines()
        .filter_map(|row| Some(row.split('\t').nth(LEADER_STORE_ID)?.into()))
        .collect())
}

fn has_three_replicas(source: SqlClient) -> Result<bool> {
    let sql = "SELECT region_id FROM information_schema.tikv_region_peers GROUP BY region_id \
               HAVING SUM(NOT is_learner) < 3";
    Ok(source.sql(sql)?.is_empty())
}

fn wait_for(source: SqlClient, what: &str, is_done: impl Fn() -> Result<bool>) -> Result<()> {
    let is_done = || source.sql("DO SLEEP(1)").is_ok() && is_done().unwrap_or(false);
    ensure!(wait_until(PATIENCE, is_done), "PD has not brought about {what}");
    Ok(())
}
