//! Plays recorded change feeds of a real TiKV to pumps that capture only some tables.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use binlog_e2e::{System, program, pull_all};
use binlog_testkit::{S3Server, assert_same, wait_until};
use binlog_types::Ts;

use crate::captures::compared;
use crate::change_feed::{LIMIT, capturing, contents, point};
use crate::sqlite;
use crate::support::{file_checkpoint, output_of};

pub(crate) const FIRST: &str = "full_backup_point_recover_1";
pub(crate) const SECOND: &str = "full_backup_point_recover_2";

pub(crate) fn capturing_with(name: &str, flags: &[&str]) -> System {
    let mut system = capturing(name, 0);
    system.cluster.wait_for_nobody();
    system.pump_flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
    system.add_pump().unwrap();
    system
}

/// Starts a pump for each list of flags.
pub(crate) fn sharing(name: &str, pumps: &[&[&str]]) -> System {
    let mut system = capturing(name, 0);
    system.cluster.wait_for_nobody();
    // A recording begins at the counter 0, where PD cannot answer a request for several timestamps.
    system.cluster.stop_time_at(Ts::new(system.cluster.now().raw() + 16));
    for flags in pumps {
        system.add_pump_with(flags).unwrap();
    }
    system
}

/// The changes up to `stop`, or the error. `from` has URLs, directories or addresses of pumps.
pub(crate) fn look(from: &str, stop: Ts, flags: &[&str]) -> Result<String, String> {
    if !flags.is_empty() {
        // Reparo checks names before it waits for the range. The pump may not have seen their
        // CREATE yet.
        look(from, stop, &[])?;
    }
    let mut command = Command::new(program("reparo"));
    let source = if from.contains('/') { "-from" } else { "-from-pump" };
    command.args(["look", "-format=json", source, from, &format!("-stop-tso={stop}")]).args(flags);
    output_of(command.output().unwrap()).map(|(changes, _)| changes)
}

/// Prints a restore up to `stop`. Unlike [`look`], it fails if binlogs are missing.
pub(crate) fn print_restore(from: &str, stop: Ts, flags: &[&str]) -> Result<String, String> {
    let mut command = Command::new(program("reparo"));
    command.args(["restore", "-dest-type=print", "-from", from, &format!("-stop-tso={stop}")]);
    output_of(command.args(flags).output().unwrap()).map(|(changes, _)| changes)
}

