//! The destinations of drainers that were killed in their first copy, and in the swap of a later
//! one.

use std::fs;
use std::io::Write as _;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use binlog_testkit::{Mariadb, Replica, SqlServer, wait_until};
use binlog_types::Ts;

use super::frozen::{Folder, PATIENCE};
use crate::upkeep::{Source, TWO_TABLES};

pub(super) const TABLE_STATES: &str = "tables.json";
/// What belongs to the swapped table, besides its rows.
const BELONGINGS: &str = "SELECT referenced_table_name FROM \
    information_schema.referential_constraints; SELECT table_name FROM information_schema.tables \
    WHERE table_schema = 'types' ORDER BY 1";

pub(super) fn data_dir(replica: &Replica) -> std::path::PathBuf {
    replica.file().with_file_name("data")
}

pub(super) fn save_time(source: &Source, folder: &Folder) -> Result<()> {
    Ok(fs::write(folder.path("now.txt"), source.system.cluster.now().to_string())?)
}

/// The clock of this machine may be behind that of the release.
pub(super) fn pass_frozen_time(source: &Source, folder: &Folder) -> Result<()> {
    let frozen_at = Ts::new(fs::read_to_string(folder.path("now.txt"))?.parse()?);
    if source.system.cluster.now() < frozen_at {
        source.system.cluster.advance(frozen_at);
    }
    Ok(())
}

fn expect_source_rows(source: &Source, server: &SqlServer) -> Result<()> {
    let rows = "SELECT * FROM types.ints ORDER BY id; SELECT COUNT(*) FROM types.nopk";
    assert_eq!(server.sql(rows)?, source.tidb.sql(rows)?);
    Ok(())
}

fn freeze_first_copy(source: &Source, folder: &Folder) -> Result<()> {
    let server = Mariadb::start()?;
    let mut replica = source.replica(Some(*server), TWO_TABLES)?;
    // The copy fills empty tables that exist already. It waits at this one, which seems to be full.
    source.system.restore(&server, crate::support::last_commit_ts("types"))?;
    for table in server.dump(&["types"])?.tables.into_keys().map(|(_, table)| table) {
        let verb =
            if ["ints", "nopk"].contains(&table.as_str()) { "TRUNCATE" } else { "DROP TABLE" };
        server.sql(&format!("{verb} types.`{}`", table.replace('`', "``")))?;
    }
    server.sql(
        "DROP DATABASE tidb_binlog_reparo; USE types;
         CREATE TRIGGER no_room BEFORE INSERT ON ints FOR EACH ROW SIGNAL SQLSTATE 'HY000' SET \
         MYSQL_ERRNO = 1114",
    )?;
    replica.launch(&["-copy"])?;
    replica.wait_for("the initial load is waiting")?;
    replica.kill9();
    server.sql("DROP TRIGGER types.no_room")?;
    folder.save_databases("copying.sql", &server);
    Ok(())
}

fn freeze_swap(source: &Source, folder: &Folder) -> Result<()> {
    let server = Mariadb::start()?;
    let mut replica = source.replica(Some(*server), TWO_TABLES)?;
    replica.start(&["-copy"])?;
    server.sql(
        "UPDATE types.ints SET id = -4711 ORDER BY id LIMIT 1; CREATE DATABASE own; SET \
         foreign_key_checks = 0;
         CREATE TABLE own.child (id BIGINT PRIMARY KEY, FOREIGN KEY (id) REFERENCES types.ints \
         (id))",
    )?;
    // The RENAME of the swap waits for this reader.
    let mut reader = Command::new("mariadb");
    reader.args(["--no-defaults", "-h127.0.0.1", "-uroot", &format!("-P{}", server.port())]);
    let mut reader = reader.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
    writeln!(
        reader.stdin.as_ref().unwrap(),
        "BEGIN; SELECT * FROM types.ints; SELECT GET_LOCK('reads', 0);"
    )?;
    ensure!(wait_until(PATIENCE, || server.sql("SELECT IS_FREE_LOCK('reads')").unwrap() == "0\n"));
    replica.http("PUT", "/copy/types.ints")?;
    let renames = "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE 'RENAME%'";
    ensure!(wait_until(PATIENCE, || server.sql(renames).unwrap() == "1\n"), "{}", replica.log());
    replica.kill9();
    reader.wait()?;
    ensure!(wait_until(PATIENCE, || server.sql(renames).unwrap() == "0\n"));
    ensure!(server.sql(BELONGINGS)?.contains("_binlog_copy_"), "the swap has ended");
    folder.save_databases("swapping.sql", &server);
    fs::copy(data_dir(&replica).join(TABLE_STATES), folder.path(TABLE_STATES))?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "./dev freeze"]
async fn freeze() -> Result<()> {
    let source = Source::start().await?;
    let folder = Folder::new();
    freeze_first_copy(&source, &folder)?;
    freeze_swap(&source, &folder)?;
    save_time(&source, &folder)?;
    folder.freeze("upkeep");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn an_interrupted_first_copy_and_an_interrupted_swap_end() -> Result<()> {
    let source = Source::start().await?;
    for folder in Folder::of_all_releases("upkeep") {
        pass_frozen_time(&source, &folder)?;

        let server = folder.server_with("copying.sql");
        let mut replica = source.replica(Some(*server), TWO_TABLES)?;
        replica.expect_refusal(&[], "Continue it with -source and -copy")?;
        replica.start(&["-copy"])?;
        expect_source_rows(&source, &server)?;
        drop(replica);

        let server = folder.server_with("swapping.sql");
        let mut replica = source.replica(Some(*server), TWO_TABLES)?;
        fs::create_dir(data_dir(&replica))?;
        fs::copy(folder.path(TABLE_STATES), data_dir(&replica).join(TABLE_STATES))?;
        replica.start(&["-copy"])?;
        replica.wait_for_repairs(Ts::ZERO)?;
        assert_eq!(server.sql(BELONGINGS)?, "ints\nints\nnopk\n");
        expect_source_rows(&source, &server)?;
    }
    Ok(())
}
