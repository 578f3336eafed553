//! Clients go on writing while a DDL or a slow COMMIT runs.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_e2e::connect;
use binlog_testkit::{SqlClient, TidbVersion};
use rand::RngExt as _;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use sqlx::AssertSqlSafe;

use crate::node::Node;
use crate::replicate::restore;
use crate::site::{Mode, Site, Target, expect_contents, reparo};

const WRITERS: usize = 3;

const COLUMNS: &str =
    "(id INT PRIMARY KEY, a INT, d INT NOT NULL DEFAULT 1, u INT, UNIQUE KEY u (u), KEY d (d))";
const PARTITIONED: &str = "(id INT PRIMARY KEY, a INT) PARTITION BY RANGE (id) \
    (PARTITION p0 VALUES LESS THAN (1000000), PARTITION p1 VALUES LESS THAN (2000000))";

const HASHED: &str = "(id INT PRIMARY KEY, a INT) PARTITION BY HASH (id) PARTITIONS 3";
const KEYLESS: &str = "(id INT, a INT) PARTITION BY RANGE (id) \
    (PARTITION p0 VALUES LESS THAN (1000000), PARTITION p1 VALUES LESS THAN (2000000))";
const SPLIT: &str = "ALTER TABLE {table} REORGANIZE PARTITION p0 INTO \
    (PARTITION low VALUES LESS THAN (20), PARTITION high VALUES LESS THAN (1000000))";

const DDLS: [(&str, &str); 14] = [
    (COLUMNS, "ALTER TABLE {table} ADD COLUMN c INT DEFAULT 0"),
    (COLUMNS, "ALTER TABLE {table} DROP COLUMN d"),
    (COLUMNS, "ALTER TABLE {table} MODIFY a VARCHAR(20)"),
    (COLUMNS, "ALTER TABLE {table} RENAME COLUMN a TO c"),
    (COLUMNS, "ALTER TABLE {table} ALTER d SET DEFAULT 5"),
    (COLUMNS, "ALTER TABLE {table} DROP INDEX u"),
    (COLUMNS, "ALTER TABLE {table} ADD UNIQUE both_ids (a, id)"),
    (COLUMNS, "ALTER TABLE {table} ADD COLUMN c INT DEFAULT 0, DROP COLUMN d"),
    (COLUMNS, "ALTER TABLE {table} DROP COLUMN d, ADD COLUMN c INT DEFAULT 0 FIRST, DROP INDEX u"),
    (
        COLUMNS,
        "ALTER TABLE {table} CHANGE a c VARCHAR(20), DROP COLUMN d, ADD INDEX both_ids (u, id)",
    ),
    (COLUMNS, "TRUNCATE TABLE {table}"),
    (COLUMNS, "RENAME TABLE {table} TO {table}_old; CREATE TABLE {table} LIKE {table}_old"),
    (COLUMNS, "DROP TABLE {table}; CREATE TABLE {table} (id INT PRIMARY KEY, c INT)"),
    (PARTITIONED, "ALTER TABLE {table} ADD PARTITION (PARTITION p2 VALUES LESS THAN MAXVALUE)"),
];
/// A binlog does not say whether a row that commits during these went with its partition.
const PARTITION_LOSSES: [(&str, &str); 3] = [
    (PARTITIONED, "ALTER TABLE {table} DROP PARTITION p0"),
    (PARTITIONED, "ALTER TABLE {table} TRUNCATE PARTITION p0"),
    (HASHED, "ALTER TABLE {table} TRUNCATE PARTITION p1"),
];

/// A mixed ALTER has at most one part of each group, because TiDB refuses two changes of one
/// object.
const PARTS: [&[&str]; 5] = [
    &["ADD COLUMN c INT DEFAULT 0", "ADD COLUMN c INT NOT NULL DEFAULT 3 FIRST"],
    &[
        "DROP COLUMN d",
        "MODIFY d BIGINT NOT NULL DEFAULT 2",
        "ALTER d SET DEFAULT 4",
        "DROP INDEX d",
    ],
    &["MODIFY a VARCHAR(20)", "DROP COLUMN a", "RENAME COLUMN a TO b", "ADD INDEX a (a)"],
    &["DROP INDEX u", "RENAME INDEX u TO v"],
    &["ADD COLUMN e VARCHAR(4) DEFAULT 'e'", "COMMENT = 'mixed'"],
];

/// Writes of the old and the new shape. TiDB refuses some of them at each moment.
const WRITES: [&str; 5] = [
    "INSERT INTO {table} (id) VALUES ({id})",
    "UPDATE {table} SET c = 7 WHERE id = {id}",
    "UPDATE {table} SET a = 8 WHERE id = {id}",
    "UPDATE {table} SET d = 9 WHERE id = {id}",
    "UPDATE {table} SET u = 1 WHERE id = {id}",
];

