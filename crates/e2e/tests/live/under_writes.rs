//! Clients go on writing while a DDL or a slow COMMIT runs.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_testkit::SqlClient;
use sqlx::AssertSqlSafe;

use crate::replicate::restore;
use crate::scenario::connect;
use crate::site::{Site, Target};

const WRITERS: usize = 3;

/// Each ALTER runs on a new table with these columns.
const COLUMNS: &str =
    "(id INT PRIMARY KEY, a INT, d INT NOT NULL DEFAULT 1, u INT, UNIQUE KEY u (u), KEY d (d))";
const PARTITIONED: &str = "(id INT PRIMARY KEY, a INT) PARTITION BY RANGE (id) \
    (PARTITION p0 VALUES LESS THAN (1000000), PARTITION p1 VALUES LESS THAN (2000000))";

const ALTERS: [(&str, &str); 9] = [
    (COLUMNS, "ADD COLUMN c INT DEFAULT 0"),
    (COLUMNS, "DROP COLUMN d"),
    (COLUMNS, "MODIFY a VARCHAR(20)"),
    (COLUMNS, "DROP INDEX u"),
    (COLUMNS, "ADD COLUMN c INT DEFAULT 0, DROP COLUMN d"),
    (COLUMNS, "DROP COLUMN d, ADD COLUMN c INT DEFAULT 0 FIRST, DROP INDEX u"),
    (COLUMNS, "CHANGE a c VARCHAR(20), DROP COLUMN d, ADD INDEX both_ids (u, id)"),
    (PARTITIONED, "DROP PARTITION p0"),
    (PARTITIONED, "TRUNCATE PARTITION p0"),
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
    let (start, source) = (site.source.now()?, site.source.client());
    site.start_drainers(&Target::ALL, start)?;
    source.sql("CREATE DATABASE busy")?;
    for (number, (definition, alter)) in ALTERS.iter().enumerate() {
        let table = format!("busy.t{number}");
        source.sql(&format!("CREATE TABLE {table} {definition}"))?;
        let (next_id, is_over) = (AtomicU32::new(0), AtomicBool::new(false));
        std::thread::scope(|threads| {
            let writers = [(); WRITERS].map(|()| threads.spawn(|| write(source, &table, &next_id, &is_over)));
            let altered = source.sql(&format!("DO SLEEP(0.5); ALTER TABLE {table} {alter}; DO SLEEP(0.3)"));
            is_over.store(true, Ordering::Relaxed);
            writers.into_iter().try_for_each(|writer| writer.join().ok().context("a writer panicked")?)?;
            altered
        })?;
        ensure!(
            source.sql(&format!("SELECT COUNT(*) > 0 FROM {table}"))?.trim() == "1",
            "no writes: {alter}"
        );
    }
    site.expect_replicas()?;
    site.drainers.clear();
    restore(site, Target::Mysql, start, site.source.now()?).context("the restore")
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

/// An optimistic COMMIT waits for another session's lock, and TiDB lets its own locks expire meanwhile.
pub(crate) fn slow_commit(site: &mut Site) -> anyhow::Result<()> {
    let source = site.source.client();
    site.start_drainers(&[Target::Mysql], site.source.now()?)?;
    source.sql(
        "CREATE DATABASE slow; USE slow; CREATE TABLE a (id INT PRIMARY KEY, v INT); CREATE TABLE b LIKE a;
         INSERT INTO a VALUES (1, 0); INSERT INTO b VALUES (1, 0)",
    )?;
    std::thread::scope(|threads| {
        let holder = threads.spawn(|| {
            source.sql(
                "BEGIN PESSIMISTIC; SELECT * FROM slow.b WHERE id = 1 FOR UPDATE; DO SLEEP(15); ROLLBACK",
            )
        });
        std::thread::sleep(Duration::from_secs(2));
        source.sql("BEGIN OPTIMISTIC; UPDATE slow.a SET v = 1 WHERE id = 1; UPDATE slow.b SET v = 1 WHERE id = 1; COMMIT")?;
        holder.join().ok().context("the other session panicked")?
    })?;
    site.expect_replicas()
}
