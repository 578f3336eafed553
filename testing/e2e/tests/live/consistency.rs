//! The oracle of `-c 1`. Readers watch three replicas of the bank, while their drainers and their
//! connections are killed. TiDB's own snapshots must have the states that the readers have seen.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::{checkpoint, connect};
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{FarServer, Mariadb, SqlClient, wait_until};
use binlog_types::Ts;
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, Row as _};
use tokio::runtime::Runtime;

use crate::bank::Bank;
use crate::node::Node;
use crate::site::{PATIENCE, Site, Target, expect_contents};

const ROUNDS: u32 = 6;
/// Keeps statements and COMMITs on their way while a drainer is killed.
const ROUND_TRIP: Duration = Duration::from_millis(10);
/// One statement reads one snapshot.
const STATE: &str = "CONCAT_WS(' ',
    (SELECT SUM(CRC32(CONCAT(id, '/', balance))) FROM bank.accounts),
    (SELECT COUNT(*) FROM bank.transfers), (SELECT COUNT(*) FROM bank.letters USE INDEX (n)))";
/// Arrives in chunks.
const LARGE: &str = "INSERT bank.letters (text) SELECT REPEAT('x', 60000) FROM bank.accounts";

struct Replica {
    server: SqlClient,
    drainer: Node,
}

fn config(server: SqlClient, after: Ts, workers: u32) -> String {
    let port = server.port();
    format!(
        "initial-commit-ts = {after}\n[syncer]\nworker-count = {workers}\n\
         [syncer.to]\nhost = '127.0.0.1'\nport = {port}\nuser = 'root'"
    )
}

impl Replica {
    fn start(site: &Site, server: SqlClient, after: Ts) -> Result<Self> {
        let far = FarServer::before(server, ROUND_TRIP)?.client();
        let drainer = Node::start("drainer", &site.source.pd_url(), &config(far, after, 1))?;
        Ok(Replica { server, drainer })
    }

    fn wait_for(&mut self, position: Ts) -> Result<()> {
        let has_arrived = |_: &_| checkpoint(&self.server) >= Some(position.raw());
        self.drainer.process.wait_for(PATIENCE, "checkpoint", has_arrived)
    }

    fn exceptions(&self) -> Result<Value> {
        let mut status: Value = serde_json::from_str(&self.drainer.get("status")?)?;
        let exceptions = status["ConsistencyExceptions"].take();
        ensure!(status["Consistent"] == (exceptions == json!([])), "{status}");
        Ok(exceptions)
    }

    fn wait_for_exceptions(&self, names: &[&str]) -> Result<()> {
        let has_them = || self.exceptions().is_ok_and(|found| found == json!(names));
        ensure!(wait_until(PATIENCE / 10, has_them), "{} instead of {names:?}", self.exceptions()?);
        Ok(())
    }

    /// Only the reader's session has a database.
    fn kill_sessions(&self) -> Result<()> {
        let sessions = "SELECT ID FROM information_schema.PROCESSLIST \
                        WHERE USER = 'root' AND DB IS NULL AND ID <> CONNECTION_ID()";
        for id in self.server.sql(sessions)?.lines() {
            // The session may have ended by itself.
            let _ = self.server.sql(&format!("KILL {id}"));
        }
        Ok(())
    }
}

pub(crate) fn under_kills(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let mariadb = Mariadb::start()?;
    let servers = [*mariadb, site.client(Target::Mysql), site.client(Target::Tidb)];
    let start = site.source.now()?;
    let mut replicas: Vec<Replica> =
        servers.iter().map(|server| Replica::start(site, *server, start)).collect::<Result<_>>()?;
    let bank = Bank::open(source)?;
    source.sql(
        "CREATE TABLE bank.letters (id INT PRIMARY KEY AUTO_INCREMENT, n INT, text TEXT, KEY (n))",
    )?;
    bank.work()?;
    let created = site.source.now()?;
    replicas.iter_mut().try_for_each(|replica| replica.wait_for(created))?;

    let stops = &AtomicBool::new(false);
    let runtime = &Runtime::new()?;
    let seen = std::thread::scope(|scope| {
        let readers =
            servers.map(|server| scope.spawn(move || runtime.block_on(watch(server, stops))));
        let result = disturb(site, bank, &mut replicas);
        stops.store(true, Ordering::Relaxed);
        result.map(|()| readers.map(|reader| reader.join().expect("a reader does not panic")))
    })?;

    let truth = source.dump_all()?;
    for (replica, states) in replicas.iter().zip(seen) {
        let version = replica.server.sql("SELECT VERSION()")?;
        let states = states.context(version.clone())?;
        ensure!(states.len() > ROUNDS as usize, "the reader has seen too little of {version}");
        let at = |position| format!("SET tidb_snapshot = '{position}'; SELECT {STATE};");
        let expected = source.sql(&states.keys().map(at).collect::<String>())?;
        ensure!(expected.lines().count() == states.len(), expected);
        for ((position, state), expected) in states.iter().zip(expected.lines()) {
            ensure!(state == expected, "at {position}, {version} had {state}, not {expected}");
        }
        eprintln!("{} states of {} are the source's", states.len(), version.trim());
        expect_contents(&replica.server, &truth)?;
    }
    Ok(())
}

