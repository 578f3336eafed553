//! The destination of a drainer with `-repair` that was killed in a comparison. It has repaired
//! some rows and saved their old values, and it has set another table aside.

use std::fs;

use anyhow::{Result, ensure};
use binlog_testkit::{Mariadb, Replica, SqlServer, wait_until};
use binlog_types::Ts;

use super::frozen::{Folder, PATIENCE};
use super::upkeep::{TABLE_STATES, data_dir, pass_frozen_time, save_time};
use crate::support::last_commit_ts;
use crate::table_copy::point;
use crate::upkeep::Source;

/// Both get their rows after the point `mid`.
const TABLES: &str = "~^(jsons|nopk)$";
const DAMAGED_ROWS: &str = "SELECT COUNT(*) FROM types.jsons WHERE j = '4711'";

fn saved_tables(server: &SqlServer) -> Result<String> {
    server.sql("SHOW TABLES FROM tidb_binlog LIKE 'saved1%'")
}

fn has_saved_progress(replica: &Replica) -> bool {
    let states = fs::read_to_string(data_dir(replica).join(TABLE_STATES));
    states.is_ok_and(|states| states.contains(r#""after":["#))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "./dev freeze"]
async fn freeze() -> Result<()> {
    let source = Source::start().await?;
    let server = Mariadb::start()?;
    source.system.restore(&server, point("types", "mid").raw())?;
    for (database, table) in server.dump_all()?.tables.into_keys() {
        if (database.as_str(), table.as_str()) != ("types", "jsons") {
            server.sql(&format!("DROP TABLE `{database}`.`{}`", table.replace('`', "``")))?;
        }
    }
    let mut replica = source.replica(Some(*server), TABLES)?;
    // The table that is missing is too large for a copy, so it stays aside.
    replica.start(&["-repair", "-repair-max-size=1B", "-compare-rate=1"])?;
    replica.wait_for("-table types.nopk` tries again")?;
    replica.wait_for_status(|status| status["LastTS"].as_u64() >= Some(last_commit_ts("types")))?;
    server.sql("UPDATE types.jsons SET j = '4711'")?;
    replica.http("PUT", "/compare/types.jsons")?;
    replica.wait_for("rows are repaired")?;
    ensure!(wait_until(PATIENCE, || has_saved_progress(&replica)), "{}", replica.log());
    replica.kill9();
    ensure!(server.sql(DAMAGED_ROWS)? != "0\n", "the comparison has ended");

    let folder = Folder::new();
    server.sql("DROP DATABASE tidb_binlog_reparo")?;
    folder.save_databases("repairing.sql", &server);
    fs::copy(data_dir(&replica).join(TABLE_STATES), folder.path(TABLE_STATES))?;
    save_time(&source, &folder)?;
    folder.freeze("repairs");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_repair_resumes_and_a_table_stays_aside_until_it_is_copied() -> Result<()> {
    let source = Source::start().await?;
    for folder in Folder::of_all_releases("repairs") {
        pass_frozen_time(&source, &folder)?;
        let server = folder.server_with("repairing.sql");
        let mut replica = source.replica(Some(*server), TABLES)?;
        fs::create_dir(data_dir(&replica))?;
        fs::copy(folder.path(TABLE_STATES), data_dir(&replica).join(TABLE_STATES))?;
        let frozen_saved = saved_tables(&server)?;
        ensure!(!frozen_saved.is_empty());

        replica.start(&["-repair", "-repair-max-size=1B", "-repair-keep=876000h"])?;
        replica.wait_for("the comparison resumes")?;
        let is_repaired = || server.sql(DAMAGED_ROWS).is_ok_and(|count| count == "0\n");
        ensure!(wait_until(PATIENCE, is_repaired), "{}", replica.log());
        ensure!(saved_tables(&server)?.contains(&frozen_saved), "the saved rows are gone");
        ensure!(replica.http("GET", "/status")?.contains("set-aside"), "{}", replica.log());

        replica.wait_for_status(|status| !status.to_string().contains(r#""awaits_copy":true"#))?;
        replica.ctl("copy-table -table types.nopk", 0)?;
        replica.wait_for_repairs(Ts::ZERO)?;
        replica.ctl("compare", 0)?;

        replica.start(&["-repair-keep=1s"])?;
        let has_expired = || saved_tables(&server).is_ok_and(|now| !now.contains(&frozen_saved));
        ensure!(wait_until(PATIENCE, has_expired), "{}", replica.log());
    }
    Ok(())
}
