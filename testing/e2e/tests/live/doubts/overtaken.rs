//! A statement arrives after something that should have followed it. The replica must end equal, or
//! say that it is not.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use binlog_e2e::{checkpoint, program};
use binlog_testkit::{Balancer, BalancerFault, LoneTidb, Replica, SqlClient, wait_until};
use tokio::runtime::Runtime;

use crate::node::Node;
use crate::sessions::Sessions;
use crate::site::{PATIENCE, Site, Target};

type Test = fn(&mut Site) -> Result<()>;

/// For TiDBs that send binlogs.
pub(crate) const TESTS: [(&str, Test); 3] = [
    ("update_of_the_old_shape", update_of_the_old_shape),
    ("late_commit_of_a_killed_drainer", late_commit_of_a_killed_drainer),
    ("early_alter_and_a_later_skip", early_alter_and_a_later_skip),
];

fn config(site: &Site, destination: SqlClient) -> Result<String> {
    Ok(format!(
        "initial-commit-ts = {}\n[syncer]\nto = {{ host = '127.0.0.1', port = {}, user = 'root' }}",
        site.source.now()?,
        destination.port()
    ))
}

fn catch_up(site: &Site, drainer: &mut Node, destination: SqlClient) -> Result<()> {
    let now = site.source.now()?.raw();
    let has_ended = || checkpoint(&destination) >= Some(now) || !drainer.process.is_running();
    ensure!(wait_until(PATIENCE, has_ended), "{}", drainer.process.output());
    drainer.ensure_running()
}

fn update_of_the_old_shape(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let mysql = site.client(Target::Mysql);
    source.sql(
        "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, n INT, v INT);
         INSERT INTO d.t VALUES (1, 0, 7), (2, 0, 8), (3, 0, 9)",
    )?;
    let mut replica =
        Replica::new(&program("drainer"), &site.source.pd_url(), &source.url(), Some(mysql))?;
    replica.start(&["-copy"])?;
    let runtime = Runtime::new()?;
    let mut sessions = Sessions::new(source);
    for (session, sql) in [
        (0, "PREPARE s FROM 'UPDATE d.t SET n = n + 1 WHERE id = 1'"),
        (0, "EXECUTE s"),
        (0, "BEGIN"),
        (1, "ALTER TABLE d.t MODIFY v VARCHAR(9)"),
        (0, "EXECUTE s"),
        (0, "COMMIT"),
    ] {
        runtime.block_on(sessions.run(session, sql))?.map_err(|why| anyhow!(why))?;
    }
    replica.wait_for_repairs(site.source.now()?)?;
    let rows = source.sql("SELECT * FROM d.t")?;
    ensure!(mysql.sql("SELECT * FROM d.t")? == rows, "{}", replica.log());
    // Another TiDB may not have the bug.
    let is_lost = rows.contains("NULL");
    ensure!(is_lost || site.programs.version != binlog_testkit::TidbVersion(6, 7), "{rows}");
    if is_lost {
        ensure!(replica.log().contains(r#"row="id=1""#), "{}", replica.log());
        let saved = mysql.sql("SHOW TABLES FROM tidb_binlog LIKE 'saved1%'")?;
        ensure!(mysql.sql(&format!("SELECT id, v FROM tidb_binlog.{saved}"))? == "1\t7\n");
    }
    Ok(())
}

/// The successor gets the INSERT together with its DELETE, and so writes nothing that conflicts.
fn late_commit_of_a_killed_drainer(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let tidb = LoneTidb::start(&site.programs)?;
    let balancer = Balancer::before(&[tidb.client])?;
    let mut drainer =
        Node::start("drainer", &site.source.pd_url(), &config(site, balancer.client)?)?;
    source.sql("CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY)")?;
    catch_up(site, &mut drainer, tidb.client)?;
    // The first byte marks a query, so the statement is the bare COMMIT.
    balancer.plan(BalancerFault::Delay(Duration::from_secs(40)), "\u{3}COMMIT");
    source.sql("INSERT INTO d.t VALUES (1)")?;
    let waiting = "SELECT 1 FROM information_schema.tidb_trx WHERE state = 'Idle' AND \
                   mem_buffer_keys > 0 AND start_time < NOW() - INTERVAL 2 SECOND";
    ensure!(wait_until(PATIENCE, || tidb.client.sql(waiting).is_ok_and(|rows| !rows.is_empty())));
    drainer.process.kill9();
    source.sql("DELETE FROM d.t; DO SLEEP(5)")?;
    drainer.restart()?;
    catch_up(site, &mut drainer, tidb.client)?;
    ensure!(balancer.faults() == 0, "the COMMIT was not overtaken");
    ensure!(wait_until(PATIENCE, || balancer.faults() == 1), "no COMMIT was delayed");
    catch_up(site, &mut drainer, tidb.client)?;
    ensure!(tidb.client.sql("SELECT * FROM d.t")?.is_empty(), "the deleted row is back");
    Ok(())
}

/// Open transactions hold up each step of the ALTER, so the drainer dies inside its job.
fn early_alter_and_a_later_skip(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let mysql = site.client(Target::Mysql);
    let config = config(site, mysql)?;
    let mut drainer = Node::start("drainer", &site.source.pd_url(), &config)?;
    source.sql(
        "CREATE DATABASE d; CREATE TABLE d.other (n INT);
         CREATE TABLE d.t (id INT PRIMARY KEY, x INT, y INT)",
    )?;
    let runtime = Runtime::new()?;
    let mut sessions = Sessions::new(source);
    let mut run =
        |session, sql| runtime.block_on(sessions.run(session, sql))?.map_err(|why| anyhow!(why));
    let skipped = std::thread::scope(|threads| {
        let alter = threads.spawn(|| source.sql("ALTER TABLE d.t ADD c INT, DROP x, DROP y"));
        // Two readers take turns, so that one always holds the table.
        let mut reader = 0;
        while source.sql("DO SLEEP(0.1); INSERT INTO d.t (id, c) VALUES (1, 7)").is_err()
            && !alter.is_finished()
        {
            reader = 1 - reader;
            run(reader, "BEGIN; SELECT id FROM d.t; DO SLEEP(1)")?;
        }
        wait_until(PATIENCE / 10, || mysql.sql("SELECT c FROM d.t").is_ok_and(|c| c == "7\n"));
        drainer.process.kill9();
        let skipped = source.sql(
            "INSERT INTO d.t (id, c) VALUES (2, 8); INSERT INTO d.other VALUES (1);
             SELECT JSON_EXTRACT(@@tidb_last_txn_info, '$.commit_ts')",
        );
        let is_inside = !alter.is_finished();
        (0..2).try_for_each(|reader| run(reader, "COMMIT"))?;
        alter.join().ok().context("the ALTER panicked")??;
        ensure!(is_inside && mysql.sql("SELECT c FROM d.t")? == "7\n", "the kill missed the job");
        skipped
    })?;
    drainer.restart_with(&format!("{config}\nignore-txn-commit-ts = [{}]", skipped.trim()))?;
    catch_up(site, &mut drainer, mysql)?;
    let doubts = drainer.tables_in_doubt()?;
    ensure!(doubts.keys().eq(["d.other"]), "{doubts:?}");
    ensure!(mysql.sql("SELECT * FROM d.t")? == "1\t7\n2\t8\n", "{}", drainer.process.output());
    Ok(())
}