fn disturb(site: &Site, bank: Bank, replicas: &mut [Replica]) -> Result<()> {
    for round in 0..ROUNDS {
        if round % 3 == 1 {
            site.source.client().sql(LARGE)?;
        } else {
            bank.work()?;
        }
        for replica in replicas.iter_mut() {
            replica.drainer.ensure_running()?;
            if round % 2 == 0 {
                replica.drainer.restart()?;
            } else {
                replica.kill_sessions()?;
            }
        }
        bank.work()?;
        let now = site.source.now()?;
        for replica in replicas.iter_mut() {
            replica.wait_for(now)?;
            ensure!(replica.exceptions()? == json!([]), "{}", replica.exceptions()?);
        }
    }
    bank.close()?;
    let end = site.source.now()?;
    replicas.iter_mut().try_for_each(|replica| replica.wait_for(end))
}

/// Returns the states by their positions. A position never falls, and has only one state.
async fn watch(server: SqlClient, stops: &AtomicBool) -> Result<BTreeMap<u64, String>> {
    let mut session = connect(server).await?;
    sqlx::raw_sql("USE bank").execute(&mut session).await?;
    let page = std::fs::read_to_string(testdata_dir().join("../docs/replicate/consistency.md"))?;
    let position = page.split("```").find_map(|block| block.strip_prefix("sql"));
    let query = format!("SELECT CAST(({}) AS UNSIGNED), {STATE}", position.context("no query")?);
    let mut states = BTreeMap::new();
    while !stops.load(Ordering::Relaxed) {
        let row = sqlx::raw_sql(AssertSqlSafe(query.as_str())).fetch_one(&mut session).await?;
        let position: u64 = row.try_get(0)?;
        let state: String = row.try_get_unchecked(1)?;
        ensure!(states.keys().next_back() <= Some(&position), "the position falls to {position}");
        let first = states.entry(position).or_insert_with(|| state.clone());
        ensure!(*first == state, "{position} has two states: {first}, and {state}");
        tokio::time::sleep(Duration::from_millis(30)).await;
    }
    Ok(states)
}

/// A lock in the destination keeps each exception in force until the test has seen it.
pub(crate) fn exceptions(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let server = site.client(Target::Mysql);
    let start = site.source.now()?;
    let mut replica = Replica::start(site, server, start)?;
    source.sql("CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, v INT)")?;
    replica.wait_for(site.source.now()?)?;
    let runtime = Runtime::new()?;
    let mut holder = runtime.block_on(connect(server))?;
    let mut hold = |sql: &'static str| runtime.block_on(sqlx::raw_sql(sql).execute(&mut holder));

    hold("LOCK TABLES d.t READ")?;
    source.sql("ALTER TABLE d.t ADD w INT")?;
    replica.wait_for_exceptions(&["ddl"])?;
    hold("UNLOCK TABLES")?;
    replica.wait_for(site.source.now()?)?;
    replica.wait_for_exceptions(&[])?;

    replica.drainer.restart_with(&config(server, start, 4))?;
    replica.wait_for_exceptions(&["parallel"])?;
    hold("ALTER TABLE d.t MODIFY v TINYINT; LOCK TABLES d.t READ")?;
    source.sql("INSERT d.t VALUES (1, 1000, 0)")?;
    replica.drainer.restart_with(&config(server, start, 1))?;
    replica.wait_for_exceptions(&["earlier-run"])?;
    hold("UNLOCK TABLES")?;
    replica.wait_for_exceptions(&["doubt"])
}

/// A clean stop does not mend what a killed parallel run has left ahead of the checkpoint.
pub(crate) fn stop_behind_a_killed_run(site: &mut Site) -> Result<()> {
    let server = site.client(Target::Mysql);
    let parallel = config(server, site.source.now()?, 4);
    let drainer = Node::start("drainer", &site.source.pd_url(), &parallel)?;
    let mut replica = Replica { server, drainer };
    let stops_consistent = |replica: &mut Replica| -> Result<bool> {
        replica.drainer.process.stop(PATIENCE)?;
        Ok(server.sql("SELECT * FROM tidb_binlog.checkpoint")?.contains(r#""consistent":true"#))
    };
    replica.wait_for(site.source.now()?)?;
    for pump in &mut site.pumps {
        pump.process.kill9();
    }
    replica.drainer.restart()?;
    replica.drainer.process.wait_for_output("replicating", PATIENCE)?;
    ensure!(!stops_consistent(&mut replica)?, "the drainer cannot have caught up");

    site.pumps.iter_mut().try_for_each(Node::restart)?;
    replica.drainer.restart()?;
    replica.wait_for_exceptions(&["parallel"])?;
    ensure!(stops_consistent(&mut replica)?, "the drainer has caught up");
    Ok(())
}

pub(crate) fn limit_of_tidb(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let server = site.client(Target::Tidb);
    let start = site.source.now()?;
    source.sql(
        "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, v TEXT);
         INSERT d.t WITH RECURSIVE n (id) AS (SELECT 1 UNION SELECT id + 1 FROM n WHERE id < 600)
         SELECT id, REPEAT('x', 60000) FROM n",
    )?;
    let unlimited = config(server, start, 1);
    let limited = format!("{unlimited}\nparams.tidb_mem_quota_query = '24000000'");
    let mut drainer = Node::start("drainer", &site.source.pd_url(), &limited)?;
    ensure!(!drainer.process.wait(PATIENCE)?.success());
    let log = drainer.process.output();
    ensure!(log.lines().last().is_some_and(|line| line.contains("tidb_mem_quota_query")), log);
    ensure!(server.sql("SELECT COUNT(*) FROM d.t")? == "0\n");

    drainer.restart_with(&unlimited)?;
    Replica { server, drainer }.wait_for(site.source.now()?)?;
    ensure!(server.sql("SELECT COUNT(*) FROM d.t")? == "600\n");
    Ok(())
}
