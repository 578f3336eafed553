//! Runs the point-in-time recovery of TiDB's documentation: a full backup, a DELETE and two DROP
//! DATABASE statements by mistake, and the recovery.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use binlog_e2e::{System, program};
use binlog_testkit::{Comparison, Mariadb, Replayer, SqlServer, assert_same, fixtures};

use tempfile::TempDir;

use crate::support::{Reparo, dump, output_of, schemas};

/// Runs the steps of `recovery.sh`.
struct Script {
    environment: Vec<(&'static str, String)>,
    folder: TempDir,
}

impl Script {
    fn new(system: &System, server: &SqlServer) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let files = folder.path().join("files");
        fs::create_dir(&files).unwrap();
        fixtures::unpack_drainer_files("seed", &files).unwrap();
        let programs = program("reparo").parent().unwrap().display().to_string();
        let environment = vec![
            ("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap_or_default())),
            ("PD", system.cluster.url()),
            ("DB_HOST", "127.0.0.1".to_owned()),
            ("DB_PORT", server.port().to_string()),
            ("FILES", files.display().to_string()),
            ("BACKUP_TSO", fixtures::points("seed").unwrap()["full_backup"].tso.to_string()),
            ("WORK", folder.path().display().to_string()),
        ];
        Script { environment, folder }
    }

    fn run(&self, step: &str) -> String {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("recovery.sh");
        let mut command = Command::new("bash");
        command
            .arg(path)
            .arg(step)
            .envs(self.environment.iter().map(|(name, value)| (*name, value)));
        let (out, err) = output_of(command.output().unwrap()).unwrap();
        println!("{err}{out}");
        format!("{err}{out}")
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn point_in_time_recovery_as_in_the_documentation() {
    let system = System::start("seed", 1).unwrap();
    let replayer = Replayer::fixture("seed", &system.hosts()).unwrap();
    replayer.run_all(Some(&system.cluster)).await.unwrap();
    let server = Mariadb::start().unwrap();
    let script = Script::new(&system, &server);
    let all = schemas("seed");
    let holds = |point: &str| {
        let mut expected = fixtures::contents("seed", point).unwrap();
        if point != "end" {
            // The backup omits databases without tables.
            expected.tables.retain(|(schema, _), _| schema != "test");
        }
        assert_same(&expected, &dump(&server, &all), &Comparison::with_mariadb());
    };
    let proved = |output: &str, times: usize| {
        assert_eq!(
            output.matches("the destination is as it should be\n").count(),
            times,
            "{output}"
        );
    };
    script.run("backup");
    holds("full_backup");
    let found = script.run("find");
    assert!(found.contains("largest transactions:"), "{found}");
    let changes = fs::read_to_string(script.folder.path().join("changes.csv")).unwrap();
    assert!(changes.starts_with("commit_ts,"), "{changes}");
    let output = script.run("before_drop");
    assert!(
        output.contains("dump by mysqldump") && output.contains("plan: all changes from "),
        "{output}"
    );
    proved(&output, 1);
    holds("before_drop");
    proved(&script.run("before_delete"), 1);
    holds("before_delete");
    proved(&script.run("from_files"), 1);
    holds("before_delete");

    // Delete a row without a binlog. `prove` must detect the difference.
    server.sql("DELETE FROM full_backup_point_recover_1.jan_test_1 WHERE id = 4").unwrap();
    let reparo = Reparo::into(&server);
    let stop = format!("-stop-tso={}", fixtures::points("seed").unwrap()["before_delete"].tso);
    let pd = format!("-pd-urls={}", system.cluster.url());
    let files = format!("-data-dir={}", script.folder.path().join("files").display());
    for source in [vec!["-from-pump", &pd, &stop], vec![&files, "-archive-timezone=UTC", &stop]] {
        let refuted = reparo.run(Some("prove"), &source).unwrap_err();
        assert!(refuted.contains("DIFFERENT: full_backup_point_recover_1.jan_test_1"), "{refuted}");
    }

    proved(&script.run("past_the_drops"), 2);
    holds("end");
    // Create a table that was dropped within the range. `prove` must detect it.
    server
        .sql(
            "CREATE DATABASE full_backup_point_recover_2; CREATE TABLE \
             full_backup_point_recover_2.jan_test_2 (id INT)",
        )
        .unwrap();
    for source in [vec!["-from-pump", &pd], vec![&files, "-archive-timezone=UTC"]] {
        let refuted = reparo.run(Some("prove"), &source).unwrap_err();
        assert!(refuted.contains("jan_test_2 is there, but was dropped"), "{refuted}");
    }

    script.run("undo");
    holds("before_delete");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn undo_reverts_a_delete_in_the_live_database() {
    let system = System::start("seed", 1).unwrap();
    let replayer = Replayer::fixture("seed", &system.hosts()).unwrap();
    replayer.run_all(Some(&system.cluster)).await.unwrap();
    let points = fixtures::points("seed").unwrap();
    let before = points["before_delete"].tso.raw();
    let after = points["before_drop"].tso.raw();
    let server = Mariadb::start().unwrap();
    system.restore(&server, after).unwrap();
    let reparo = Reparo::into(&server);
    let pd = format!("-pd-urls={}", system.cluster.url());
    let range = ["-after-tso", "-stop-tso", "-seen-tso"].into_iter().zip([before, after, after]);
    let range: Vec<String> = range.map(|(flag, ts)| format!("{flag}={ts}")).collect();
    let args: Vec<&str> =
        ["-from-pump", &pd].into_iter().chain(range.iter().map(String::as_str)).collect();

    // Undo the DELETE. A second undo must change nothing.
    let all = schemas("seed");
    let expected = fixtures::contents("seed", "before_delete").unwrap();
    let ((schema, table), rows) =
        expected.tables.iter().max_by_key(|(_, table)| table.rows.len()).unwrap();
    assert!(!rows.rows.is_empty());
    // No pump can have binlogs of the future, so reparo does not wait for them.
    let started_at = Instant::now();
    let future =
        reparo.run(Some("undo"), &["-from-pump", &pd, &range[0], "-before=2100-01-01 12:00:00Z"]);
    let refused = future.unwrap_err();
    assert!(refused.contains("the range ends at 2100-01-01T11:59:59.999"), "{refused}");
    assert!(started_at.elapsed() < Duration::from_secs(20), "{refused}");

    let rehearsal = [&args[..], &["-dry-run"]].concat();
    let (_, report) = reparo.run(Some("undo"), &rehearsal).unwrap();
    assert!(report.contains("to insert again"), "{report}");
    let (_, report) = reparo.run(Some("undo"), &args).unwrap();
    assert!(report.contains("inserted again") && !report.contains("to insert"), "{report}");
    let mut actual = dump(&server, &all);
    actual
        .tables
        .retain(|name, table| expected.tables.contains_key(name) || !table.rows.is_empty());
    assert_same(&expected, &actual, &Comparison::with_mariadb());

    for args in [&args, &rehearsal] {
        let again = reparo.run(Some("undo"), args).unwrap_err();
        assert!(again.contains("nothing was changed"), "{again}");
    }
    let kept = server.sql(&format!("SELECT COUNT(*) FROM `{schema}`.`{table}`")).unwrap();
    assert_eq!(kept.trim(), rows.rows.len().to_string());
}
