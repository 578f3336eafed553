//! Drainers read recorded change feeds through pumps that capture different tables.

use anyhow::Result;
use binlog_e2e::{System, program};
use binlog_testkit::{BinlogServer, assert_same};
use binlog_types::Ts;

use crate::captures::compared;
use crate::change_feed::{LIMIT, capturing, contents, point};
use crate::change_feed_tables::{FIRST, SECOND, sharing};
use crate::sqlite;
use crate::support::{file_checkpoint, schemas};

/// Starts a drainer that writes MySQL's binlog.
fn binlog_server(system: &System, start: Ts, syncer: &str) -> Result<BinlogServer> {
    let mut server = BinlogServer::new(&program("drainer"), &system.cluster.url(), "")?;
    server.drainer.syncer += syncer;
    server.start(&[&format!("-initial-commit-ts={start}")])?;
    Ok(server)
}

/// The GTIDs, statements and rows of the binlog at the end of a recording.
fn binlog_of(system: &System, start: Ts, name: &str) -> Result<Vec<String>> {
    let server = binlog_server(system, start, "")?;
    system.cluster.play_until(Ts::MAX);
    server.gtids_after(point(name, "end"))?;
    let files = server.sql("SHOW BINARY LOGS")?;
    let mut lines = Vec::new();
    for file in files.lines().filter_map(|line| line.split('\t').next()) {
        let path = server.dir().join(file).display().to_string();
        let text = server.run("mysqlbinlog", &["-v", "--base64-output=decode-rows", &path])?;
        let kinds = ["SET @@SESSION.GTID_NEXT", "###", "CREATE", "ALTER", "RENAME", "DROP"];
        let is_content = |line: &&str| kinds.iter().any(|kind| line.starts_with(kind));
        lines.extend(text.lines().filter(is_content).map(str::to_owned));
    }
    Ok(lines)
}

fn expect_the_binlog_of_one_pump(name: &str, pumps: &[&[&str]]) -> Result<()> {
    let whole = capturing(name, 1);
    let shared = sharing(name, pumps);
    // The UUID of the GTIDs depends on the start.
    let start = whole.cluster.now().max(shared.cluster.now());
    let expected = binlog_of(&whole, start, name)?;
    let found = binlog_of(&shared, start, name)?;
    assert!(expected.iter().filter(|line| line.contains("GTID_NEXT")).count() > 100);
    assert_eq!(found.iter().zip(&expected).find(|(found, expected)| found != expected), None);
    assert_eq!(found.len(), expected.len());
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn transactions_across_pumps_have_the_gtids_and_rows_of_one_pump() -> Result<()> {
    let pumps: [&[&str]; 3] = [
        &["-table=bank.accounts,churn.hist"],
        &["-table=bank.transfers,churn.hist"],
        &["-except=bank.accounts,bank.transfers"],
    ];
    expect_the_binlog_of_one_pump("txn", &pumps)
}

/// The recording renames `b` to `b2` and then to `d2.b3`, and swaps `s1` and `s2`. A gap or a doubt
/// would halt the binlog.
#[test]
#[ignore = "needs a server: ./dev test --all"]
fn renames_across_pumps_have_the_gtids_and_rows_of_one_pump() -> Result<()> {
    expect_the_binlog_of_one_pump("ddl", &[&["-table=*.b2,*.s1"], &["-except=*.b2,*.s1"]])
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_pump_that_is_down_holds_up_only_the_readers_of_its_tables() -> Result<()> {
    let mut system =
        sharing("seed", &[&[&format!("-db={FIRST}")], &[&format!("-except={FIRST}.*")]]);
    let start = system.cluster.now();
    let all = binlog_server(&system, start, "")?;
    let second = binlog_server(&system, start, &format!("\nreplicate-do-db = ['{SECOND}']"))?;
    system.cluster.play_until(point("seed", "before_drop"));
    all.gtids_after(point("seed", "full_backup"))?;
    second.gtids_after(point("seed", "full_backup"))?;
    system.kill_pump(0);
    system.cluster.play_until(Ts::MAX);
    let end = point("seed", "end");
    second.gtids_after(end)?;
    all.drainer.wait_for_status(|status| {
        assert!(status["LastTS"].as_u64() < Some(end.raw()), "{status}");
        status.to_string().contains(&format!("all tables of {FIRST} from pump pump0"))
    })?;
    system.start_pump(0)?;
    all.gtids_after(end).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_database_moves_to_a_new_pump_under_a_running_drainer() -> Result<()> {
    let mut system = sharing("seed", &[&[]]);
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("replica.db");
    system.start_file_drainer(&file)?;
    system.cluster.play_until(point("seed", "full_backup"));
    system.add_pump_with(&[&format!("-db={FIRST}")])?;
    system.cluster.play_until(point("seed", "before_delete"));
    system.kill_pump(0);
    system.start_pump_with(0, &[&format!("-except={FIRST}.*")])?;
    system.cluster.play_until(Ts::MAX);
    system.wait_until(point("seed", "end").raw(), LIMIT, || file_checkpoint(&file))?;
    system.kill_drainer();
    let mut found = sqlite::contents(&file).await;
    let databases = schemas("change-feed/seed");
    found.tables.retain(|(database, _), _| databases.contains(database));
    assert_same(&contents("seed", "end"), &compared(found), &sqlite::comparison());
    Ok(())
}
