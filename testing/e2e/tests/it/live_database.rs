//! Checks that mistakes on the command line do not destroy data: restores into a database that is
//! in use, and wrong names and times.

use std::process::Command;

use binlog_e2e::{System, program};
use binlog_testkit::{Comparison, DatabaseContents, Mariadb, Replayer, assert_same, fixtures};

use crate::sqlite;
use crate::support::{Reparo, clear, dump, output_of, run_reparo, schemas};

const TABLE: &str = "full_backup_point_recover_1.jan_test_1";
const RENAME: &str = "-rename=full_backup_point_recover_1:restored_1,\
    full_backup_point_recover_2:restored_2,test234:restored_3";

async fn replayed() -> System {
    let system = System::start("seed", 1).unwrap();
    let replayer = Replayer::fixture("seed", &system.hosts()).unwrap();
    replayer.run_all(Some(&system.cluster)).await.unwrap();
    system
}

fn stop_at(point: &str) -> String {
    format!("-stop-tso={}", fixtures::points("seed").unwrap()[point].tso)
}

/// The contents with renamed databases.
fn renamed(expected: &DatabaseContents) -> DatabaseContents {
    let names =
        RENAME.trim_start_matches("-rename=").split(',').map(|pair| pair.split_once(':').unwrap());
    let names: Vec<(&str, &str)> = names.collect();
    let mut renamed = expected.clone();
    renamed.tables = expected
        .tables
        .iter()
        .filter_map(|((schema, table), rows)| {
            let (_, new) = names.iter().find(|(old, _)| old == schema)?;
            Some((((*new).to_owned(), table.clone()), rows.clone()))
        })
        .collect();
    renamed
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_restore_does_not_overwrite_newer_rows() {
    let system = replayed().await;
    let server = Mariadb::start().unwrap();
    let reparo = Reparo::into(&server);
    let pd = format!("-pd-urls={}", system.cluster.url());
    let stop = stop_at("before_delete");
    let source = ["-from-pump", pd.as_str()];
    let with = |more: &[&'static str]| [&source[..], &[&stop], more].concat();

    // Without an end, the restore would repeat the mistake that it should repair.
    let endless = reparo.run(Some("restore"), &source).unwrap_err();
    assert!(endless.contains("needs a stop") && endless.contains("-before latest"), "{endless}");
    let planned = reparo.run(Some("plan"), &source).unwrap_err();
    assert!(
        planned.contains("A RESTORE WOULD BE REFUSED") && planned.contains("needs a stop"),
        "{planned}"
    );

    // Change a row after the restore.
    reparo.run(None, &with(&[])).unwrap();
    server.sql(&format!("UPDATE {TABLE} SET name = 'newer' WHERE id = 1")).unwrap();
    let live = dump(&server, &schemas("seed"));
    for refused in [reparo.run(None, &with(&[])), reparo.run(Some("plan"), &with(&[]))] {
        let refused = refused.unwrap_err();
        assert!(refused.contains(&format!("{TABLE} (id = 1)")), "{refused}");
        assert!(refused.contains("-overwrite-live") && refused.contains("-rename"), "{refused}");
    }
    assert_eq!(dump(&server, &schemas("seed")), live);

    // A restore into other databases does not touch the existing ones.
    reparo.run(None, &with(&[RENAME])).unwrap();
    let expected = fixtures::contents("seed", "before_delete").unwrap();
    let restored: Vec<String> = (1..4).map(|number| format!("restored_{number}")).collect();
    assert_same(&renamed(&expected), &dump(&server, &restored), &Comparison::with_mariadb());
    assert_eq!(dump(&server, &schemas("seed")), live);
    let (proof, _) = reparo.run(Some("prove"), &with(&[RENAME])).unwrap();
    assert!(
        proof.contains("restored_1.jan_test_1") && proof.contains("as it should be"),
        "{proof}"
    );

    reparo.run(None, &with(&["-overwrite-live"])).unwrap();
    let name = server.sql(&format!("SELECT name FROM {TABLE} WHERE id = 1")).unwrap();
    assert_ne!(name.trim(), "newer");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn of_two_restores_at_once_only_one_writes() {
    let system = replayed().await;
    let server = Mariadb::start().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("restored.sqlite");
    let reparo = Reparo::into(&server);
    let pd = format!("-pd-urls={}", system.cluster.url());
    let stop = stop_at("before_delete");
    let range = ["-from-pump", &pd, &stop];
    let into_server = || reparo.run(None, &range);
    let into_file = || {
        let destination = ["-dest-type=sqlite", &format!("-dest-path={}", file.display())];
        run_reparo(&[&range[..], &destination[..]].concat())
    };
    let restores: [&(dyn Fn() -> Result<(String, String), String> + Sync); 2] =
        [&into_server, &into_file];
    for restore in restores {
        let results = std::thread::scope(|scope| {
            let running = [scope.spawn(restore), scope.spawn(restore)];
            running.map(|restore| restore.join().unwrap())
        });
        // The table has no key: a second restore would double its rows. It gives up waiting for the
        // first one, or finds its result.
        let writes_nothing = |result: &&Result<(String, String), String>| match result {
            Ok((out, err)) => format!("{out}{err}").contains("nothing was written"),
            Err(refused) => refused.contains("another reparo is "),
        };
        assert_eq!(results.iter().filter(writes_nothing).count(), 1, "{results:?}");
        assert!(
            results.iter().any(|result| result.is_ok() && !writes_nothing(&result)),
            "{results:?}"
        );
    }
    let expected = fixtures::contents("seed", "before_delete").unwrap();
    assert_same(&expected, &dump(&server, &schemas("seed")), &Comparison::with_mariadb());
    assert_same(&expected, &sqlite::contents(&file).await, &sqlite::comparison());
}

/// A user repeats a restore that was killed after its last commit, before it could say so.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_repeated_restore_writes_only_if_its_result_is_gone() {
    let system = replayed().await;
    let server = Mariadb::start().unwrap();
    let reparo = Reparo::into(&server);
    let pd = format!("-pd-urls={}", system.cluster.url());
    let stop = stop_at("before_delete");
    let expected = fixtures::contents("seed", "before_delete").unwrap();
    let writes = || {
        let (out, err) = reparo.run(None, &["-from-pump", &pd, &stop, "-overwrite-live"]).unwrap();
        assert_same(&expected, &dump(&server, &schemas("seed")), &Comparison::with_mariadb());
        !format!("{out}{err}").contains("nothing was written")
    };
    assert_eq!([writes(), writes()], [true, false]);
    clear(&server, &schemas("seed"));
    assert!(writes());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_restore_into_the_source_cluster_is_refused() {
    let system = replayed().await;
    let server = Mariadb::start_with(&["--version=8.0.11-TiDB-v8.5.3"]).unwrap();
    let cluster = system.cluster.cluster_id();
    let tell = "CREATE TABLE mysql.tidb (VARIABLE_NAME VARCHAR(64) PRIMARY KEY, VARIABLE_VALUE \
                VARCHAR(1024))";
    server
        .sql(&format!("{tell}; INSERT INTO mysql.tidb VALUES ('cluster_id', '{cluster}')"))
        .unwrap();
    let reparo = Reparo::into(&server);
    let pd = format!("-pd-urls={}", system.cluster.url());
    let stop = stop_at("before_delete");
    let run = |more: &[&str]| reparo.run(None, &[&["-from-pump", &pd, &stop], more].concat());
    // The restore is refused even after all databases were dropped.
    let refused = run(&["-overwrite-live"]).unwrap_err();
    assert!(refused.contains("is the cluster that the binlogs come from"), "{refused}");
    assert!(
        !server.sql("SHOW DATABASES").unwrap().contains("tidb_binlog_reparo"),
        "nothing is written there"
    );
    let partly = run(&["-rename=test234:restored_3"]).unwrap_err();
    assert!(
        partly.contains("full_backup_point_recover_1, full_backup_point_recover_2"),
        "{partly}"
    );

    // With new names, the restore is allowed. It runs TiDB's own statements.
    run(&[RENAME]).unwrap();
    let restored: Vec<String> = (1..4).map(|number| format!("restored_{number}")).collect();
    let expected = renamed(&fixtures::contents("seed", "before_delete").unwrap());
    assert_same(&expected, &dump(&server, &restored), &Comparison::with_mariadb());
    let (out, err) = run(&[RENAME]).unwrap();
    assert!(format!("{out}{err}").contains("nothing was written"), "{out}{err}");
    let taken = run(&[RENAME, "-restart"]).unwrap_err();
    assert!(taken.contains("already has the table restored_1.jan_test_1"), "{taken}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn wrong_names_and_incomplete_undos_are_reported() {
    let system = replayed().await;
    let folder = tempfile::tempdir().unwrap();
    let files = folder.path().join("files");
    std::fs::create_dir(&files).unwrap();
    fixtures::unpack_drainer_files("seed", &files).unwrap();
    let pd = format!("-pd-urls={}", system.cluster.url());
    let files = format!("-data-dir={}", files.display());

    // The table name has a typo.
    let mistyped = "-table=full_backup_point_recover_1.jan_tset_1";
    for word in [&[][..], &["look"], &["undo"]] {
        let refused = run_reparo(&[word, &["-from-pump", &pd, mistyped]].concat()).unwrap_err();
        assert!(refused.contains(&format!("Did you mean {TABLE}")), "{word:?}: {refused}");
    }
    let refused = run_reparo(&["look", &files, mistyped]).unwrap_err();
    assert!(refused.contains(&format!("Did you mean {TABLE}")), "{refused}");

    // `activity` first lists the statements that deleted rows, and ends with commands.
    // These commands must work as printed.
    for source in [&["-from-pump", pd.as_str()][..], &[files.as_str()]] {
        let (activity, _) = run_reparo(&[&["activity"], source].concat()).unwrap();
        let at = |text: &str| activity.find(text).unwrap_or_else(|| panic!("{text}: {activity}"));
        assert!(at("DROP and TRUNCATE statements:") < at("changed rows per"), "{activity}");
        assert!(at("commit_ts") < at("changed rows per"), "{activity}");
        assert!(activity.to_uppercase().contains("DROP DATABASE"), "{activity}");
    }
    let (activity, _) = run_reparo(&["activity", "-from-pump", &pd]).unwrap();
    let (_, delete) = activity.split_once("largest DELETE:").unwrap();
    let delete_ts = delete.split(' ').skip_while(|word| *word != "commit_ts").nth(1).unwrap();
    let (commands, _) = run_reparo(&["activity", "-from-pump", &pd, "-stop", delete_ts]).unwrap();
    let command = commands.lines().last().unwrap();
    let programs = program("reparo").parent().unwrap().display().to_string();
    let path = format!("{programs}:{}", std::env::var("PATH").unwrap_or_default());
    let paste = |command: &str| {
        let mut shell = Command::new("bash");
        shell.args(["-c", command]).current_dir(folder.path()).env("PATH", &path);
        output_of(shell.output().unwrap())
    };
    // The table was dropped after the stop, so the undo leads on to a restore.
    let refused = paste(command).unwrap_err();
    let restore = refused[refused.find("reparo restore ").unwrap()..].lines().next().unwrap();
    paste(restore).unwrap();
    let file = folder.path().join(restore.split_once("sqlite:").unwrap().1);
    let mut expected = fixtures::contents("seed", "before_delete").unwrap();
    expected.tables.retain(|(schema, table), _| format!("{schema}.{table}") == TABLE);
    assert_same(&expected, &sqlite::contents(&file).await, &sqlite::comparison());

    // If `undo` cannot undo everything, it fails, also with `-dry-run`. It then suggests a restore
    // to the time before the changes.
    let start = fixtures::points("seed").unwrap()["before_delete"].tso;
    let from = format!("-after-tso={start}");
    let undo = ["undo", "-from-pump", &pd, &from, "-table", TABLE];
    for rehearsed in [&[][..], &["-dry-run"]] {
        let report = run_reparo(&[&undo[..], rehearsed].concat()).unwrap_err();
        assert!(report.contains("the undo is incomplete"), "{report}");
        let advice = format!("-before {} -table {TABLE}", start.next());
        assert!(report.contains("CANNOT UNDO") && report.contains(&advice), "{report}");
    }
}
