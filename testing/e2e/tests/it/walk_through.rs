//! Brings rows back after a mistaken DELETE and two DROP DATABASE statements of a real TiDB, only
//! with commands of the guides in docs/recover. The test types them as a reader does: with other
//! addresses, names and times. `guides/recovery.rs` compares the output that the guides show.

use std::process::Command;

use anyhow::{Context as _, Result};
use binlog_e2e::{Manual, System};
use binlog_proto::binlog::Binlog;
use binlog_testkit::{Comparison, Mariadb, Replayer, SqlServer, TidbSnapshots, fixtures};
use binlog_types::Ts;
use prost::Message as _;

use crate::support::{clear, dump, output_of, schemas};

const TABLE: &str = "full_backup_point_recover_1.jan_test_1";

/// The names and times of the page, and those of the capture. The DELETE ran at 13:57:49.984 in
/// Berlin.
const REPLACEMENTS: [(&str, &str); 8] = [
    ("shop.orders", TABLE),
    ("-db shop", "-db full_backup_point_recover_1"),
    ("-key 4711", "-key 1"),
    ("old.state = 'open'", "old.name = 'jan_test_1'"),
    ("2026-11-22 12:00", "2026-11-22 13:57"),
    ("2026-11-22 12:29", "2026-11-22 13:57:49"),
    ("2026-11-22 12:30", "2026-11-22 13:57:49"),
    ("2026-11-22 12:31", "2026-11-22 13:57:51"),
];

/// The manual, for a reader with these servers.
fn manual_for(system: &System, live: &SqlServer, restored: &SqlServer) -> Result<Manual> {
    let mut manual = Manual::read()?;
    manual.replace("10.0.0.1:2379", system.cluster.url().replace("http://", ""));
    manual.replace("10.0.0.5:4000", format!("127.0.0.1:{}", live.port()));
    manual.replace("10.0.0.5 -P 4000", format!("127.0.0.1 -P {}", live.port()));
    manual.replace("10.0.0.9:3306", format!("127.0.0.1:{}", restored.port()));
    for (old, new) in REPLACEMENTS {
        manual.replace(old, new);
    }
    std::fs::create_dir(manual.path("backups"))?;
    Ok(manual)
}

/// Runs the command that begins with `beginning` in the output of another one.
fn follow_advice(manual: &Manual, output: &str, beginning: &str) -> Result<String> {
    let command = output.lines().map(str::trim).find(|line| line.starts_with(beginning));
    manual.paste(command.with_context(|| format!("no advice to run {beginning}: {output}"))?)
}

/// Starts a server with the same rows that answers `reparo backup` as a TiDB does. Returns its
/// port, too.
fn tidb_with_rows_of(server: &SqlServer, present: Ts) -> (SqlServer, u16) {
    let mut dump = Command::new("mariadb-dump");
    dump.args(["--no-defaults", "--host=127.0.0.1", "--protocol=tcp", "--user=root", "--hex-blob"]);
    dump.arg(format!("--port={}", server.port())).arg("--databases").args(schemas("seed"));
    let copy = Mariadb::start_with(&[TidbSnapshots::VERSION]).unwrap();
    copy.sql(&output_of(dump.output().unwrap()).unwrap().0).unwrap();
    let port = TidbSnapshots { moments: &[(present, &copy)], present, safe_point: Ts::ZERO }
        .serve()
        .unwrap();
    (copy, port)
}

/// The position of the first DROP DATABASE among the calls of the capture.
fn first_drop(replayer: &Replayer) -> usize {
    let is_drop = |payload: &bytes::Bytes| {
        let query = Binlog::decode(payload.clone()).unwrap().ddl_query.unwrap_or_default();
        String::from_utf8_lossy(&query).to_lowercase().starts_with("drop database")
    };
    replayer.frames().iter().position(|frame| is_drop(&frame.payload)).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn rows_come_back_with_the_commands_of_the_recovery_pages() -> Result<()> {
    let system = System::start("seed", 1)?;
    let replayer = Replayer::fixture("seed", &system.hosts())?;
    let first_drop = first_drop(&replayer);
    replayer.run(0..first_drop, Some(&system.cluster)).await?;
    let points = fixtures::points("seed")?;
    system.cluster.set_tso_floor(points["before_drop"].tso);

    // The database in use, and an empty one for the restore.
    let live = Mariadb::start()?;
    let restored = Mariadb::start()?;
    let mut manual = manual_for(&system, &live, &restored)?;
    system.restore(&live, points["full_backup"].tso.raw())?;
    let (_tidb, port) = tidb_with_rows_of(&live, points["full_backup"].tso);
    manual.replace(
        "-live mysql://root@10.0.0.5:4000",
        format!("-live mysql://root@127.0.0.1:{port}"),
    );
    manual.run("backups", "reparo backup", "")?;
    clear(&live, &schemas("seed"));
    system.restore(&live, points["before_drop"].tso.raw())?;
    let expected = fixtures::contents("seed", "before_delete")?;
    let has_lost_rows = |server: &SqlServer| {
        Comparison::with_mariadb().difference(&expected, &dump(server, &schemas("seed"))).is_some()
    };
    assert!(has_lost_rows(&live));

    let held = manual.run("by-hand", "binlogctl hold", "No pump deletes binlogs until")?;
    assert!(held.contains("TiKV keeps all versions"), "{held}");
    // Somebody who knows nothing yet only has to follow the advice in the output.
    let activity = follow_advice(&manual, &held, "reparo activity")?;
    follow_advice(&manual, &activity, "reparo undo")?;
    let transaction =
        activity.split(" -txn ").nth(1).and_then(|rest| rest.split_whitespace().next());
    manual.replace("470641433747128323", transaction.context("`activity` names no transaction")?);

    manual.run("by-hand", "reparo activity", &format!("1 row of {TABLE} was deleted"))?;
    manual.run("by-hand", "reparo look", "DELETE")?;
    manual.run("by-hand", "reparo diff", TABLE)?;
    manual.run("undo", "-txn", "1 rows")?;
    manual.run("undo", "mysql -h", "changed_rows")?;
    manual.run("undo", "-where", "1 rows")?;
    assert!(!has_lost_rows(&live));
    live.sql(&format!("DELETE FROM {TABLE} WHERE name = 'jan_test_1'"))?;
    manual.run("undo", "-batch", "1 rows")?;
    assert!(!has_lost_rows(&live));

    // Later, somebody drops two databases.
    replayer.run(first_drop..replayer.len(), Some(&system.cluster)).await?;
    manual.run("restore", "reparo restore", "")?;
    manual.run("restore", "reparo check", "the destination is as it should be")?;
    assert!(!has_lost_rows(&restored));
    manual.run("by-hand", "binlogctl release", "Pump GC has resumed")?;
    manual.expect_done(&["by-hand"])
}
