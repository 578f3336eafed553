//! Drainers with `-source` copy, compare and repair their tables in MySQL, TiDB, MariaDB and
//! SQLite.

pub(crate) mod compare;
pub(crate) mod ranges;
pub(crate) mod repair;
pub(crate) mod set_aside;
pub(crate) mod swap;

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::program;
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{
    Mariadb, Process, Replica, SqlClient, SqlServer, TidbPart, free_port, wait_until,
};

use crate::bank::Bank;
use crate::replicate::restore;
use crate::scenario::Scenario;
use crate::site::{Mode, PATIENCE, Site, Target, drop_databases, expect_contents};

fn replica(site: &Site, server: Option<SqlClient>) -> Result<Replica> {
    Replica::new(&program("drainer"), &site.source.pd_url(), &site.source.client().url(), server)
}

/// One replica of each kind.
pub(crate) struct Replicas {
    /// MySQL, TiDB, MariaDB and SQLite.
    pub(crate) all: Vec<Replica>,
    _mariadb: SqlServer,
}

impl Replicas {
    /// Makes their first copies.
    pub(crate) fn start(site: &Site, syncer: &str) -> Result<Self> {
        let mariadb = Mariadb::start()?;
        let mut all = Vec::new();
        for server in [
            Some(site.client(Target::Mysql)),
            Some(site.client(Target::Tidb)),
            Some(*mariadb),
            None,
        ] {
            server.as_ref().map(drop_databases).transpose()?;
            let mut replica = replica(site, server)?;
            replica.syncer += syncer;
            replica.launch(&["-copy"])?;
            all.push(replica);
        }
        all.iter_mut().try_for_each(|replica| replica.wait_for("replicating"))?;
        Ok(Replicas { all, _mariadb: mariadb })
    }

    fn each(&self, check: impl Fn(&Replica) -> Result<String> + Sync) -> Result<()> {
        std::thread::scope(|threads| {
            let checks: Vec<_> =
                self.all.iter().map(|replica| threads.spawn(|| check(replica))).collect();
            checks
                .into_iter()
                .try_for_each(|check| check.join().ok().context("a check has panicked")?.map(drop))
        })
    }

    /// The drainers must find their tables equal. For `targets`, so must the test.
    pub(crate) fn expect_equal(&self, site: &Site, targets: &[Target]) -> Result<()> {
        let now = site.source.now()?;
        self.each(|replica| {
            replica.wait_for_repairs(now).and_then(|()| replica.ctl("compare", 0))
        })?;
        let truth = site.truth(now)?;
        targets.iter().try_for_each(|target| expect_contents(&site.client(*target), &truth))
    }
}

/// Replicas that follow a scenario without a recycle bin, and first copies after it.
pub(crate) fn scenario(site: &mut Site, scenario: &Scenario) -> Result<()> {
    let followers = Replicas::start(site, "")?;
    scenario.run(&site.source)?;
    if let Some(table) = &scenario.unequal {
        return expect_lasting_doubt(&followers.all[0], table);
    }
    followers.expect_equal(site, &scenario.targets).context("after the repairs")?;
    drop(followers);
    Replicas::start(site, "")?.expect_equal(site, &scenario.targets).context("after the first copy")
}

fn expect_lasting_doubt(replica: &Replica, table: &str) -> Result<()> {
    replica.wait_for_status(|status| {
        let mut tables = status["Tables"].as_array().into_iter().flatten();
        tables.any(|state| state["table"] == table && state["problem"].is_string())
            && status["TablesInDoubt"].to_string().contains(table)
    })?;
    replica.ctl(&format!("compare -table {table}"), 3).map(drop)
}

