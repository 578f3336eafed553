//! Follows docs/reference/dropped-databases.md: BR and reparo bring dropped databases back into the
//! same cluster.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::{checkpoint, program};
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{
    DatabaseContents, Mariadb, Process, Replica, SqlClient, TidbCluster, wait_until,
};
use binlog_types::Ts;

use crate::node::Node;
use crate::site::{Mode, PATIENCE, Site, Target, expect_contents};

const TABLES: &str = "CREATE DATABASE shop; CREATE DATABASE Billing; CREATE DATABASE kept;
    CREATE TABLE shop.orders (id INT PRIMARY KEY, note VARCHAR(20)); INSERT INTO shop.orders \
    VALUES (1, 'a'), (2, 'b'), (3, 'c');
    CREATE TABLE Billing.Bills (id INT PRIMARY KEY, sum INT); INSERT INTO Billing.Bills VALUES (1, \
    10);
    CREATE TABLE shop.log (line INT); INSERT INTO shop.log VALUES (1);
    CREATE VIEW shop.Open AS SELECT o.id, b.sum FROM shop.orders o JOIN billing.bills b ON b.id = \
    o.id;
    CREATE TABLE kept.stage (id INT PRIMARY KEY); CREATE TABLE kept.t (id INT PRIMARY KEY, v INT); \
    INSERT INTO kept.t VALUES (1, 0)";
/// An application makes this table anew every night.
const NIGHTLY: &str = "DROP TABLE kept.stage; CREATE TABLE kept.stage (id INT PRIMARY KEY); INSERT \
    INTO kept.stage SELECT v FROM kept.t";
const DROP: &str = "UPDATE kept.t SET v = v + 100; DROP DATABASE shop; DROP DATABASE Billing";

fn br(site: &Site, command: &str, dir: &Path) -> Result<()> {
    let flags = [
        command,
        "full",
        "--check-requirements=false",
        "--log-file=br.log",
        "-f",
        "shop.*",
        "-f",
        "Billing.*",
    ];
    let places = [
        format!("--pd={}", site.source.pd_address()),
        format!("--storage=local://{}", dir.display()),
    ];
    let flags: Vec<String> = flags.map(str::to_owned).into_iter().chain(places).collect();
    TidbCluster::run_tool(&site.programs.find("br").context("no br")?, &flags).map(drop)
}

/// A time as a DBA notes it: in whole seconds, with a pause on both sides.
fn note_the_time(site: &Site) -> Result<String> {
    let time = site.source.client().sql("DO SLEEP(1.1); SELECT NOW(); DO SLEEP(1.1)")?;
    Ok(time.trim().to_owned())
}

/// The dropped databases as they were at `stop`, and the other one as it is now.
fn expected(site: &Site, stop: Ts) -> Result<DatabaseContents> {
    let mut contents = site.truth(stop)?.only(&["shop", "Billing"]);
    contents.tables.extend(site.source.client().dump(&["kept"])?.tables);
    Ok(contents)
}

/// The code block of the page that begins with `start`.
fn block(start: &str) -> Result<String> {
    let page =
        std::fs::read_to_string(testdata_dir().join("../docs/reference/dropped-databases.md"))?;
    let mut blocks =
        page.split("```").skip(1).step_by(2).filter_map(|block| Some(block.split_once('\n')?.1));
    blocks
        .find(|block| block.starts_with(start))
        .map(str::to_owned)
        .with_context(|| format!("the page lacks {start}"))
}

/// Runs a command line in `dir`. Returns all its output; as an error if it fails.
fn run(dir: &Path, line: &str) -> Result<String, String> {
    let mut shell = Command::new("/bin/sh");
    shell
        .args(["-c", line])
        .current_dir(dir)
        .env("TZ", "UTC")
        .env("PATH", program("reparo").with_file_name(""));
    let output = shell.output().map_err(|error| error.to_string())?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() { Ok(text) } else { Err(text) }
}

fn expect_refusal(result: Result<String, String>, why: &str) -> Result<()> {
    ensure!(result.as_ref().is_err_and(|text| text.contains(why)), "expected {why:?}: {result:?}");
    Ok(())
}

