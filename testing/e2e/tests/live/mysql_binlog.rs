//! Unchanged clients of MySQL follow a real TiDB.

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::program;
use binlog_testkit::{BinlogServer, Follower, SqlServer};

use crate::bank::Bank;
use crate::scenario::Scenario;
use crate::site::{Site, Target, drop_databases, expect_contents};

/// A drainer that has not started yet.
pub(crate) fn prepared_server(site: &Site, syncer: &str) -> Result<BinlogServer> {
    let mut server =
        BinlogServer::new(&program("drainer"), &site.source.pd_url(), &site.source.client().url())?;
    server.drainer.syncer += syncer;
    Ok(server)
}

pub(crate) fn server(site: &Site, syncer: &str) -> Result<BinlogServer> {
    let mut server = prepared_server(site, syncer)?;
    server.start(&[]).map(|()| server)
}

pub(crate) fn replica_from_dump(server: &BinlogServer) -> Result<SqlServer> {
    let replica = BinlogServer::mysql()?;
    replica.run_script(&server.run(
        "mysqldump",
        &["--single-transaction", "--source-data=2", "--hex-blob", "--all-databases"],
    )?)?;
    server.lead(&replica).map(|()| replica)
}

pub(crate) fn expect_replica(
    site: &Site,
    server: &BinlogServer,
    replica: &SqlServer,
) -> Result<()> {
    let now = site.source.now()?;
    server.wait_for(replica, now)?;
    expect_contents(replica, &site.truth(now)?)
}

pub(crate) fn snapshots_under_writes(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let mut server = server(site, "")?;
    let bank = Bank::open(source)?;
    bank.work()?;
    source.sql("CREATE TABLE bank.flags (f BIT(1)); INSERT INTO bank.flags VALUES (1)")?;
    let replica = replica_from_dump(&server)?;
    for ddl in [
        "accounts ADD note INT NOT NULL DEFAULT 5, ADD UNIQUE u (id, balance)",
        "accounts DROP INDEX u",
        "transfers ADD INDEX n (payer)",
    ] {
        source.sql(&format!("ALTER TABLE bank.{ddl}"))?;
        server.start(&[])?;
    }
    let followers = [Follower::python(server.port)?, Follower::debezium(server.port)?];
    for ddl in
        ["accounts DROP note", "transfers DROP INDEX n", "accounts MODIFY balance INT NOT NULL"]
    {
        source.sql(&format!("ALTER TABLE bank.{ddl}"))?;
        bank.work()?;
    }
    source.sql(
        "CREATE TABLE bank.kinds (e ENUM('a', 'b'), s SET('x', 'y') COLLATE utf8mb4_general_ci);
         INSERT INTO bank.kinds VALUES ('b', 'x')",
    )?;
    // Debezium has this row from its snapshot. It goes only if the stream has the same value for
    // it.
    source.sql("UPDATE bank.flags SET f = NULL")?;
    bank.close()?;
    expect_replica(site, &server, &replica)?;
    for mut follower in followers {
        follower.expect(&source, "bank.kinds", &["e"])?;
        follower.expect(&source, "bank.flags", &["f"])?;
        follower.expect(&source, "bank.accounts", &["id", "balance"])?;
        follower.expect(&source, "bank.transfers", &["payer", "payee", "amount"])?;
    }
    Ok(())
}

pub(crate) fn of_all_scenarios(site: &mut Site) -> Result<()> {
    const FLAGS: [&str; 2] = ["-mysql-strict-ddl", "-mysql-keep-serving"];
    let mut server = prepared_server(site, "")?;
    server.start(&FLAGS)?;
    let mut replica = replica_from_dump(&server)?;
    for scenario in Scenario::all()? {
        if scenario.needs <= site.programs.version && scenario.targets.contains(&Target::Mysql) {
            scenario.run(&site.source)?;
            let status = server.sql("SHOW MASTER STATUS; SHOW WARNINGS")?;
            if let Some((_, doubt)) = status.split_once("a table in doubt: ") {
                let is_allowed = scenario.allowed_doubts().any(|table| doubt.starts_with(&table));
                ensure!(is_allowed, "{}: {doubt}", scenario.name);
                // No MySQL can load all such tables: a misplaced row may repeat a primary key.
                drop_databases(&site.source.client())?;
                let accept = format!("-accept-doubts-through={}", site.source.now()?);
                replica.kill9();
                server.start(&[FLAGS[0], FLAGS[1], &accept])?;
                replica = replica_from_dump(&server)?;
            }
            expect_replica(site, &server, &replica).context(scenario.name.clone())?;
            if scenario.name == "types" {
                expect_replica(site, &server, &replica_from_dump(&server)?)
                    .context("the dump of all types")?;
                // Both servers have one UUID, so the second has ended the stream of the first.
                server.lead(&replica)?;
            }
            drop_databases(&site.source.client())?;
        }
    }
    Ok(())
}

pub(crate) fn stops_before_a_doubt(site: &mut Site) -> Result<()> {
    let mut server = server(site, "replicate-do-db = ['shop']")?;
    site.source.client().sql(
        "CREATE DATABASE shop; CREATE DATABASE hidden; CREATE TABLE hidden.t (id INT); INSERT INTO \
         hidden.t VALUES (1);
         RENAME TABLE hidden.t TO shop.t",
    )?;
    for _ in 0..2 {
        server.drainer.wait_for("stops before a table in doubt: shop.t")?;
        server.drainer.launch(&[])?;
    }
    server.drainer.wait_for("give the clients")?;
    let log = server.drainer.log();
    let file = server.dir().join("tidb-bin.000001").display().to_string();
    ensure!(!server.run("mysqlbinlog", &[&file])?.contains("CREATE TABLE"));
    let accepted = log
        .split("-accept-doubts-through ")
        .nth(1)
        .and_then(|rest| rest.split(',').next())
        .context("no advice")?;
    server.start(&["-accept-doubts-through", accepted])?;
    ensure!(
        server.gtids_after(site.source.now()?)?.ends_with(":1-3")
            && server.sql("SELECT * FROM shop.t")? == "1"
    );
    Ok(())
}
