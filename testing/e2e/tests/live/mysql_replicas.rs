//! Replicas start from the dumps of five tools, as in docs/replicate/mysql-replicas.md, and follow
//! a real TiDB through writes, DDL and restarts.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::{BinlogServer, ServerKind, SqlServer, wait_until};

use crate::bank::Bank;
use crate::mysql_binlog::prepared_server;
use crate::site::{Site, expect_contents};

type Test = fn(&mut Site) -> Result<()>;

pub(crate) const TESTS: [(&str, Test); 5] = [
    ("mysql_replica_halts_at_a_flashback", halts_at_a_flashback),
    ("mysql_replica_of_version_8", |site| from_mysqldump(site, ServerKind::Mysql80)),
    ("mysql_replica_of_version_9", |site| from_mysqldump(site, ServerKind::Mysql)),
    ("mysql_replica_is_mariadb", from_mariadb_dump),
    ("mysql_replica_from_mydumper", |site| from_threads(site, Path::new("mydumper"), "")),
];

const PATIENCE: Duration = Duration::from_secs(100);
const MYSQL_OPTIONS: [&str; 5] = [
    "--gtid-mode=ON",
    "--enforce-gtid-consistency",
    "--relay-log-recovery",
    "--replica-parallel-workers=4",
    "--default-time-zone=+00:00",
];
const WHOLE_DUMP: &str = "--single-transaction --hex-blob --all-databases";
const TEXTS: &str = "CREATE TABLE bank.texts (id INT PRIMARY KEY, g VARCHAR(9) CHARSET gbk,
        u TEXT, b VARBINARY(9), f BIT(9), d DECIMAL(12, 3), t TIMESTAMP(3) NULL);
    INSERT INTO bank.texts VALUES (1, '中文', 'Zoë 😀', x'00ff27', 257, -1.5, '2026-01-02 03:04:05.6'),
        (2, '', '', '', NULL, NULL, NULL);
    ANALYZE TABLE bank.accounts";

fn run(program: &Path, flags: &str) -> Result<String> {
    let output = Command::new(program).args(flags.split_whitespace()).output();
    let output = output.with_context(|| format!("cannot run {}", program.display()))?;
    // mydumper reports some failures only in its log.
    let has_failed = String::from_utf8_lossy(&output.stderr).contains("CRITICAL");
    ensure!(output.status.success() && !has_failed, "{} {flags}: {output:?}", program.display());
    Ok(String::from_utf8(output.stdout)?)
}

fn login(port: u16) -> String {
    format!("--host=127.0.0.1 --port={port} --user=repl --password=secret")
}

fn set_source(replica: &SqlServer, port: u16) -> Result<()> {
    let options = format!(
        "SOURCE_HOST='127.0.0.1', SOURCE_PORT={port}, SOURCE_USER='repl', \
         SOURCE_PASSWORD='secret', SOURCE_CONNECT_RETRY=1"
    );
    replica.run_script(&if replica.kind() == ServerKind::Mariadb {
        format!("CHANGE MASTER TO {}, MASTER_USE_GTID=no", options.replace("SOURCE", "MASTER"))
    } else {
        format!(
            "CHANGE REPLICATION SOURCE TO {options}, SOURCE_AUTO_POSITION=1, SOURCE_RETRY_COUNT=999"
        )
    })
}

/// Waits until the replica has all that TiDB has committed.
fn catch_up(site: &Site, server: &BinlogServer, replica: &SqlServer) -> Result<()> {
    if replica.kind() != ServerKind::Mariadb {
        return server.wait_for(replica, site.source.now()?);
    }
    let status = server.sql("SHOW MASTER STATUS")?;
    let status = Vec::from_iter(status.split('\t'));
    let seconds = PATIENCE.as_secs();
    let wait = format!("SELECT MASTER_POS_WAIT('{}', {}, {seconds}) >= 0", status[0], status[1]);
    ensure!(replica.sql(&wait)? == "1\n", "{}", replica.sql("SHOW REPLICA STATUS")?);
    Ok(())
}