fn wait_for(site: &Site, replica: SqlClient) -> Result<()> {
    let now = site.source.now()?;
    ensure!(
        wait_until(PATIENCE, || checkpoint(&replica).is_some_and(|reached| reached >= now.raw()))
    );
    Ok(())
}

/// The recipe as it is known: three pumps, the relay log of a running drainer, and two times in
/// `reparo.toml`.
pub(crate) fn from_the_relay_log(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let mysql = site.client(Target::Mysql);
    let folder = tempfile::tempdir()?;
    let dir = folder.path();
    let pd = site.source.pd_url();
    let third = Node::start(
        "pump",
        &pd,
        &format!("capture = {}\ngen-binlog-interval = 1", site.mode == Mode::Capture),
    )?;
    site.pumps.push(third);
    let early = note_the_time(site)?;
    let config = format!(
        "initial-commit-ts = {}\n[syncer]\nto = {{ host = '127.0.0.1', port = {}, user = 'root' \
         }}\nrelay.log-dir = '{}'",
        site.source.now()?,
        mysql.port(),
        dir.join("relay").display()
    );
    site.drainers.push((Target::Mysql, Node::start("drainer", &pd, &config)?));
    source.sql(TABLES)?;
    let start = note_the_time(site)?;
    source.sql("UPDATE shop.orders SET note = 'in the backup' WHERE id = 1")?;
    br(site, "backup", &dir.join("backup"))?;
    source.sql(
        "DELETE FROM shop.orders WHERE id = 2; UPDATE Billing.Bills SET sum = 11; UPDATE kept.t \
         SET v = 1",
    )?;
    let stop = note_the_time(site)?;
    let stop_ts = site.source.now()?;
    source.sql("INSERT INTO shop.log VALUES (2)")?;
    let later = note_the_time(site)?;
    let restore = |start: &str, stop: &str, flags: &str| {
        let config = block("data-dir").map_err(|error| error.to_string())?;
        let config =
            config.replace("/data/drainer/relay", "relay").replace("10.0.0.5", "127.0.0.1");
        let config = config.replace("4000", &source.port().to_string());
        let config =
            config.replace("2026-03-01 02:00:00", start).replace("2026-03-01 14:30:00", stop);
        std::fs::write(dir.join("reparo.toml"), config).map_err(|error| error.to_string())?;
        run(dir, &format!("reparo -config reparo.toml {flags}"))
    };
    wait_for(site, mysql)?;
    expect_refusal(restore(&start, &stop, ""), "is the cluster that the binlogs come from")?;
    source.sql(DROP)?;
    br(site, "restore", &dir.join("backup"))?;
    expect_refusal(restore(&early, &stop, ""), "-from pd://")?;
    expect_refusal(restore(&start, &later, ""), "shop.log: the range has DDL or keyless changes")?;
    source.sql("UPDATE shop.orders SET note = 'live' WHERE id = 2")?;
    expect_refusal(restore(&start, &stop, ""), "shop.orders (id = 2) matches no version")?;
    source.sql("UPDATE shop.orders SET note = 'b' WHERE id = 2")?;

    let expected_at_stop = expected(site, stop_ts)?;
    let summary = restore(&start, &stop, "").map_err(anyhow::Error::msg)?;
    ensure!(
        summary.contains("what this drainer applied") && !summary.contains("no gaps"),
        "{summary}"
    );
    ensure!(summary.contains("LEFT ALONE: kept.t"), "{summary}");
    expect_contents(&source, &expected_at_stop)?;

    // The stop was too early. The refusal says where the next restore must start.
    let refusal =
        restore(&start, &later, "-full-backup backup").err().context("the range has run twice")?;
    let end = refusal.split_once("give -after-tso ").and_then(|(_, rest)| rest.split(' ').next());
    let flag = format!("-after-tso {}", end.context(refusal.clone())?);
    restore("", &later, &flag).map_err(anyhow::Error::msg)?;
    ensure!(source.sql("SELECT line FROM shop.log ORDER BY 1")? == "1\n2\n");
    Ok(())
}