pub(crate) fn ddl(site: &mut Site) -> anyhow::Result<()> {
    expect_equal_after(site, &Target::ALL, &DDLS)?;
    site.clear()?;
    if site.mode == Mode::Capture {
        return expect_equal_after(site, &Target::ALL, &PARTITION_LOSSES);
    }
    site.start_drainers(&Target::ALL, site.source.now()?)?;
    run_under_writes(site.source.client(), &PARTITION_LOSSES)?;
    site.expect_replicas_or_doubts()
}

/// A pump that captures one database follows its tables to their new keys, also those that came
/// while it was down.
pub(crate) fn selected_tables(site: &mut Site) -> anyhow::Result<()> {
    // The pumps of the first cluster capture everything, and would refuse this one.
    let cluster = site.second_cluster();
    let source = cluster.client();
    let copy = site.client(Target::Mysql);
    let mut pump = Node::start("pump", &cluster.pd_url(), "capture = true\ndb = ['busy']")?;
    let start = cluster.now()?;
    source.sql(
        "CREATE DATABASE other; CREATE TABLE other.t (id INT); INSERT INTO other.t VALUES (1)",
    )?;
    run_under_writes(source, &[&DDLS[..], &PARTITION_LOSSES, &[(PARTITIONED, SPLIT)]].concat())?;
    pump.process.kill9();
    source.sql(
        "USE busy; TRUNCATE t0; INSERT INTO t0 (id) VALUES (1); CREATE TABLE late (id INT PRIMARY \
         KEY);
         SPLIT TABLE late BY (2), (3); INSERT INTO late VALUES (1), (2), (3); DROP DATABASE other",
    )?;
    pump.restart()?;
    let from = format!("-from=pd://{}", cluster.pd_address());
    let after = format!("-after-tso={start}");
    let stop = format!("-stop={}", cluster.now()?);
    reparo(&["restore", &from, &after, &stop, "-db=busy", "-into", &copy.url()])?;
    expect_contents(&copy, &source.dump_all()?)?;
    let error =
        reparo(&["look", &from, &after, &stop, "-db=other"]).err().context("look has no error")?;
    ensure!(error.to_string().contains("has captured only busy.*"), "{error}");
    Ok(())
}

/// A table with a key must end equal. Before TiDB 8.4, a keyless one must be flagged.
pub(crate) fn reorganize(site: &mut Site) -> anyhow::Result<()> {
    expect_equal_after(site, &Target::ALL, &[(PARTITIONED, SPLIT)])?;
    site.clear()?;
    if site.programs.version >= TidbVersion(8, 4) {
        return expect_equal_after(site, &Target::ALL, &[(KEYLESS, SPLIT)]);
    }
    let start = site.source.now()?;
    run_under_writes(site.source.client(), &[(KEYLESS, SPLIT)])?;
    let range = [format!("-after-tso={start}"), format!("-stop={}", site.source.now()?)];
    let error = site.reparo("restore", &range).err().context("the restore has no doubt")?;
    ensure!(error.to_string().contains("IN DOUBT: busy.t0"), "{error}");
    Ok(())
}

/// Runs ALTERs with random parts.
pub(crate) fn mixed_alters(site: &mut Site) -> anyhow::Result<()> {
    let mut random = rand::rng();
    let mut alter = || {
        let mut parts: Vec<&str> =
            PARTS.iter().filter_map(|group| group.choose(&mut random).copied()).collect();
        parts.shuffle(&mut random);
        parts.truncate(random.random_range(2..=PARTS.len()));
        format!("ALTER TABLE {{table}} {}", parts.join(", "))
    };
    let alters = [(); 12].map(|()| alter());
    expect_equal_after(
        site,
        &Target::ALL,
        &alters.each_ref().map(|alter| (COLUMNS, alter.as_str())),
    )
    .with_context(|| format!("the tables t0, t1, … got:\n{}", alters.join("\n")))
}

/// In the second ALTER, TiDB makes the dropped indexes public again for one step.
pub(crate) fn slow_alter(site: &mut Site) -> anyhow::Result<()> {
    for parts in [
        "ADD c INT, DROP INDEX k, DROP x, DROP INDEX i",
        "DROP INDEX k, DROP INDEX i, MODIFY k VARCHAR(20) NOT NULL",
    ] {
        alter_slowly(site, &format!("ALTER TABLE busy.t {parts}")).context(parts)?;
        site.clear()?;
    }
    Ok(())
}