/// Runs the blocks of "Your first replica".
pub(crate) fn by_the_guide(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let mysql = site.client(Target::Mysql);
    let folder = tempfile::tempdir()?;
    source.sql(
        "CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY); INSERT INTO \
         shop.orders VALUES (1), (2);
         CREATE VIEW shop.z AS SELECT id FROM shop.orders; CREATE VIEW shop.zz AS SELECT SUM(id) s \
         FROM shop.z",
    )?;
    let guide = std::fs::read_to_string(testdata_dir().join("../docs/replicate/first-replica.md"))?
        .replace("10.0.0.1:2379", &site.source.pd_address())
        .replace("10.0.0.5:4000", &format!("127.0.0.1:{}", source.port()))
        .replace("10.0.0.9", "127.0.0.1")
        .replace("3306", &mysql.port().to_string());
    let blocks: Vec<&str> = guide
        .split("```")
        .skip(1)
        .step_by(2)
        .filter_map(|block| Some(block.split_once('\n')?.1))
        .collect();
    let [in_source, in_destination, config, drainer, orders @ ..] = &blocks[..] else {
        anyhow::bail!("{blocks:?}")
    };
    source.sql(in_source)?;
    mysql.sql(in_destination)?;
    std::fs::write(
        folder.path().join("drainer.toml"),
        format!("addr = '127.0.0.1:{}'\n{config}", free_port()),
    )?;
    let shell = |block: &str| {
        let command = block.lines().next().unwrap_or_default().trim_start_matches("$ ");
        let programs = program("drainer").with_file_name("");
        [
            "-c".to_owned(),
            format!(
                "cd '{}' && PATH='{}' && exec {command}",
                folder.path().display(),
                programs.display()
            ),
        ]
    };
    let mut drainer = Process::start("bash", shell(drainer))?;
    drainer.wait_for_output("the table is equal", PATIENCE)?;
    for order in orders {
        let output = Command::new("bash").args(shell(order)).output()?;
        let shown =
            order.lines().find_map(|line| line.split_once(" as of ")).context("no output")?.0;
        ensure!(
            output.status.success() && output.stdout.starts_with(shown.as_bytes()),
            "{output:?}"
        );
    }
    ensure!(
        drainer.stop(PATIENCE)?.success() && mysql.sql("SELECT * FROM shop.zz")? == "3\n",
        "{}",
        drainer.output()
    );
    Ok(())
}

/// Creates 131 072 rows for each kind of handle. The keyless table has each of its rows twice.
fn large_tables(source: SqlClient) -> Result<()> {
    source.sql(
        "CREATE DATABASE big; CREATE TABLE big.a (id INT PRIMARY KEY, v TEXT); INSERT INTO big.a \
         VALUES (0, REPEAT('x', 100))",
    )?;
    for bit in 0..17 {
        source.sql(&format!("INSERT INTO big.a SELECT id + {}, v FROM big.a", 1 << bit))?;
    }
    let others = "USE big; CREATE TABLE b (k VARCHAR(40) COLLATE utf8mb4_general_ci, n INT, v \
                  TEXT, PRIMARY KEY (k, n) CLUSTERED);
         INSERT INTO b SELECT MD5(id DIV 3), id, v FROM a;
         CREATE TABLE c (n INT, v TEXT) PARTITION BY HASH (n) PARTITIONS 2; INSERT INTO c SELECT \
         id DIV 2, v FROM a";
    source.sql(others).map(drop)
}

pub(crate) fn under_faults(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let mysql = site.client(Target::Mysql);
    large_tables(source)?;
    let mut replica = replica(site, Some(mysql))?;
    replica.source = site.client(Target::Tidb).url();
    replica.expect_refusal(&["-copy"], "is no TiDB of cluster")?;
    replica.source = source.url();
    let count = |table: &str| {
        mysql
            .sql(&format!("SELECT COUNT(*) FROM big.{table}"))
            .map_or(0, |n| n.trim().parse().unwrap_or(0))
    };
    for table in ["a", "b", "c"] {
        let before = count(table);
        replica.launch(&["-copy", "-c=4"])?;
        ensure!(wait_until(PATIENCE, || count(table) > before.min(130_000)), "{}", replica.log());
        replica.kill9();
        source.sql(&format!(
            "DELETE FROM big.{table} LIMIT 3; ALTER TABLE big.{table} ADD later INT DEFAULT 7"
        ))?;
    }
    replica.launch(&["-copy", "-c=1"])?;
    replica.wait_for("continuing the initial load")?;
    site.source.start(TidbPart::Tidb)?;
    replica.wait_for("the initial load is complete")?;
    ensure!(
        replica.log().contains("the initial load is waiting")
            && !replica.log().contains("begins again"),
        "{}",
        replica.log()
    );
    replica.ctl("compare", 0)?;

    replica.http("PUT", "/copy/big.c")?;
    let copied =
        || count(mysql.sql("SHOW TABLES FROM big LIKE '_binlog_copy%'").unwrap_or_default().trim());
    ensure!(wait_until(PATIENCE, || copied() > 0), "{}", replica.log());
    replica.kill9();
    source.sql("DELETE FROM big.c LIMIT 5; INSERT INTO big.c (n) VALUES (1), (1)")?;
    replica.start(&[])?;
    replica.wait_for("resumed=true")?;
    replica.wait_for_repairs(site.source.now()?)?;

    replica.http("PUT", "/copy/big.b")?;
    ensure!(wait_until(PATIENCE, || copied() > 0), "{}", replica.log());
    replica.kill9();
    source.sql("ALTER TABLE big.b DROP later")?;
    replica.start(&[])?;
    replica.wait_for("a DDL has changed the table")?;
    replica.wait_for_repairs(site.source.now()?)?;
    expect_contents(&mysql, &site.truth(site.source.now()?)?)?;
    drop(replica);
    into_a_full_server(site)
}