/// The tables are then no longer those by which reparo has chosen them.
fn kill_after_the_rename(source: SqlClient, dir: &Path, command: &str) -> Result<()> {
    let programs = program("reparo").with_file_name("");
    let line =
        format!("cd '{}' && TZ=UTC PATH='{}' exec {command}", dir.display(), programs.display());
    let mut reparo = Process::start("bash", ["-c", &line])?;
    let is_renamed = || source.sql("SELECT 1 FROM shop.journal").is_ok();
    ensure!(
        wait_until(PATIENCE, || is_renamed() || !reparo.is_running()) && is_renamed(),
        "{}",
        reparo.output()
    );
    reparo.kill9();
    Ok(())
}

/// The first way of the page, with DDL and keyless rows. A replica with `-source` must follow.
pub(crate) fn from_the_pumps(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let mariadb = Mariadb::start()?;
    let folder = tempfile::tempdir()?;
    let dir = folder.path();
    let mut replica =
        Replica::new(&program("drainer"), &site.source.pd_url(), &source.url(), Some(*mariadb))?;
    replica.start(&["-copy"])?;
    source.sql(TABLES)?;
    br(site, "backup", &dir.join("monday"))?;
    source.sql(
        "USE shop; DELETE FROM orders WHERE id = 2; INSERT INTO log VALUES (2), (2); ALTER TABLE \
         orders ADD price INT DEFAULT 5;
         UPDATE orders SET price = 6 WHERE id = 3; CREATE TABLE young (id INT PRIMARY KEY); INSERT \
         INTO young VALUES (1);
         RENAME TABLE log TO journal; CREATE VIEW cheap AS SELECT id FROM orders WHERE price < 6; \
         UPDATE kept.t SET v = 1",
    )?;
    source.sql(NIGHTLY)?;
    let stop = note_the_time(site)?;
    let stop_ts = site.source.now()?;
    source.sql(
        "USE shop; INSERT INTO young VALUES (2); INSERT INTO journal VALUES (3); DELETE FROM \
         orders WHERE id = 1",
    )?;
    let later_ts = site.source.now()?;
    source.sql(&format!("DELETE FROM shop.orders; {DROP}; {NIGHTLY}"))?;
    let too_late = note_the_time(site)?;
    let command = block("reparo restore")?
        .replace("10.0.0.1:2379", &site.source.pd_address())
        .replace("/backups/", "")
        .replace("2026-03-01 14:30:00", &stop)
        .replace("mysql://root@10.0.0.5:4000", &source.url());
    expect_refusal(run(dir, &command), "br restore")?;
    br(site, "restore", &dir.join("monday"))?;
    expect_refusal(run(dir, &command.replace(&stop, &too_late)), "again, by the DDL at commit_ts")?;
    // The range changes this row only after an ALTER.
    source.sql("UPDATE shop.orders SET note = 'live' WHERE id = 3")?;
    expect_refusal(run(dir, &command), "shop.orders (id = 3) matches no version")?;
    source.sql("UPDATE shop.orders SET note = 'c' WHERE id = 3")?;
    let expected_later = expected(site, later_ts)?;
    let expected = expected(site, stop_ts)?;
    kill_after_the_rename(source, dir, &command)?;
    let summary = run(dir, &command).map_err(anyhow::Error::msg)?;
    ensure!(summary.contains("no gaps") && summary.contains("LEFT ALONE: kept.t"), "{summary}");
    expect_contents(&source, &expected)?;
    expect_refusal(run(dir, &command), "but not shop.log")?;
    expect_refusal(
        run(dir, &format!("{} -loaded", command.trim())),
        "an earlier restore has brought",
    )?;
    expect_contents(&source, &expected).context("after a second run")?;

    site.reparo("restore", &["-continue", &format!("-stop={later_ts}"), "-into", &source.url()])?;
    let expected = expected_later;
    expect_contents(&source, &expected).context("after -continue")?;

    wait_for(site, *mariadb)?;
    // If the drainer compares a table before BR has filled it, its next comparison comes ten
    // minutes later.
    let is_equal = || {
        std::thread::sleep(Duration::from_secs(5));
        expect_contents(&mariadb, &expected).is_ok()
            && mariadb.dump_views().ok() == source.dump_views().ok()
    };
    ensure!(
        wait_until(Duration::from_secs(720), is_equal),
        "{:?}\n{}",
        expect_contents(&mariadb, &expected),
        replica.log()
    );
    ensure!(source.dump_views()?.values().flatten().count() == 2);
    replica.ctl("compare", 0).map(drop)
}
