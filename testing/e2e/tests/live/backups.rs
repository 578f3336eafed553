//! Reads snapshots of the source while its clients write. Each result must be that of exactly the
//! right moment.

use std::path::Path;

use anyhow::{Context as _, ensure};
use binlog_testkit::{SqlClient, TidbCluster};

use crate::bank::Bank;
use crate::site::{Site, Target, expect_contents, reparo};

pub(crate) fn table_as_it_was(site: &mut Site) -> anyhow::Result<()> {
    let bank = Bank::open(site.source.client())?;
    bank.work()?;
    let moment = site.source.now()?;
    bank.work()?;
    for target in Target::ALL {
        let live = site.source.client().url();
        let into = site.client(target).url();
        reparo(&[
            "restore",
            "-live",
            &live,
            "-db=bank",
            "-before",
            &moment.next().to_string(),
            "-into",
            &into,
        ])?;
        expect_contents(&site.client(target), &site.truth(moment)?)
            .with_context(|| format!("{target:?}"))?;
    }
    bank.close().map(drop)
}

/// TiDB hides what a DDL drops some steps before the commit_ts that reparo shows for it.
pub(crate) fn table_before_a_drop(site: &mut Site) -> anyhow::Result<()> {
    let source = site.source.client();
    let into = site.client(Target::Mysql);
    for accident in [
        "ALTER TABLE gone.t DROP PARTITION p0",
        "ALTER TABLE gone.t DROP COLUMN note",
        "DROP TABLE gone.t",
        "DROP DATABASE gone",
    ] {
        [&source, &into].into_iter().try_for_each(crate::site::drop_databases)?;
        source.sql(
            "CREATE DATABASE gone; CREATE TABLE gone.t (id INT PRIMARY KEY, note TEXT) PARTITION \
             BY RANGE (id)
             (PARTITION p0 VALUES LESS THAN (10), PARTITION p1 VALUES LESS THAN MAXVALUE); INSERT \
             INTO gone.t VALUES (1, 'a'), (11, 'b')",
        )?;
        let before = site.source.now()?;
        source.sql(accident)?;
        let range = [format!("-after-tso={before}"), format!("-stop={}", site.source.now()?)];
        let events = site.reparo("restore", &[&range[0], &range[1], "-format=json"])?;
        let ddl: serde_json::Value =
            serde_json::from_str(events.lines().last().context("no DDL")?)?;
        let commit_ts = ddl["commit_ts"].as_str().context("no commit_ts")?;
        reparo(&[
            "restore",
            "-live",
            &source.url(),
            "-db=gone",
            "-before",
            commit_ts,
            "-into",
            &into.url(),
        ])?;
        expect_contents(&into, &site.truth(before)?).context(accident)?;
    }
    Ok(())
}

/// TiDB shows these members without escapes.
pub(crate) fn members_with_backslashes(site: &mut Site) -> anyhow::Result<()> {
    let source = site.source.client();
    let copy = |into: &SqlClient| {
        let (live, into) = (source.url(), into.url());
        reparo(&["restore", "-live", &live, "-db=paths", "-before=latest", "-into", &into])
    };
    source.sql(
        r"CREATE DATABASE paths;
          CREATE TABLE paths.t (id INT PRIMARY KEY, e ENUM('\\\\srv', 'C:\\temp', 'a\nb', 'C:\\new'),
                                s SET('\\Z', 'c\nd'));
          INSERT INTO paths.t VALUES (1, 1, 1), (2, 2, 2), (3, 3, 3)",
    )?;
    let into = site.client(Target::Mysql);
    copy(&into)?;
    let names = "SELECT HEX(CONCAT(e, s)) FROM paths.t ORDER BY id";
    ensure!(into.sql(names)? == source.sql(names)?, "{}", into.sql(names)?);

    into.sql("DROP DATABASE paths")?;
    source.sql("INSERT INTO paths.t VALUES (4, 4, 0)")?;
    copy(&into)?;
    ensure!(into.sql(names)? == source.sql(names)?, "{}", into.sql(names)?);

    // The rows cannot tell which of two members that are shown alike has the backslash.
    into.sql("DROP DATABASE paths")?;
    source.sql(
        r"CREATE TABLE paths.u (e ENUM('C:\new', 'C:\\new')); INSERT INTO paths.u VALUES (2)",
    )?;
    let refusal = copy(&into).err().context("an ambiguous member was copied")?;
    ensure!(refusal.to_string().contains(r"the member 'C:\new' of `e`"), "{refusal}");
    Ok(())
}

