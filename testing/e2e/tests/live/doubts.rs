//! Changes of the source that no binlog carries, and recipes of the recovery guide that could harm
//! it.

pub(crate) mod overtaken;

use anyhow::{Context as _, ensure};
use binlog_testkit::TidbCluster;

use crate::site::{PATIENCE, Site, Target, reparo};

/// BR puts rows into the source as files.
pub(crate) fn br_into_the_source(site: &mut Site) -> anyhow::Result<()> {
    let br = site.programs.find("br").context("no br")?;
    let source = site.source.client();
    let folder = tempfile::tempdir()?;
    let pd = site.source.pd_address();
    let run = |command: &str| {
        let storage = format!("--storage=local://{}", folder.path().display());
        let flags =
            [command, "db", "--db=filled", "--check-requirements=false", "--log-file=br.log"];
        let flags = flags.map(str::to_owned).into_iter().chain([format!("--pd={pd}"), storage]);
        TidbCluster::run_tool(&br, &flags.collect::<Vec<_>>())
    };
    source.sql(
        "CREATE DATABASE filled; CREATE TABLE filled.t (id INT PRIMARY KEY); INSERT INTO filled.t \
         VALUES (1)",
    )?;
    run("backup")?;
    source.sql("DROP DATABASE filled")?;
    let start = site.source.now()?;
    run("restore")?;
    source.sql("INSERT INTO filled.t VALUES (2)")?;

    let range = [format!("-after-tso={start}"), format!("-stop={}", site.source.now()?)];
    let flags = [&range[0], &range[1], &format!("-into={}", site.client(Target::Tidb).url())];
    for command in ["restore", "check"] {
        let error =
            site.reparo(command, &flags).err().with_context(|| format!("{command} is content"))?;
        ensure!(error.to_string().contains("filled.t"), "{error}");
    }
    site.start_drainers(&[Target::Mysql], start)?;
    site.drainers[0].1.process.wait_for_output("a table is in doubt: filled.t", PATIENCE)
}

/// Follows "Restore tables into the live cluster" for a table with a foreign key.
pub(crate) fn table_with_a_foreign_key_comes_back(site: &mut Site) -> anyhow::Result<()> {
    let source = site.source.client();
    let folder = tempfile::tempdir()?;
    let backup = folder.path().join("backup").display().to_string();
    source.sql(
        "CREATE DATABASE shop; USE shop; CREATE TABLE orders (id INT PRIMARY KEY);
         CREATE TABLE items (id INT PRIMARY KEY, o INT, CONSTRAINT of_order FOREIGN KEY (o) \
         REFERENCES orders (id));
         INSERT INTO orders VALUES (1); INSERT INTO items VALUES (1, 1)",
    )?;
    reparo(&["backup", "-live", &source.url(), "-out", &backup])?;
    let stop = site.source.now()?.to_string();
    source.sql("DROP TABLE shop.items")?;
    let flags = [
        "-full-backup",
        &backup,
        "-db=shop",
        "-rename=shop:shop_restored",
        "-stop",
        &stop,
        "-into",
        &source.url(),
    ];
    site.reparo("restore", &flags)?;
    source.sql(
        "RENAME TABLE shop_restored.items TO shop.items;
         INSERT INTO shop.orders VALUES (2); INSERT INTO shop.items VALUES (2, 2)",
    )?;
    ensure!(source.sql("SELECT COUNT(*) FROM shop.items")?.trim() == "2", "rows are missing");
    Ok(())
}
