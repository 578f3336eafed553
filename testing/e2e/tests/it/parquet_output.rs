//! `reparo look` and `diff` with `-format parquet`.

use std::fs::{self, File};
use std::path::Path;

use binlog_e2e::System;
use binlog_testkit::{Replayer, S3Server, fixtures};
use parquet::file::reader::SerializedFileReader;
use serde_json::Value;

use crate::support::run_reparo;

pub(crate) const DATABASE: &str = "full_backup_point_recover_1";

/// Returns the operation, the commit_ts and the old and new values of the table `jan_test_1`, as
/// sorted lines.
pub(crate) fn parquet_rows(out: &Path) -> Vec<String> {
    let mut lines = Vec::new();
    for file in fs::read_dir(out.join(DATABASE).join("jan_test_1/day=2026-11-22")).unwrap() {
        for row in SerializedFileReader::new(File::open(file.unwrap().path()).unwrap()).unwrap() {
            let mut columns = row.unwrap().into_columns();
            columns.retain(|(name, _)| {
                !["time", "start_ts", "sequence", "other_values"].contains(&name.as_str())
            });
            let values: Vec<String> = columns.iter().map(|(_, value)| value.to_string()).collect();
            lines.push(values.join(" ").replace('"', ""));
        }
    }
    lines.sort();
    lines
}

/// Returns the same lines for the output of `-format json`.
pub(crate) fn json_rows(json: &str) -> Vec<String> {
    let line = |line: &str| {
        let row: Value = serde_json::from_str(line).unwrap();
        let old = &row["old"];
        let new = &row["new"];
        let values =
            [&row["type"], &row["commit_ts"], &old["id"], &new["id"], &old["name"], &new["name"]];
        values.map(Value::to_string).join(" ").replace('"', "")
    };
    let mut lines: Vec<String> = json.lines().map(line).collect();
    lines.sort();
    lines
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn parquet_files_have_the_rows_of_the_json_output() {
    let system = System::start("seed", 1).unwrap();
    Replayer::fixture("seed", &system.hosts())
        .unwrap()
        .run_all(Some(&system.cluster))
        .await
        .unwrap();
    let pd = format!("-pd-urls={}", system.cluster.url());
    let table = format!("-table={DATABASE}.jan_test_1");
    let reparo = |args: &[&str], more: &[&str]| {
        run_reparo(&[args, &["-from-pump", &pd, &table], more].concat())
    };
    let points = fixtures::points("seed").unwrap();
    let middle = points["before_delete"].tso.to_string();
    let end = points["before_drop"].tso.to_string();
    let folder = tempfile::tempdir().unwrap();
    let commands: [&[&str]; 5] = [
        &["look", "-mask=*.*.name"],
        &["look", "-limit=1"],
        &["look", "-where=id > 1"],
        &["look", "-key=1"],
        &["diff", "-after-tso", &middle, "-stop-tso", &end],
    ];
    for (number, command) in commands.into_iter().enumerate() {
        let out = folder.path().join(number.to_string());
        let (_, messages) =
            reparo(command, &["-format=parquet", "-out", out.to_str().unwrap()]).unwrap();
        let expected = json_rows(&reparo(command, &["-format=json"]).unwrap().0);
        assert_eq!(parquet_rows(&out), expected, "{command:?}");
        let rows = match expected.len() {
            1 => "1 row".to_owned(),
            count => format!("{count} rows"),
        };
        assert!(messages.contains(&format!("wrote {rows} in 1 Parquet file to")), "{messages}");
    }

    // Two runs into a bucket. The refusal between them says where to go on.
    let server = S3Server::start();
    let out = ["-format=parquet", "-out", &server.url("history")];
    reparo(&["look", "-stop-tso", &middle], &out).unwrap();
    let refused = reparo(&["look"], &out).unwrap_err();
    assert!(refused.contains(&format!("start with -after-tso {middle}")), "{refused}");
    // This run fails while it has the lock.
    let failed = reparo(&["look", "-after-tso", &middle, "-where=typo = 1"], &out).unwrap_err();
    assert!(failed.contains("typo") && !failed.contains("panic"), "{failed}");
    reparo(&["look", "-after-tso", &middle], &out).unwrap();
    let expected = json_rows(&reparo(&["look"], &["-format=json"]).unwrap().0);
    assert_eq!(parquet_rows(&server.dir().join("history")), expected);
}