/// Open transactions hold up each step, so the pumps see the job when only its first part is done.
fn alter_slowly(site: &mut Site, statement: &str) -> anyhow::Result<()> {
    let source = site.source.client();
    let start = site.source.now()?;
    site.start_drainers(&[Target::Mysql], start)?;
    source.sql(
        "CREATE DATABASE busy; CREATE TABLE busy.t (k INT NOT NULL, x INT, UNIQUE (k), KEY i (k))",
    )?;
    std::thread::scope(|threads| {
        let alter = threads.spawn(|| source.sql(statement));
        let mut key = 0;
        while !alter.is_finished() {
            key += 1;
            let insert = format!("INSERT IGNORE busy.t (k) VALUES (0), ({key})");
            source.sql(&format!("BEGIN; {insert}; DO SLEEP(2); COMMIT; ").repeat(3))?;
        }
        alter.join().ok().context("the ALTER panicked")?
    })?;
    source.sql("INSERT busy.t (k) VALUES (0), (0)")?;
    site.expect_replicas()?;
    let indexes = site.client(Target::Mysql).sql("SHOW INDEX FROM busy.t")?;
    ensure!(indexes.is_empty(), "the replica has kept {indexes}");
    site.drainers.clear();
    restore(site, Target::Mysql, start, site.source.now()?).context("the restore")
}

/// Runs the DDLs under writes. The replicas and a restore must then equal the source.
fn expect_equal_after(
    site: &mut Site,
    targets: &[Target],
    ddls: &[(&str, &str)],
) -> anyhow::Result<()> {
    let start = site.source.now()?;
    site.start_drainers(targets, start)?;
    run_under_writes(site.source.client(), ddls)?;
    site.expect_replicas()?;
    site.drainers.clear();
    restore(site, Target::Mysql, start, site.source.now()?).context("the restore")
}

/// Runs each DDL on a new table with its definition.
fn run_under_writes(source: SqlClient, ddls: &[(&str, &str)]) -> anyhow::Result<()> {
    source.sql("CREATE DATABASE busy")?;
    for (number, (definition, alter)) in ddls.iter().enumerate() {
        let table = format!("busy.t{number}");
        source.sql(&format!("CREATE TABLE {table} {definition}"))?;
        let alter = alter.replace("{table}", &table);
        let next_id = AtomicU32::new(0);
        let is_over = AtomicBool::new(false);
        std::thread::scope(|threads| {
            let writers =
                [(); WRITERS].map(|()| threads.spawn(|| write(source, &table, &next_id, &is_over)));
            let altered = source.sql(&format!("DO SLEEP(0.5); {alter}; DO SLEEP(0.3)"));
            is_over.store(true, Ordering::Relaxed);
            writers
                .into_iter()
                .try_for_each(|writer| writer.join().ok().context("a writer panicked")?)?;
            altered
        })?;
        ensure!(
            source.sql(&format!("SELECT COUNT(*) > 0 FROM {table}"))?.trim() == "1",
            "no writes: {alter}"
        );
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn write(
    source: SqlClient,
    table: &str,
    next_id: &AtomicU32,
    is_over: &AtomicBool,
) -> anyhow::Result<()> {
    let mut session = connect(source).await?;
    while !is_over.load(Ordering::Relaxed) {
        let id = next_id.fetch_add(1, Ordering::Relaxed).to_string();
        for write in WRITES {
            let sql = write.replace("{table}", table).replace("{id}", &id);
            match sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut session).await {
                Ok(_) | Err(sqlx::Error::Database(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    Ok(())
}

/// An optimistic COMMIT waits for another session's lock, and TiDB lets its own locks expire
/// meanwhile.
pub(crate) fn slow_commit(site: &mut Site) -> anyhow::Result<()> {
    let source = site.source.client();
    site.start_drainers(&[Target::Mysql], site.source.now()?)?;
    source.sql(
        "CREATE DATABASE slow; USE slow; CREATE TABLE a (id INT PRIMARY KEY, v INT); CREATE TABLE \
         b LIKE a;
         INSERT INTO a VALUES (1, 0); INSERT INTO b VALUES (1, 0)",
    )?;
    std::thread::scope(|threads| {
        let holder = threads.spawn(|| {
            source.sql(
                "BEGIN PESSIMISTIC; SELECT * FROM slow.b WHERE id = 1 FOR UPDATE; DO SLEEP(15); \
                 ROLLBACK",
            )
        });
        std::thread::sleep(Duration::from_secs(2));
        source.sql(
            "BEGIN OPTIMISTIC; UPDATE slow.a SET v = 1 WHERE id = 1; UPDATE slow.b SET v = 1 WHERE \
             id = 1; COMMIT",
        )?;
        holder.join().ok().context("the other session panicked")?
    })?;
    site.expect_replicas()
}