/// The server has room for the table, but not for its copy beside it.
fn into_a_full_server(site: &Site) -> Result<()> {
    let small = Mariadb::start_with(&[
        "--innodb-file-per-table=0",
        "--innodb-autoextend-increment=1",
        "--innodb-data-file-path=ibdata1:12M:autoextend:max:40M",
    ])?;
    let mut replica = replica(site, Some(*small))?;
    replica.syncer += "replicate-do-table = [{ db-name = 'big', tbl-name = 'a' }]";
    replica.start(&["-copy", "-c=1"])?;
    let refusal = replica.ctl("copy-table -table big.a", 1)?;
    ensure!(
        refusal.contains("is full") && small.sql("SHOW TABLES FROM big")? == "a\n",
        "{refusal}"
    );
    site.source.client().sql("INSERT INTO big.a (id) VALUES (-1)")?;
    replica.ctl("compare", 0).map(drop)
}

/// Compares all the time, between DDLs, copies and kills. `BINLOG_SECONDS` says for how long.
pub(crate) fn under_writes(site: &mut Site) -> Result<()> {
    const DDLS: [&str; 6] = [
        "ALTER TABLE bank.accounts ADD note INT DEFAULT 5",
        "ALTER TABLE bank.transfers ADD INDEX by_payer (payer)",
        "TRUNCATE bank.transfers",
        "ALTER TABLE bank.accounts MODIFY note VARCHAR(20) DEFAULT '5'",
        "ALTER TABLE bank.accounts DROP note",
        "ALTER TABLE bank.transfers DROP INDEX by_payer",
    ];
    let length =
        Duration::from_secs(std::env::var("BINLOG_SECONDS").map_or(Ok(40), |text| text.parse())?);
    let source = site.source.client();
    let started_at = Instant::now();
    let bank = Bank::open(source)?;
    let mut replicas = Replicas::start(site, "")?;
    let mut comparisons = 0;
    for ddl in DDLS.iter().cycle().take_while(|_| started_at.elapsed() < length) {
        for replica in &mut replicas.all {
            replica.start(&["-copy", "-compare-every=1ms"])?;
        }
        bank.work()?;
        std::thread::scope(|threads| {
            let ddl = threads.spawn(|| {
                std::thread::sleep(Duration::from_millis(rand::random_range(0..4000)));
                source.sql(ddl)
            });
            for words in ["compare", "copy-table -table bank.accounts,bank.transfers", "compare"] {
                replicas.each(|replica| replica.ctl(words, 0))?;
            }
            ddl.join().ok().context("the DDL has panicked")?
        })?;
        for log in replicas.all.iter().map(Replica::log) {
            ensure!(!log.contains("in doubt"), "{log}");
            comparisons += log.matches("the table is equal").count();
        }
    }
    eprintln!("{comparisons} comparisons beside {} transfers", bank.close()?);
    replicas.expect_equal(site, &Target::ALL)
}

pub(crate) fn with_routes(site: &mut Site) -> Result<()> {
    let routes =
        "route = [{ source.schema = 'd1', target.schema = 'd2' }, { source.schema = 'd2', \
         target.schema = 'd1' },
        { source.schema = 'fb', target.schema = 'f`b' }, { source = { schema = 'shop', table = 't' \
        }, target = { schema = 'far', table = 'u' } }]";
    let source = site.source.client();
    source.sql(
        "CREATE DATABASE shop; USE shop; CREATE TABLE t (id INT); INSERT INTO t VALUES (1); CREATE \
         VIEW v AS SELECT t.id FROM t",
    )?;
    let mut replicas = Replicas::start(site, routes)?;
    Scenario::named("ddl")?.run(&site.source)?;
    source.sql(
        "USE shop; ALTER TABLE t ADD n INT; RENAME TABLE t TO old; CREATE TABLE t LIKE old; INSERT \
         INTO t VALUES (2, 3)",
    )?;
    replicas.expect_equal(site, &[])?;
    replicas.each(|replica| replica.ctl("copy-table -table shop.t", 0))?;
    for client in Target::ALL.map(|target| site.client(target)) {
        ensure!(
            client.sql("SELECT old.id, v.id, u.n FROM shop.old, shop.v, far.u")? == "1\t2\t3\n"
        );
    }
    source.sql("CREATE DATABASE far; CREATE TABLE far.u (id INT)")?;
    replicas
        .all
        .iter_mut()
        .try_for_each(|replica| replica.wait_for("far.u and shop.t have one target"))
}

