//! The common flags of reparo, and `reparo diff`: applied to the database at the start of a range,
//! its SQL leads to the state at the end.

use binlog_e2e::System;
use binlog_testkit::{Comparison, Mariadb, Replayer, assert_same, fixtures};

use crate::support::{dump, run_reparo, schemas};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_diff_leads_from_the_first_state_to_the_last() {
    let system = System::start("txn", 3).unwrap();
    let replayer = Replayer::fixture("txn", &system.hosts()).unwrap();
    replayer.run_all(Some(&system.cluster)).await.unwrap();
    let from = system.cluster.url().replace("http://", "pd://");

    // A diff has no DDL, so start after the last one.
    let (all, _) = run_reparo(&["restore", "-from", &from, "-format=json"]).unwrap();
    let changes: Vec<serde_json::Value> =
        all.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let last_ddl = changes.iter().rposition(|change| change["type"] == "ddl").unwrap();
    let later_changes = changes.len() - last_ddl - 1;
    assert!(later_changes > 100, "{later_changes}");
    let start: u64 = changes[last_ddl]["commit_ts"].as_str().unwrap().parse().unwrap();

    let server = Mariadb::start().unwrap();
    let into = server.url();
    run_reparo(&["restore", "-from", &from, "-stop", &start.to_string(), "-into", &into]).unwrap();
    let start = (start + 1).to_string();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("diff.sql").display().to_string();
    let range = ["diff", "-from", &from, "-start", &start];
    let (_, report) = run_reparo(&[&range[..], &["-format=sql", "-out", &file]].concat()).unwrap();
    assert!(report.contains("rows differ, after"), "{report}");
    server.sql(&std::fs::read_to_string(&file).unwrap()).unwrap();
    let expected = fixtures::contents("txn", "end").unwrap();
    assert_same(&expected, &dump(&server, &schemas("txn")), &Comparison::with_mariadb());

    // Text and JSON show the same rows, and fewer of them than there were changes.
    let (json, json_report) = run_reparo(&[&range[..], &["-format=json"]].concat()).unwrap();
    let (text, _) = run_reparo(&[&range[..], &["-time-zone=+08:00"]].concat()).unwrap();
    assert_eq!(text.lines().count(), json.lines().count() * 2, "{text}");
    assert!(json.lines().count() < later_changes, "{json_report}");
    assert!(text.contains("+08:00, commit_ts") && json.contains("Z\",\"start_ts\""), "{text}");
}

#[test]
fn a_directory_is_found_out_by_its_content() {
    let folder = tempfile::tempdir().unwrap();
    let files = folder.path().join("drainer");
    std::fs::create_dir(&files).unwrap();
    fixtures::unpack_drainer_files("seed", &files).unwrap();
    let (shown, _) =
        run_reparo(&["activity", "-from", files.to_str().unwrap(), "-time-zone", "Europe/Berlin"])
            .unwrap();
    assert!(shown.contains("DROP and TRUNCATE statements:") && shown.contains("+01:00"), "{shown}");
    assert!(
        shown.contains(&format!(
            "reparo restore -from {} -time-zone Europe/Berlin -before",
            files.display()
        )),
        "{shown}"
    );
    let error = run_reparo(&["activity", "-from", folder.path().to_str().unwrap()]).unwrap_err();
    assert!(error.contains("has no binlogs") && error.contains(files.to_str().unwrap()), "{error}");
    let error =
        run_reparo(&["activity", "-from", files.to_str().unwrap(), "-table", "*.no_such_table"])
            .unwrap_err();
    assert!(error.contains("-table=*.no_such_table"), "{error}");
}