pub(crate) fn pumps(system: &System) -> String {
    system.cluster.url().replace("http://", "pd://")
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn selected_tables_have_the_same_changes_as_in_a_full_capture() {
    for (name, selections) in
        [("ddl", &["-db=*", "-table=*.s1,*.b?,*.p*,*.*trunc*"][..]), ("regions", &["-db=*"])]
    {
        let full = capturing(name, 1);
        let end = point(name, "end");
        full.cluster.play_until(Ts::MAX);
        for tables in selections {
            let mut system = capturing_with(name, &[tables]);
            let play_slowly = |system: &System, to: Ts| {
                while system.cluster.now() < to {
                    system.cluster.play_until(system.cluster.now().next());
                    std::thread::sleep(std::time::Duration::from_millis(20));
                }
            };
            // At first, the pump meets the DDLs one by one. After the restart, it meets many at
            // once.
            play_slowly(&system, point(name, if name == "ddl" { "s080" } else { "large" }));
            system.pause_pump(0).unwrap();
            system.start_pump(0).unwrap();
            system.cluster.play_until(Ts::MAX);
            let expected = look(&pumps(&full), end, &[tables]).unwrap();
            assert!(expected.lines().count() > 20, "{expected}");
            assert!(look(&pumps(&system), end, &[tables]).unwrap() == expected, "{name} {tables}");
            let rows = |changes: &str| changes.matches("\"insert\"").count();
            assert_eq!(
                rows(&look(&pumps(&system), end, &[]).unwrap()),
                rows(&expected),
                "rows of other tables"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn every_reader_that_asks_for_other_tables_gets_an_error() {
    let bucket = S3Server::start();
    let folder = tempfile::tempdir().unwrap();
    let url = bucket.url("pumps");
    let ours = format!("-db={FIRST}");
    let other = format!("-db={SECOND}");
    let mut system =
        capturing_with("seed", &[&ours, &format!("-archive={url}"), "-archive-interval=1s"]);
    let stop = point("seed", "before_delete");
    let file = folder.path().join("replica.db");
    system.cluster.play_until(Ts::MAX);
    let refuses =
        |error: String| assert!(error.contains(&format!("has captured only {FIRST}.*")), "{error}");
    let changes = look(&pumps(&system), stop, &[&ours]).unwrap();
    refuses(look(&pumps(&system), stop, &[&other]).unwrap_err());
    refuses(
        system.restore_file(&folder.path().join("all.db"), stop.raw()).unwrap_err().to_string(),
    );
    let pulled =
        pull_all(system.ports()[0], system.cluster.cluster_id().0, stop.raw() as i64, LIMIT).await;
    refuses(format!("{:?}", pulled.unwrap_err()));
    // A released reader knows nothing of the selection.
    let client = binlog_pump_client::PumpClient::connect(&system.hosts()[0]).await.unwrap();
    refuses(client.scan(stop.into(), None, None, 0, LIMIT, &[]).await.unwrap_err().to_string());

    let end = point("seed", "end").raw();
    let drained =
        system.start_file_drainer(&file).and_then(|()| system.wait_until(end, LIMIT, || None));
    refuses(format!("{:#}", drained.unwrap_err()));
    system.syncer = format!("replicate-do-db = ['{FIRST}']");
    system.start_file_drainer(&file).unwrap();
    system.wait_until(end, LIMIT, || file_checkpoint(&file)).unwrap();

    let file = folder.path().join("restored.db");
    let flags = [
        ours.clone(),
        format!("-stop-tso={stop}"),
        "-dest-type=sqlite".into(),
        format!("-dest-path={}", file.display()),
    ];
    output_of(system.reparo(None, &flags).unwrap()).unwrap();
    let mut expected = contents("seed", "before_delete");
    expected.tables.retain(|(database, _), _| database == FIRST);
    assert_same(&expected, &compared(sqlite::contents(&file).await), &sqlite::comparison());

    system.pause_pump(0).unwrap();
    for from in [system.pump_dir(0).display().to_string(), url] {
        assert!(
            wait_until(LIMIT, || look(&from, stop, &[&ours]).as_ref() == Ok(&changes)),
            "{from}"
        );
        refuses(look(&from, stop, &[&other]).unwrap_err());
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_wider_selection_counts_only_from_its_start() {
    let mut system = capturing_with("seed", &[&format!("-db={FIRST}")]);
    let other = format!("-db={SECOND}");
    system.cluster.play_until(point("seed", "before_delete"));
    system.pump_flags.clear();
    look(&pumps(&system), point("seed", "full_backup"), &[]).unwrap();
    system.pause_pump(0).unwrap();
    system.start_pump(0).unwrap();
    system.cluster.play_until(Ts::MAX);
    let error = look(&pumps(&system), point("seed", "end"), &[&other]).unwrap_err();
    let until = error.split("(TSO ").last().and_then(|rest| rest.split(')').next()).unwrap();
    look(&pumps(&system), point("seed", "end"), &[&other, &format!("-after-tso={until}")]).unwrap();
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn an_undo_waits_until_the_capture_has_its_transaction() {
    let ours = format!("-db={FIRST}");
    let before = point("seed", "before_delete");
    let ahead = capturing("seed", 1);
    ahead.cluster.play_until(Ts::MAX);
    let after = format!("-after-tso={before}");
    let changes = look(&pumps(&ahead), point("seed", "end"), &[&ours, &after]).unwrap();
    let delete = changes.lines().find(|line| line.contains("\"delete\"")).unwrap();
    let delete: serde_json::Value = serde_json::from_str(delete).unwrap();
    let commit_ts: u64 = delete["commit_ts"].to_string().trim_matches('"').parse().unwrap();

    let behind = capturing_with("seed", &[&ours]);
    behind.cluster.play_until(before);
    let mut command = Command::new(program("reparo"));
    command.args(["undo", "-from", &pumps(&behind), &ours, &format!("-txn={commit_ts}")]);
    let mut undo = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut report = String::new();
    for line in BufReader::new(undo.stderr.take().unwrap()).lines() {
        report += &line.unwrap();
        if report.contains("waiting for up to") {
            behind.cluster.play_until(Ts::MAX);
        }
    }
    undo.wait().unwrap();
    assert!(report.contains("waiting for up to") && report.contains("can come back"), "{report}");
}
