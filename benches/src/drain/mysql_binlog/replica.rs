//! Measures how fast a MySQL replica with four workers catches up: from the drainer, and from a
//! MySQL that has logged the same transactions itself.

use std::time::Instant;

use anyhow::{Context as _, ensure};
use binlog_testkit::{Mysql, SqlServer, mysql_client};

use crate::drain::site::PHASE_LIMIT;

const ROUNDS: usize = 3;
const OPTIONS: [&str; 4] = [
    "--gtid-mode=ON",
    "--enforce-gtid-consistency",
    "--replica-parallel-workers=4",
    "--innodb-buffer-pool-size=512M",
];

/// The seconds of each round.
#[derive(Default)]
pub(super) struct CatchUps {
    pub(super) from_drainer: Vec<f64>,
    pub(super) from_mysql: Vec<f64>,
}

/// Asks a drainer for the GTIDs that it has written.
pub(super) fn gtids_of(port: u16) -> anyhow::Result<String> {
    let asked = mysql_client("mysql", port).args(["-NBe", "SELECT @@gtid_executed"]).output()?;
    ensure!(asked.status.success(), "{}", String::from_utf8_lossy(&asked.stderr));
    Ok(str::from_utf8(&asked.stdout)?.trim().to_owned())
}

pub(super) fn measure(drainer_port: u16, gtids: &str) -> anyhow::Result<CatchUps> {
    // This server re-encodes the rows, and computes their dependencies from its own write sets.
    let logging = ["--server-id=2", "--log-bin=binlog", "--sync-binlog=0"];
    let mysql = Mysql::start_with(&[&OPTIONS[..], &logging].concat())?;
    mysql.sql("CREATE USER repl IDENTIFIED BY 'secret'; GRANT REPLICATION SLAVE ON *.* TO repl")?;
    catch_up(&mysql, drainer_port, gtids)?;
    let expected = checksums(&mysql)?;

    let mut replica = Mysql::start_with(&OPTIONS)?;
    // Both servers are copies of one directory, but need different UUIDs.
    std::fs::remove_file(replica.folder().join("data/auto.cnf"))?;
    replica.restart()?;
    let mut times = CatchUps::default();
    for _ in 0..ROUNDS {
        for (port, times) in
            [(drainer_port, &mut times.from_drainer), (mysql.port(), &mut times.from_mysql)]
        {
            times.push(catch_up(&replica, port, gtids)?);
            ensure!(checksums(&replica)? == expected, "the replica has other rows");
        }
    }
    Ok(times)
}

/// Empties the replica. Returns the seconds that it then takes to fetch and apply `gtids`.
fn catch_up(replica: &SqlServer, port: u16, gtids: &str) -> anyhow::Result<f64> {
    for database in replica.databases()? {
        replica.sql(&format!("DROP DATABASE `{database}`"))?;
    }
    replica.sql(&format!(
        "RESET REPLICA ALL; RESET BINARY LOGS AND GTIDS;
         CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port},
           SOURCE_USER = 'repl', SOURCE_PASSWORD = 'secret', SOURCE_AUTO_POSITION = 1,
           SOURCE_SSL = 0, GET_SOURCE_PUBLIC_KEY = 1"
    ))?;
    let begun = Instant::now();
    replica.sql("START REPLICA")?;
    while replica.sql(&format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{gtids}', 5)"))? != "0\n" {
        let status = replica.sql("SHOW REPLICA STATUS")?;
        let both_threads_run = status.contains("\tYes\tYes\t") || status.contains("Connecting");
        ensure!(both_threads_run && begun.elapsed() < PHASE_LIMIT, "the replica stops: {status}");
    }
    let seconds = begun.elapsed().as_secs_f64();
    replica.sql("STOP REPLICA").map(|_| seconds)
}

fn checksums(server: &SqlServer) -> anyhow::Result<String> {
    let database = server.databases()?.into_iter().min().context("the replica is empty")?;
    let tables = server.sql(&format!("SHOW TABLES FROM `{database}`"))?;
    server
        .sql(&format!("USE `{database}`; CHECKSUM TABLE `{}`", tables.trim().replace('\n', "`,`")))
}
