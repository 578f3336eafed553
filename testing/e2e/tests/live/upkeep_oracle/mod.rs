//! Judges the copies, comparisons and repairs of a drainer. docs/design/tests.md describes it.
//! It uses no code of the programs.
//!
//! ```text
//! generator::upkeep, or a file in testdata/upkeep ── the text of a scenario
//!   └─ player        runs its `steps`
//!      ├─ model      says what may happen: read this first
//!      ├─ checks     compares that with what has happened
//!      └─ world      `source`, `destination` and `drainer`
//! ```

mod checks;
mod connection;
mod destination;
mod drainer;
mod http;
mod model;
mod player;
mod source;
pub(crate) mod steps;
mod world;

use std::num::NonZeroUsize;
use std::ops::Range;

use anyhow::{Context as _, Result, anyhow};
use binlog_e2e::StandIn;
use binlog_testkit::{LoneTidb, Mariadb, Mysql, SqlClient};
use libtest_mimic::Trial;

use self::source::Cluster;
use self::world::World;
use crate::generator::batch::{self, Scenario, Tally};
use crate::generator::upkeep::{Reach, scenario_text};
use crate::site::Site;

const QUICK_SEEDS: Range<u64> = 0..12;
const LONG_SEEDS: Range<u64> = 0..200;
/// A scenario mostly waits for DDL and for the drainer's timers.
const SCENARIOS_AT_ONCE: NonZeroUsize = NonZeroUsize::new(16).unwrap();
const MANY_CONNECTIONS: &str = "--max-connections=1000";
const MARIADB_OPTIONS: [&str; 2] = [MANY_CONNECTIONS, "--debug-no-sync"];
/// MySQL's log threads spin, which takes the processor from the drainers.
const MYSQL_OPTIONS: [&str; 2] = [MANY_CONNECTIONS, "--innodb-log-writer-threads=0"];

/// All scenarios share these servers. Each has its own databases, accounts and drainer.
#[derive(Clone, Copy)]
struct Servers<'a> {
    cluster: Cluster<'a>,
    mysql: SqlClient,
    mariadb: SqlClient,
    tidb: Option<SqlClient>,
}

pub(crate) fn trials_without_a_cluster() -> [Trial; 2] {
    let is_long = std::env::var_os("BINLOG_TEST_LONG").is_some();
    let seeds = if is_long { LONG_SEEDS } else { QUICK_SEEDS };
    [
        crate::trial_with_servers("upkeep_oracle::seeds", || {
            judge_on_stand_in(generated(crate::generator::seeds(seeds)?, Reach::StandIn))
        }),
        crate::trial_with_servers("upkeep_oracle::files", || files().and_then(judge_on_stand_in)),
    ]
}

pub(crate) fn seeds_in_tidb(site: &mut Site, seeds: Range<u64>) -> Result<()> {
    judge_in_tidb(site, &generated(seeds, Reach::Tidb))
}

pub(crate) fn files_in_tidb(site: &mut Site) -> Result<()> {
    judge_in_tidb(site, &files()?)
}

fn generated(seeds: Range<u64>, reach: Reach) -> Vec<Scenario> {
    let scenario =
        |seed| Scenario { name: format!("seed-{seed}"), text: scenario_text(seed, reach) };
    seeds.map(scenario).collect()
}

fn files() -> Result<Vec<Scenario>> {
    batch::files("upkeep", "BINLOG_UPKEEP_FILES")
}

fn judge_on_stand_in(mut scenarios: Vec<Scenario>) -> Result<()> {
    scenarios.retain(|scenario| !scenario.name.starts_with("live-"));
    let stand_in = StandIn::start()?;
    let mysql = Mysql::start_with(&MYSQL_OPTIONS)?;
    let mariadb = Mariadb::start_with(&MARIADB_OPTIONS)?;
    let cluster = Cluster::StandIn(&stand_in);
    let servers = Servers { cluster, mysql: *mysql, mariadb: *mariadb, tidb: None };
    judge_all("upkeep-stand-in", servers, &scenarios)
}

fn judge_in_tidb(site: &Site, scenarios: &[Scenario]) -> Result<()> {
    let mysql = Mysql::start_with(&MYSQL_OPTIONS)?;
    let mariadb = Mariadb::start_with(&MARIADB_OPTIONS)?;
    let tidb = LoneTidb::start(&site.programs)?;
    let servers = Servers {
        cluster: Cluster::Real(&site.source),
        mysql: *mysql,
        mariadb: *mariadb,
        tidb: Some(tidb.client),
    };
    judge_all(&format!("upkeep-{}", site.mode), servers, scenarios)
}

fn judge_all(label: &str, servers: Servers<'_>, scenarios: &[Scenario]) -> Result<()> {
    let at_once = std::env::var("BINLOG_AT_ONCE").map_or(Ok(SCENARIOS_AT_ONCE), |n| n.parse())?;
    batch::judge_all(label, &mut vec![servers; at_once.get()], scenarios, judge)
}

fn judge(servers: &mut Servers<'_>, text: &str) -> Result<Tally> {
    let mut lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let server = match lines.next() {
        Some("into mysql") => Some(servers.mysql),
        Some("into mariadb") => Some(servers.mariadb),
        Some("into tidb") => Some(servers.tidb.context("a TiDB needs a real cluster")?),
        Some("into sqlite") => None,
        _ => return Err(anyhow!("the first line must name the downstream")),
    };
    let mut world = World::create(servers.cluster, server)?;
    let result = player::play(&mut world, lines);
    let result = result.map_err(|error| anyhow!("{error:#}\n\n{}", world.log()));
    let tally = world.remove();
    result.and(tally)
}
