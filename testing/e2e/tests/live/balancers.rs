//! The programs reach two TiDB servers through a balancer that has faults.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::BalancerFault::{Delay, Move, Silence};
use binlog_testkit::wait_until;

use crate::node::Node;
use crate::site::{PATIENCE, Site, Target};
use crate::two_servers::TwoServers;

const SHOP: &str = "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY, v TEXT); \
                    INSERT INTO shop.t VALUES (1, 'a'), (2, 'b')";

/// The write is late for the drainer that has sent it, and then for that one's successor.
pub(crate) fn a_late_write_never_wins(site: &mut Site) -> Result<()> {
    let TwoServers { balancer, .. } = &TwoServers::of(site.second_cluster())?;
    let config = format!(
        "initial-commit-ts = {}\n[syncer]\ndb-type = 'tidb'\n[syncer.to]\nhost = '127.0.0.1'\n\
         port = {}\nuser = 'root'\nread-timeout = '8s'",
        site.source.now()?,
        balancer.client.port()
    );
    site.drainers.push((Target::Tidb, Node::start("drainer", &site.source.pd_url(), &config)?));
    let source = site.source.client();
    source.sql(SHOP)?;
    site.expect_replicas()?;
    for (faults, is_killed) in [(1, false), (2, true)] {
        balancer.plan(Delay(Duration::from_secs(30)), "'late'");
        source.sql("UPDATE shop.t SET v = 'late'")?;
        std::thread::sleep(Duration::from_secs(5));
        if is_killed {
            site.drainers[0].1.restart()?;
        }
        source.sql("UPDATE shop.t SET v = 'newer'")?;
        site.expect_replicas()?;
        ensure!(balancer.faults() < faults, "the write was not overtaken");
        ensure!(wait_until(PATIENCE, || balancer.faults() == faults), "no write was delayed");
        site.expect_replicas()?;
    }
    Ok(())
}

pub(crate) fn a_moved_session_fails_the_undo(site: &mut Site) -> Result<()> {
    let TwoServers { balancer, .. } = &TwoServers::of(&site.source)?;
    let source = site.source.client();
    source.sql(SHOP)?;
    let before = site.source.now()?;
    source.sql("TRUNCATE shop.t")?;
    let range = [format!("-after-tso={before}"), format!("-stop={}", site.source.now()?)];
    let events = site.reparo("restore", &[&range[0], &range[1], "-format=json"])?;
    let line = events.lines().rfind(|line| line.contains("TRUNCATE")).context("no DDL")?;
    let event: serde_json::Value = serde_json::from_str(line)?;
    let flags = [
        format!("-txn={}", event["commit_ts"].as_str().context("no commit_ts")?),
        format!("-into={}", balancer.client.url()),
        "-with-ddl".to_owned(),
    ];
    balancer.plan(Move, "FROM `shop`.`t`");
    let first_run = format!("{:?}", site.reparo("undo", &flags));
    ensure!(balancer.faults() == 1 && first_run.contains("snapshot is lost"), "{first_run}");
    site.reparo("undo", &flags)?;
    ensure!(source.sql("SELECT COUNT(*) FROM shop.t")?.trim() == "2", "rows are missing");
    Ok(())
}

pub(crate) fn a_first_copy_outlasts_the_faults(site: &mut Site) -> Result<()> {
    let TwoServers { balancer, .. } = &TwoServers::of(&site.source)?;
    for (faults, fault) in [(1, Silence), (2, Move)] {
        site.clear()?;
        site.source.client().sql(SHOP)?;
        balancer.plan(fault, "FROM `shop`.`t`");
        let config = format!(
            "copy = true\n[source]\nurl = '{}'\n[syncer.to]\nhost = '127.0.0.1'\nport = {}\n\
             user = 'root'",
            balancer.client.url(),
            site.client(Target::Mysql).port()
        );
        site.drainers
            .push((Target::Mysql, Node::start("drainer", &site.source.pd_url(), &config)?));
        site.expect_replicas()?;
        ensure!(balancer.faults() == faults, "{fault:?} has not happened");
    }
    Ok(())
}