/// `load` gives the replica a dump of the drainer at a port.
fn follow(
    site: &Site,
    mut replica: SqlServer,
    load: impl FnOnce(&SqlServer, u16) -> Result<()>,
) -> Result<()> {
    const FLAGS: [&str; 1] = ["-mysql-file-size=64KiB"];
    let source = site.source.client();
    let mut server = prepared_server(site, "")?;
    let bank = Bank::open(source)?;
    source.sql(TEXTS)?;
    server.start(&FLAGS)?;
    bank.work()?;
    set_source(&replica, server.port)?;
    load(&replica, server.port)?;
    replica.sql("START REPLICA")?;
    let change = |sql: &str| source.sql(sql).and_then(|_| bank.work());

    change("ALTER TABLE bank.accounts ADD note VARCHAR(9) NOT NULL DEFAULT '中' AFTER id")?;
    catch_up(site, &server, &replica).context("after the dump")?;
    server.drainer.kill9();
    change("ALTER TABLE bank.transfers ADD INDEX by_payer (payer)")?;
    server.start(&FLAGS)?;
    change("RENAME TABLE bank.texts TO bank.words; UPDATE bank.words SET g = '汉字' WHERE id = 2")?;
    catch_up(site, &server, &replica).context("after the restart of the drainer")?;

    if replica.kind() == ServerKind::Mariadb {
        // Without GTIDs, its position does not commit together with the rows.
        replica.sql("STOP REPLICA")?;
    }
    replica.kill9();
    change("ALTER TABLE bank.accounts MODIFY balance INT NOT NULL")?;
    replica.restart()?;
    let is_listed = || server.sql("SHOW REPLICAS").is_ok_and(|rows| !rows.is_empty());
    ensure!(wait_until(PATIENCE, is_listed), "{}", replica.sql("SHOW REPLICA STATUS")?);
    change("ALTER TABLE bank.accounts DROP note")?;
    bank.close()?;
    catch_up(site, &server, &replica).context("after the restart of the replica")?;
    expect_contents(&replica, &site.truth(site.source.now()?)?)
}

fn from_mysqldump(site: &Site, kind: ServerKind) -> Result<()> {
    follow(site, kind.start(&MYSQL_OPTIONS)?, |replica, port| {
        let flags = format!("--no-defaults {} {WHOLE_DUMP} --source-data=2", login(port));
        replica.run_script(&run(&kind.tool("mysqldump"), &flags)?)
    })
}

fn from_mariadb_dump(site: &mut Site) -> Result<()> {
    let replica = ServerKind::Mariadb.start(&["--character-set-server=latin1"])?;
    follow(site, replica, |replica, port| {
        let flags = format!(
            "--no-defaults {} {WHOLE_DUMP} --master-data --ignore-database=mysql",
            login(port)
        );
        replica.run_script(&run(Path::new("mariadb-dump"), &flags)?)
    })
}

pub(crate) fn from_dumpling(site: &mut Site) -> Result<()> {
    let dumpling = site.programs.find("dumpling").context("no dumpling")?;
    from_threads(site, &dumpling, "--status-addr= --params character_set_results=binary")
}

fn from_threads(site: &Site, dumper: &Path, flags: &str) -> Result<()> {
    follow(site, ServerKind::Mysql80.start(&MYSQL_OPTIONS)?, |replica, port| {
        let folder = tempfile::tempdir()?;
        let dump = folder.path().display();
        run(dumper, &format!("{} --threads 4 --rows 20 -o {dump} {flags}", login(port)))?;
        let into = format!("-h 127.0.0.1 -P {} -u root", replica.port());
        run(Path::new("myloader"), &format!("{into} -d {dump}"))?;
        let metadata = std::fs::read_to_string(folder.path().join("metadata"))?;
        let gtids = metadata.lines().find_map(|line| line.trim().strip_prefix("GTID:"));
        replica.run_script(&format!("SET GLOBAL gtid_purged = '{}'", gtids.context("no GTIDs")?))
    })
}

/// Without a recycle bin, the binlog cannot express a FLASHBACK. After its restart, the drainer
/// gets that DDL together with the last row before it.
fn halts_at_a_flashback(site: &mut Site) -> Result<()> {
    let mut server = prepared_server(site, "")?;
    server.drainer.syncer = server.drainer.syncer.replace("recycle-bin = '24h'", "");
    server.start(&[])?;
    server.drainer.kill9();
    site.source.client().sql(
        "CREATE DATABASE d; USE d; CREATE TABLE t (s TEXT); CREATE TABLE gone (id INT);
         DROP TABLE gone; INSERT INTO t VALUES ('good'); FLASHBACK TABLE gone",
    )?;
    let replica = BinlogServer::mysql()?;
    server.start(&["-mysql-keep-serving"])?;
    server.lead(&replica)?;
    let state = || replica.sql("TABLE d.t; SHOW REPLICA STATUS");
    let has_halted = |state: String| state.starts_with("good\n") && state.contains("recycle bin");
    ensure!(wait_until(PATIENCE, || state().is_ok_and(has_halted)), "{:?}", state());
    Ok(())
}