/// The types inside JSON are read by key, and TiDB looks for a key only in its proper partition.
pub(crate) fn misplaced_rows_with_json(site: &mut Site) -> anyhow::Result<()> {
    let source = site.source.client();
    source.sql(
        "CREATE DATABASE misplaced; USE misplaced;
         CREATE TABLE t (id INT PRIMARY KEY, j JSON) PARTITION BY RANGE (id)
         (PARTITION p0 VALUES LESS THAN (100), PARTITION p1 VALUES LESS THAN MAXVALUE);
         CREATE TABLE x (id INT PRIMARY KEY, j JSON); INSERT INTO x VALUES (5, '[1.0]');
         ALTER TABLE t EXCHANGE PARTITION p1 WITH TABLE x WITHOUT VALIDATION",
    )?;
    let folder = tempfile::tempdir()?;
    let backup = folder.path().join("backup").display().to_string();
    reparo(&["backup", "-live", &source.url(), "-db=misplaced", "-out", &backup])?;
    let checksums = std::fs::read(Path::new(&backup).join("checksums.json"))?;
    let checksums: serde_json::Value = serde_json::from_slice(&checksums)?;
    ensure!(checksums["tables"][0]["rows"] == 1, "{checksums}");

    let into = site.client(Target::Mysql);
    let (live, url) = (source.url(), into.url());
    reparo(&["restore", "-live", &live, "-db=misplaced", "-before=latest", "-into", &url])?;
    let row = into.sql("SELECT id, JSON_TYPE(j->'$[0]') FROM misplaced.t")?;
    ensure!(row == "5\tDOUBLE\n", "{row}");
    Ok(())
}

pub(crate) fn by_reparo(site: &mut Site) -> anyhow::Result<()> {
    let live = site.source.client().url();
    let back_up = |dir: &Path| reparo(&["backup", "-live", &live, "-out", &dir.to_string_lossy()]);
    restore_after_backup(
        site,
        back_up,
        |site, _, flags| site.reparo("restore", flags),
        Target::Mysql,
    )
}

pub(crate) fn with_a_ttl(site: &mut Site) -> anyhow::Result<()> {
    let source = site.source.client();
    source
        .sql("CREATE DATABASE web; CREATE TABLE web.visits (at DATE) TTL = at + INTERVAL 1 DAY")?;
    let folder = tempfile::tempdir()?;
    let backup = folder.path().join("backup").display().to_string();
    reparo(&["backup", "-live", &source.url(), "-out", &backup])?;
    let stop = format!("-stop={}", site.source.now()?);
    site.reparo(
        "restore",
        &["-full-backup", &backup, "-db=web", "-rename=web:copy", &stop, "-into", &source.url()],
    )?;
    let shown = source.sql("SHOW CREATE TABLE copy.visits")?;
    ensure!(shown.contains("TTL_ENABLE='OFF'"), "{shown}");
    Ok(())
}

pub(crate) fn by_dumpling(site: &mut Site) -> anyhow::Result<()> {
    let dumpling = site.programs.find("dumpling").context("no dumpling")?;
    let port = site.source.client().port();
    let back_up = |dir: &Path| {
        let flags = [
            "--host=127.0.0.1".to_owned(),
            "--status-addr=".to_owned(),
            "--params=time_zone=+00:00".to_owned(),
            format!("--port={port}"),
            format!("--output={}", dir.display()),
        ];
        TidbCluster::run_tool(&dumpling, &flags)
    };
    let restore = |site: &Site, _: &Path, flags: &[String]| {
        site.reparo("restore", &[flags, &["-backup-time-zone=+00:00".to_owned()]].concat())
    };
    restore_after_backup(site, back_up, restore, Target::Mysql)
}

pub(crate) fn by_br(site: &mut Site) -> anyhow::Result<()> {
    let br = site.programs.find("br").context("no br")?;
    let run = |command: &str, cluster: &TidbCluster, dir: &Path| {
        let flags = [
            command.to_owned(),
            "full".to_owned(),
            // The programs may be of different versions.
            "--check-requirements=false".to_owned(),
            "--log-file=br.log".to_owned(),
            format!("--pd={}", cluster.pd_address()),
            format!("--storage=local://{}", dir.display()),
        ];
        TidbCluster::run_tool(&br, &flags)
    };
    let restore = |site: &Site, dir: &Path, flags: &[String]| {
        let advice = site
            .reparo("restore", flags)
            .err()
            .context("reparo cannot load BR's files")?
            .to_string();
        let pd = format!("--pd {}", site.second_cluster().pd_address());
        ensure!(advice.contains("br restore full") && advice.contains(&pd), "{advice}");
        run("restore", site.second_cluster(), dir)?;
        site.reparo("restore", flags)
    };
    restore_after_backup(site, |dir| run("backup", &site.source, dir), restore, Target::Tidb)
}

/// If the backup is of another moment than it says, the keyless table has too many rows in the end,
/// or too few.
fn restore_after_backup(
    site: &Site,
    back_up: impl FnOnce(&Path) -> anyhow::Result<String>,
    restore: impl FnOnce(&Site, &Path, &[String]) -> anyhow::Result<String>,
    target: Target,
) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let bank = Bank::open(site.source.client())?;
    let dir = folder.path().join("backup");
    bank.work()?;
    back_up(&dir)?;
    bank.work()?;
    let moment = site.source.now()?;
    bank.work()?;
    bank.close()?;
    let client = site.client(target);
    let flags = [
        format!("-full-backup={}", dir.display()),
        format!("-stop={moment}"),
        format!("-into={}", client.url()),
    ];
    restore(site, &dir, &flags)?;
    expect_contents(&client, &site.truth(moment)?)
}
