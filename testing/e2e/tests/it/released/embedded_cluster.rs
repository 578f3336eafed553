//! The directory of a cluster without PD, with a pump and a drainer that were killed.

use std::fs;
use std::path::Path;

use binlog_testkit::{Comparison, Process, assert_same};

use super::frozen::{Folder, run};
use crate::sqlite;
use crate::support::{file_checkpoint, start_drainer, start_pumps_with, wait_for_checkpoint};

/// Starts the nodes, writes a new database, and waits for the drainer. Returns all changes as JSON.
fn write(folder: &Folder, database: &str) -> (String, Vec<Process>) {
    let cluster = folder.path("cluster");
    let copy = folder.path("copy.db");
    let mut nodes = start_pumps_with(folder.root(), 1, &["-gc=36500"]);
    let mut drainer = start_drainer(folder.root(), "sqlite", &format!("path = '{copy}'"), &[]);
    run(
        "tools",
        &["workload", "-cluster-dir", &cluster, "-db", database, "-seconds=1", "-sessions=1"],
    )
    .unwrap();
    let changes = run("reparo", &["restore", "-from", &cluster, "-format=json"]).unwrap().0;
    let last: serde_json::Value = serde_json::from_str(changes.lines().last().unwrap()).unwrap();
    let last = last["commit_ts"].as_str().unwrap().parse().unwrap();
    wait_for_checkpoint(&mut drainer, last, || file_checkpoint(Path::new(&copy)));
    nodes.push(drainer);
    (changes, nodes)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "./dev freeze"]
async fn freeze() {
    let folder = Folder::new();
    let (changes, mut nodes) = write(&folder, "frozen");
    run("binlogctl", &["hold", "-from", &folder.path("cluster"), "-for", "876000h"]).unwrap();
    // A pump that starts would wait for a drainer that is online and does not answer.
    nodes[1].stop(super::frozen::PATIENCE).unwrap();
    drop(nodes);
    fs::write(folder.path("changes.json"), changes).unwrap();
    fs::remove_file(folder.path("sqlite.toml")).unwrap();
    folder.freeze("embedded-cluster");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_directory_is_read_and_continues() {
    for folder in Folder::of_all_releases("embedded-cluster") {
        let cluster = folder.path("cluster");
        assert!(
            run("binlogctl", &["actions", "-from", &cluster]).unwrap().0.contains("-for 876000h")
        );
        let (changes, _nodes) = write(&folder, "today");
        let frozen = fs::read_to_string(folder.path("changes.json")).unwrap();
        assert!(
            changes.starts_with(&frozen) && changes.len() > frozen.len(),
            "the frozen changes differ"
        );

        let into = format!("sqlite:{}", folder.path("restored.db"));
        run("reparo", &["restore", "-from", &cluster, "-before=latest", "-into", &into]).unwrap();
        let restored = sqlite::contents(&folder.root().join("restored.db")).await;
        assert_same(
            &restored,
            &sqlite::contents(&folder.root().join("copy.db")).await,
            &Comparison::exact(),
        );
    }
}
