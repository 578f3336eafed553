//! The action log of a database, masked columns, and reports as JSON.

use binlog_e2e::System;
use binlog_testkit::{Mariadb, Replayer, fixtures};
use serde_json::Value;

use crate::support::run_reparo;

const TABLE: &str = "full_backup_point_recover_1.jan_test_1";

fn json_lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

async fn replayed() -> (System, String) {
    let system = System::start("seed", 1).unwrap();
    let replayer = Replayer::fixture("seed", &system.hosts()).unwrap();
    replayer.run_all(Some(&system.cluster)).await.unwrap();
    let from = system.cluster.url().replace("http://", "pd://");
    (system, from)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_database_knows_who_changed_it() {
    let (_system, from) = replayed().await;
    let points = fixtures::points("seed").unwrap();
    let before = points["before_delete"].tso.raw();
    let after = points["before_drop"].tso.raw();
    let start = (before + 1).to_string();
    let stop = after.to_string();
    let server = Mariadb::start().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let file = format!("sqlite:{}", folder.path().join("restored.db").display());
    let server_url = server.url();
    for into in [&server_url, &file] {
        let restore = ["restore", "-from", &from, "-stop", &stop, "-into", into];
        run_reparo(&restore).unwrap();
        // Neither a dry run nor a refused command changes anything. Whether the dry run finds an
        // obstacle does not matter.
        let _ = run_reparo(&[&restore[..], &["-overwrite-live", "-dry-run"]].concat());
        let endless = run_reparo(&["restore", "-from", &from, "-into", into]).unwrap_err();
        assert!(endless.contains("needs a stop"), "{endless}");
        let (shown, _) = run_reparo(&["actions", "-into", into, "-format=json"]).unwrap();
        let actions = json_lines(&shown);
        assert_eq!(actions.len(), 1, "{shown}");
        let action = &actions[0];
        assert_eq!(action["result"], "done", "{shown}");
        assert_eq!(action["through"], stop.as_str(), "{shown}");
        assert!(
            action["rows"].as_u64().unwrap() > 0 && !action["user"].as_str().unwrap().is_empty()
        );
        let command = action["command"].as_str().unwrap();
        assert_eq!(command, format!("reparo {}", restore.join(" ")));
    }
    let undo = [
        "undo",
        "-from",
        &from,
        "-start",
        &start,
        "-stop",
        &stop,
        "-seen-tso",
        &stop,
        "-into",
        &server_url,
    ];
    run_reparo(&undo).unwrap();
    // The same undo is refused at once. With -restart, it begins, but all rows are back, so it
    // cannot insert them again.
    let repeated = run_reparo(&undo).unwrap_err();
    assert!(repeated.contains("this undo has already run"), "{repeated}");
    let restarted = run_reparo(&[&undo[..], &["-restart"]].concat()).unwrap_err();
    assert!(restarted.contains("nothing was changed"), "{restarted}");
    assert!(!restarted.contains("this undo has already run"), "{restarted}");
    let (shown, _) = run_reparo(&["actions", "-into", &server_url, "-time-zone=+08:00"]).unwrap();
    let results: Vec<&str> = shown.lines().filter(|line| !line.starts_with(' ')).collect();
    assert_eq!(results.len(), 3, "{shown}");
    for (line, result) in results.iter().zip([": done", ": done", ": FAILED"]) {
        assert!(line.contains("+08:00  ") && line.contains(result), "{shown}");
    }
    assert!(shown.contains("nothing was changed"), "{shown}");
    // A new restore deletes the state of the earlier ones, but not the log.
    run_reparo(&[
        "restore",
        "-from",
        &from,
        "-stop",
        &start,
        "-into",
        &server_url,
        "-overwrite-live",
        "-restart",
    ])
    .unwrap();
    let (shown, _) = run_reparo(&["actions", "-into", &server_url, "-format=json"]).unwrap();
    assert_eq!(shown.lines().count(), 4, "{shown}");

    // A copy of a table and a drill change a database, too.
    let scratch = Mariadb::start().unwrap();
    let scratch_url = scratch.url();
    run_reparo(&["drill", "-from", &from, "-start", &start, "-stop", &stop, "-into", &scratch_url])
        .unwrap();
    let copy =
        ["restore", "-live", &server_url, "-before=latest", "-table", TABLE, "-into", &scratch_url];
    run_reparo(&[&copy[..], &["-dry-run"]].concat()).unwrap();
    run_reparo(&copy).unwrap();
    let repeated = run_reparo(&copy).unwrap_err();
    assert!(repeated.contains("already has the table"), "{repeated}");
    let (shown, _) = run_reparo(&["actions", "-into", &scratch_url, "-format=json"]).unwrap();
    let actions = json_lines(&shown);
    assert_eq!(actions.len(), 2, "{shown}");
    for (action, command) in actions.iter().zip(["reparo drill", "reparo restore -live"]) {
        assert!(action["command"].as_str().unwrap().starts_with(command), "{shown}");
        assert!(action["result"] == "done" && action["rows"].as_u64().unwrap() > 0, "{shown}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn masked_columns_are_shown_nowhere() {
    let (_system, from) = replayed().await;
    let table = ["-from", &from, "-table", TABLE];
    let mask = ["-mask", "*.jan_test_?.name"];
    let name = "after_backup_1";
    let (all, _) = run_reparo(&[&["look"][..], &table, &["-format=json"]].concat()).unwrap();
    assert!(all.contains(name), "{all}");
    for command in ["look", "diff", "restore"] {
        for format in ["text", "json", "csv"] {
            let args = [&[command][..], &table, &mask, &["-format", format]].concat();
            let (shown, messages) = run_reparo(&args).unwrap();
            assert!(shown.contains("******") || command == "diff", "{command} {format}: {shown}");
            assert!(
                !shown.contains(name) && !messages.contains(name),
                "{command} {format}: {shown}{messages}"
            );
        }
        // Such SQL would write asterisks into a database.
        let refused =
            run_reparo(&[&[command][..], &table, &mask, &["-format=sql"]].concat()).unwrap_err();
        assert!(refused.contains("-mask cannot hide columns in SQL"), "{refused}");
    }
    let refused = run_reparo(&[&["undo", "-txn=405367742791680000"][..], &table, &mask].concat())
        .unwrap_err();
    assert!(refused.contains("-mask cannot hide columns in SQL"), "{refused}");

    let server = Mariadb::start().unwrap();
    let server_url = server.url();
    let points = fixtures::points("seed").unwrap();
    let start = points["before_delete"].tso.to_string();
    let stop = points["before_drop"].tso.to_string();
    run_reparo(&[
        "restore",
        "-from",
        &from,
        "-stop",
        &stop,
        "-into",
        &server_url,
        "-mask=*.*.name",
    ])
    .unwrap();
    let range = ["-start", &start, "-stop", &stop, "-seen-tso", &stop, "-into", &server_url];
    let undo = [&["undo"][..], &range, &table].concat();
    run_reparo(&[&undo[..], &mask].concat()).unwrap();
    let names = server.sql(&format!("SELECT name FROM {TABLE}")).unwrap();
    assert!(names.contains(name), "a database gets all values: {names}");

    // A repeated undo fails, because the rows that it should delete are gone. The error has the
    // statement.
    let backup = points["full_backup"].tso.to_string();
    let range = ["-start", &backup, "-stop", &start, "-seen-tso", &start, "-into", &server_url];
    let undo = [&["undo"][..], &range, &table].concat();
    run_reparo(&undo).unwrap();
    let undo = [&undo[..], &["-restart"]].concat();
    let shown = run_reparo(&undo).unwrap_err();
    assert!(shown.contains("statement: DELETE ") && shown.contains(name), "{shown}");
    let hidden = run_reparo(&[&undo[..], &mask].concat()).unwrap_err();
    assert!(hidden.contains("statement: DELETE ") && !hidden.contains(name), "{hidden}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn reports_are_also_json() {
    let (_system, from) = replayed().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("report.json").display().to_string();
    run_reparo(&[
        "activity",
        "-from",
        &from,
        "-by=1d",
        "-time-zone=Europe/Berlin",
        "-format=json",
        "-out",
        &file,
    ])
    .unwrap();
    let activity = &json_lines(&std::fs::read_to_string(&file).unwrap())[0];
    let tables = activity["tables"].as_array().unwrap();
    let table = tables.iter().find(|table| table["name"] == TABLE).unwrap();
    // The rows changed on 22 November. That day began an hour earlier in Berlin.
    assert_eq!(table["intervals"][0]["time"], "2026-11-21T23:00:00.000Z");
    assert!(table["intervals"][0]["deleted"].as_u64().unwrap() > 0, "{table}");
    assert!(!activity["destructive_ddls"].as_array().unwrap().is_empty(), "{activity}");

    let server = Mariadb::start().unwrap();
    let server_url = server.url();
    let stop = fixtures::points("seed").unwrap()["before_delete"].tso.to_string();
    run_reparo(&["restore", "-from", &from, "-stop", &stop, "-into", &server_url]).unwrap();
    let check = ["check", "-from", &from, "-stop", &stop, "-into", &server_url, "-format=json"];
    let (report, _) = run_reparo(&check).unwrap();
    assert_eq!(json_lines(&report)[0]["matches"], true, "{report}");
    server.sql(&format!("DELETE FROM {TABLE}")).unwrap();
    let differs = run_reparo(&check).unwrap_err();
    assert!(differs.contains(r#""matches":false"#), "{differs}");
    let taken = run_reparo(&["check", "-from", &from, "-out", &file]).unwrap_err();
    assert!(taken.contains("cannot write to"), "{taken}");
}
