//! Checks reparo's outputs: SQL, CSV, JSON, plans, row histories, and SQL that undoes changes.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use binlog_e2e::System;
use binlog_testkit::{Comparison, Mariadb, Replayer, SqlServer, assert_same, fixtures};
use serde_json::Value;

use crate::support::{clear, dump, output_of, run_reparo, schemas};

async fn replayed(fixture: &str) -> System {
    let system = System::start(fixture, 1).unwrap();
    let replayer = Replayer::fixture(fixture, &system.hosts()).unwrap();
    replayer.run_all(Some(&system.cluster)).await.unwrap();
    system
}

/// Loads an SQL file with a client that uses another character set and default settings.
fn load(server: &SqlServer, file: &Path) {
    let output = Command::new("mariadb")
        .args(["--no-defaults", "--host=127.0.0.1", "--protocol=tcp", "--user=root"])
        .args(["--default-character-set=latin1", "--max-allowed-packet=1G"])
        .arg(format!("--port={}", server.port()))
        .stdin(Stdio::from(fs::File::open(file).unwrap()))
        .output()
        .unwrap();
    output_of(output).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn the_sql_output_gives_the_same_rows_as_a_restore() {
    let server = Mariadb::start().unwrap();
    let folder = tempfile::tempdir().unwrap();
    for fixture in ["seed", "types"] {
        let system = replayed(fixture).await;
        let pd = format!("-pd-urls={}", system.cluster.url());
        let only: &[&str] = if fixture == "types" { &["-db=types,types_v1"] } else { &[] };
        for (point, at) in fixtures::points(fixture).unwrap() {
            let all = schemas(fixture);
            clear(&server, &all);
            let file = folder.path().join(format!("{fixture}-{point}.sql"));
            let to = format!("-dest-path={}", file.display());
            let stop = format!("-stop-tso={}", at.tso);
            run_reparo(&[&["-from-pump", &pd, &stop, "-dest-type=sql", &to], only].concat())
                .unwrap();
            load(&server, &file);
            let mut expected = fixtures::contents(fixture, &point).unwrap();
            if fixture == "types" {
                expected = expected.only(&["types", "types_v1"]);
            }
            let comparison = Comparison::with_mariadb()
                .numeric("types", "floats", "d")
                .numeric("types_v1", "floats", "d");
            assert_same(&expected, &dump(&server, &all), &comparison);
            let refused = run_reparo(&["-from-pump", &pd, "-dest-type=sql", &to]).unwrap_err();
            assert!(refused.contains("cannot write to"), "an existing file stays: {refused}");
        }
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_sql_output_works_with_binlog_files() {
    let server = Mariadb::start().unwrap();
    let folder = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files("seed", folder.path()).unwrap();
    let files = format!("-data-dir={}", folder.path().display());
    let at = fixtures::points("seed").unwrap()["before_drop"].tso;
    let sql = folder.path().join("out.sql");
    let to = format!("-dest-path={}", sql.display());
    let stop = format!("-stop-tso={at}");
    run_reparo(&[&files, "-archive-timezone=UTC", "-dest-type=sql", &to, &stop]).unwrap();
    load(&server, &sql);
    let expected = fixtures::contents("seed", "before_drop").unwrap();
    assert_same(&expected, &dump(&server, &schemas("seed")), &Comparison::with_mariadb());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn all_output_formats_have_the_same_changes() {
    let system = replayed("seed").await;
    let pd = format!("-pd-urls={}", system.cluster.url());
    let registry = ["-from-pump", pd.as_str()];
    let host = format!("-from-pump={}", system.hosts()[0]);
    // The time between the DELETE and the DROP DATABASE statements.
    let stop = ["-stop-datetime", "2026-11-22 13:57:52 Europe/Berlin"];

    // `plan` must predict the restore, with the registry and with a pump's address.
    let (plan, _) = run_reparo(&[&["plan"][..], &registry, &stop].concat()).unwrap();
    let (rehearsal, _) = run_reparo(&[&registry[..], &stop, &["-dry-run"]].concat()).unwrap();
    let (of_host, _) = run_reparo(&[&["plan", &host][..], &stop].concat()).unwrap();
    let heart = |text: &str| {
        let lines = text.lines().filter(|line| line.contains("rows") || line.contains("DDL"));
        lines.map(str::to_owned).collect::<Vec<_>>()
    };
    assert!(plan.contains("no gaps") && plan.contains("jan_test_1"), "{plan}");
    assert_eq!(heart(&plan), heart(&rehearsal));
    assert_eq!(heart(&plan), heart(&of_host));

    let (memory, output) =
        run_reparo(&[&registry[..], &stop, &["-dest-type=memory"]].concat()).unwrap();
    assert!(memory.is_empty() && output.contains("restored all changes from "), "{output}");
    let rows =
        output.split(" transactions with ").nth(1).and_then(|rest| rest.split(" rows").next());
    let rows: usize = rows.unwrap().parse().unwrap();

    let (json, _) = run_reparo(&[&registry[..], &stop, &["-dest-type=json"]].concat()).unwrap();
    let lines: Vec<Value> = json.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let changes: Vec<&Value> = lines.iter().filter(|line| line["type"] != "ddl").collect();
    assert_eq!(changes.len(), rows);
    let deleted = changes.iter().find(|change| change["type"] == "delete").expect("the DELETE");
    assert_eq!(
        (&deleted["table"], &deleted["old"]["id"]),
        (&Value::from("jan_test_1"), &Value::from(1))
    );

    let (csv, _) = run_reparo(&[&registry[..], &stop, &["-dest-type=csv"]].concat()).unwrap();
    let columns: usize = changes
        .iter()
        .map(|change| {
            change["old"].as_object().or(change["new"].as_object()).map_or(0, |row| row.len())
        })
        .sum();
    // CSV has a line for each column, plus the header and the DDLs.
    assert_eq!(
        csv.lines().skip(1).filter(|line| !line.contains(",ddl,")).count(),
        columns,
        "{csv}"
    );

    // Select only the changes of a few seconds.
    let between =
        ["-start-datetime", "2026-11-22T12:57:49Z", "-stop-datetime", "2026-11-22T12:57:52Z"];
    let (json, _) = run_reparo(&[&registry[..], &between, &["-dest-type=json"]].concat()).unwrap();
    assert_eq!((json.lines().count(), json.contains(r#""type":"delete""#)), (1, true), "{json}");

    // TiDB gets its own statements. Other databases get statements that they support.
    let created = |dialect: &str| {
        let (sql, _) = run_reparo(
            &[&registry[..], &stop, &["-dest-type=sql", "-sql-dialect", dialect]].concat(),
        )
        .unwrap();
        sql
    };
    assert!(created("tidb").contains("/*T! , allow_auto_random_explicit_insert = 1 */"));
    assert_ne!(created("tidb"), created("mariadb"));
    let refused = run_reparo(&[&registry[..], &["-sql-dialect=oracle"]].concat()).unwrap_err();
    assert!(refused.contains("-sql-dialect"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn look_finds_a_row_by_its_key() {
    let system = replayed("seed").await;
    let pd = format!("-pd-urls={}", system.cluster.url());
    let table = "-table=full_backup_point_recover_1.jan_test_1";
    let look = |more: &[&str]| run_reparo(&[&["look", "-from-pump", &pd, table], more].concat());
    let (history, output) = look(&["-key=1"]).unwrap();
    let kind = |line: &str| {
        ["INSERT", "UPDATE", "DELETE"]
            .into_iter()
            .find(|kind| line.contains(&format!("  {kind}  ")))
    };
    let kinds: Vec<&str> = history.lines().filter_map(kind).collect();
    assert_eq!(kinds, ["INSERT", "DELETE"], "{history}");
    assert!(
        history.contains("INSERT  full_backup_point_recover_1.jan_test_1 (id = 1)"),
        "{history}"
    );
    assert!(output.contains("2 of "), "{output}");
    assert_eq!(look(&["-key=id=1"]).unwrap().0, history);
    let refused = look(&["-key=1,2"]).unwrap_err();
    assert!(refused.contains("-key has 2 values"), "{refused}");

    let folder = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files("seed", folder.path()).unwrap();
    let files = format!("-data-dir={}", folder.path().display());
    let refused = run_reparo(&["look", &files, table, "-key=1"]).unwrap_err();
    assert!(refused.contains("do not tell which columns are a table's key"), "{refused}");
    let (of_files, _) =
        run_reparo(&["look", &files, "-archive-timezone=UTC", table, "-key=id=1"]).unwrap();
    assert_eq!(of_files.lines().filter_map(kind).collect::<Vec<_>>(), kinds, "{of_files}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn undo_reverts_the_rows_that_match_a_condition() {
    let system = replayed("seed").await;
    let server = Mariadb::start().unwrap();
    let points = fixtures::points("seed").unwrap();
    let at = |point: &str| points[point].tso.raw();
    system.restore(&server, at("before_drop")).unwrap();
    let pd = format!("-pd-urls={}", system.cluster.url());
    let seen = format!("-seen-tso={}", at("before_drop"));
    let stop = format!("-stop-tso={}", at("before_drop"));
    let table = "-table=full_backup_point_recover_1.jan_test_1";
    let undo = |word: &str, condition: &str| {
        run_reparo(&[word, "-from-pump", &pd, &seen, &stop, table, &format!("-where={condition}")])
    };
    // No such row was deleted.
    let (nothing, _) = undo("undo", "old.name = 'nobody'").unwrap();
    assert!(!nothing.contains("INSERT INTO"), "{nothing}");
    let (sql, output) = undo("undo", "old.name = 'jan_test_1'").unwrap();
    assert!(output.contains("1 to insert again"), "{output}");
    assert_eq!(undo("-rollback", "old.name = 'jan_test_1'").unwrap().0, sql);

    // The row exists already: the script must fail before its COMMIT and change nothing.
    server.sql("INSERT INTO full_backup_point_recover_1.jan_test_1 VALUES (1, 'another')").unwrap();
    let taken = server.sql(&sql).unwrap_err().to_string();
    assert!(taken.contains("Duplicate entry"), "{taken}");
    server.sql("DELETE FROM full_backup_point_recover_1.jan_test_1 WHERE id = 1").unwrap();
    server.sql(&sql).unwrap();
    let expected = fixtures::contents("seed", "before_delete").unwrap();
    assert_same(&expected, &dump(&server, &schemas("seed")), &Comparison::with_mariadb());

    // The row to delete does not exist: the script stops, and says why.
    let (sql, _) = undo("undo", "new.name = 'after_backup_1'").unwrap();
    server
        .sql("DELETE FROM full_backup_point_recover_1.jan_test_1 WHERE name = 'after_backup_1'")
        .unwrap();
    let stopped = server.sql(&sql).unwrap_err().to_string();
    let row = "full_backup_point_recover_1.jan_test_1 (id = ";
    assert!(stopped.contains(&format!("Nothing was changed: {row}")), "{stopped}");

    let config = system.pump_dir(0).with_extension("toml");
    fs::write(
        &config,
        format!("[dest-db]\nhost = \"127.0.0.1\"\nport = {}\nuser = \"root\"\n", server.port()),
    )
    .unwrap();
    let config = format!("-config={}", config.display());
    let everything =
        run_reparo(&["undo", "-from-pump", &pd, "-dest-type=mysql", &config]).unwrap_err();
    assert!(everything.contains("needs a start"), "{everything}");
}