/// The tables have no key, so each DELETE meets a row that the destination lacks.
pub(crate) fn without_an_operator(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    source.sql("CREATE DATABASE shop; CREATE DATABASE hidden")?;
    for table in ["shop.dropped", "shop.converted", "hidden.renamed", "hidden.widened"] {
        source.sql(&format!(
            "CREATE TABLE {table} (n DOUBLE); INSERT INTO {table} VALUES (1), (1), (2.5), (1e18), \
             (1e-18)"
        ))?;
    }
    let filter = "replicate-do-db = ['shop']";
    let mut replicas = Replicas::start(site, filter)?;
    source.sql(
        "USE shop; DROP TABLE dropped; FLASHBACK TABLE dropped; DELETE FROM dropped LIMIT 1;
         RENAME TABLE hidden.renamed TO renamed; DELETE FROM renamed LIMIT 1; ALTER TABLE \
         converted MODIFY n VARCHAR(40)",
    )?;
    replicas.expect_equal(site, &[])?;
    replicas.all.iter_mut().for_each(Replica::kill9);
    source.sql(
        "DELETE FROM hidden.widened LIMIT 1; ALTER TABLE hidden.widened ADD m INT DEFAULT 4",
    )?;
    for replica in &mut replicas.all {
        replica.syncer = replica.syncer.replace(filter, "");
        replica.start(&[])?;
    }
    replicas.expect_equal(site, &Target::ALL)
}

/// An import without a trace leaves a replica as this test does: without rows that the source has.
pub(crate) fn a_delete_finds_no_row(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let mysql = site.client(Target::Mysql);
    source.sql(
        "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY); INSERT INTO shop.t VALUES \
         (1), (2)",
    )?;
    let mut replica = replica(site, Some(mysql))?;
    replica.start(&["-copy"])?;
    replica.wait_for_repairs(site.source.now()?)?;
    mysql.sql("UPDATE shop.t SET id = id + 10")?;
    source.sql("DELETE FROM shop.t WHERE id = 1")?;
    let is_named = || replica.log().contains("a comparison has found a difference");
    ensure!(wait_until(PATIENCE / 5, is_named), "{}", replica.log());
    replica.ctl("compare", 3)?;
    ensure!(
        mysql.sql("SELECT id FROM shop.t")? == "11\n12\n",
        "without -repair, the replica keeps its own rows"
    );
    replica.start(&["-repair"])?;
    let is_repaired = || mysql.sql("SELECT id FROM shop.t").is_ok_and(|rows| rows == "2\n");
    ensure!(wait_until(PATIENCE / 5, is_repaired), "{}", replica.log());
    Ok(())
}

/// TiDB's binlog has a wrong old value for a TIMESTAMP in the hour that repeats in autumn. A
/// capture has the right one. The DELETE hits the wrong row, which only a comparison would notice.
/// The UPDATE finds no row, and the copy that follows it mends both.
pub(crate) fn repeated_hour(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let replicas = Replicas::start(site, "")?;
    let start = site.source.now()?;
    source.sql(
        "CREATE DATABASE autumn; USE autumn; CREATE TABLE beat (sent TIMESTAMP NULL, n INT);
         INSERT INTO beat VALUES ('2026-10-25 00:30:00', 1), ('2026-10-25 01:30:00', 1), \
         ('2026-10-25 00:45:00', 2);
         SET time_zone = 'Europe/Berlin';
         DELETE FROM beat WHERE n = 1 LIMIT 1; UPDATE beat SET n = 3 WHERE n = 2",
    )?;
    replicas.expect_equal(site, &Target::ALL)?;
    drop(replicas);
    let restored = restore(site, Target::Mysql, start, site.source.now()?);
    if site.mode == Mode::Capture {
        return restored;
    }
    let error = restored
        .err()
        .context("this TiDB has the right value: correct docs/reference/replicas.md")?;
    ensure!(error.to_string().contains("repeats in autumn"), "{error}");
    Ok(())
}
