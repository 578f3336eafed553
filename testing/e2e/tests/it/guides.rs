//! Checks the commands of the manual as far as that is possible without a TiDB.
//! `tests/live/guides.rs` runs the others.

mod comparison;
mod first_replica;
mod recovery;

use std::process::Command;

use binlog_e2e::{Example, Manual, installed_programs};

use crate::change_feed::{LIMIT, capturing, point};
use crate::change_feed_tables::{FIRST, SECOND, look};
use crate::support::output_of;

/// The command without pipes, comments and omissions.
fn call(line: &str) -> String {
    let is_outside_quotes = |at: &usize| line[..*at].matches('"').count().is_multiple_of(2);
    let end = line.match_indices(['|', '>', '#']).map(|(at, _)| at).find(is_outside_quotes);
    line[..end.unwrap_or(line.len())].replace(" …", "")
}

#[test]
fn each_command_of_the_manual_is_understood() {
    let manual = Manual::read().unwrap();
    let programs = installed_programs().unwrap();
    // `-help` ends a program after it has read its flags.
    let run = |command: &str| {
        let mut shell = Command::new("/bin/sh");
        shell
            .args(["-c", &format!("{} -help", call(command))])
            .env("PATH", programs.path())
            .current_dir(&programs)
            .output()
            .unwrap()
    };
    for (wrong, reason) in [
        ("reparo undo -no-such-flag", "there is no flag"),
        ("binlogctl no-such-command", "there is no command"),
        ("tools stat", "not found"),
    ] {
        let error = output_of(run(wrong)).unwrap_err();
        assert!(error.contains(reason), "{wrong}: {error}");
    }
    assert!(manual.commands().count() > 80, "{manual:?}");
    for Example { page, command, .. } in manual.commands() {
        let output = run(command);
        assert!(
            output.status.success(),
            "{page}: {command}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_commands_that_read_from_tikv_find_the_deleted_row() -> anyhow::Result<()> {
    let mut manual = Manual::read()?;
    let end = point("seed", "before_drop");
    manual.replace("shop.orders", format!("{FIRST}.jan_test_1"));
    manual.replace("-db shop", format!("-db {FIRST}"));
    for has_selection in [false, true] {
        let system = capturing("seed", 0);
        let pd = system.cluster.url().replace("http://", "");
        system.cluster.wait_for_nobody();
        manual.replace("10.0.0.1:2379", &pd);
        let mut pump = manual.start("capture", "pump -capture", "pump is online")?;
        system.cluster.play_until(end);
        if has_selection {
            let activity = manual.run("capture", "reparo activity", " -txn ")?;
            let txn = activity
                .split(" -txn ")
                .nth(1)
                .and_then(|rest| rest.split_whitespace().next())
                .unwrap();
            manual.replace("471415459787309060", txn);
            manual.run("capture", "reparo undo", "")?;
            assert!(std::fs::read_to_string(manual.path("undo.sql"))?.contains("INSERT INTO"));
        }
        assert!(look(&format!("pd://{pd}"), end, &["-db", FIRST]).unwrap().contains("\"delete\""));
        assert!(pump.stop(LIMIT)?.success());
        std::fs::remove_dir_all(manual.path("data"))?;
    }
    share_a_cluster(&mut manual)?;
    manual.expect_done(&["capture", "sharing"])
}

fn share_a_cluster(manual: &mut Manual) -> anyhow::Result<()> {
    let system = capturing("seed", 0);
    let pd = system.cluster.url().replace("http://", "");
    system.cluster.wait_for_nobody();
    manual.replace("10.0.0.1:2379", &pd);
    manual.replace("shop.*", format!("{FIRST}.*"));
    let _first = manual.start("sharing", "-db shop", "pump is online")?;
    manual.replace("/data/pump", "/data/rest");
    let _rest = manual.start("sharing", "-except", "pump is online")?;
    let end = point("seed", "before_drop");
    system.cluster.play_until(end);
    let changes = look(&format!("pd://{pd}"), end, &["-db", FIRST, "-db", SECOND]).unwrap();
    for database in [FIRST, SECOND] {
        let is_row = |line: &str| line.contains(database) && line.contains("\"insert\"");
        assert!(changes.lines().any(is_row), "no rows of {database}");
    }
    Ok(())
}
