//! Backs up a running database, loads the backup elsewhere, and continues with the binlogs.

use std::fs;
use std::path::Path;
use std::process::Command;

use binlog_e2e::program;
use binlog_sql_client::{definitions, literal};
use binlog_testkit::{
    Comparison, Mariadb, S3Fault, S3Server, SqlServer, TidbSnapshots, assert_same, fixtures, unzstd,
};
use binlog_types::Ts;

use crate::support::{clear, dump, output_of, run_reparo, schemas};
use crate::table_copy::{live_server, point, replayed, selected};

/// Loads the files as a user would: definitions first, then rows.
fn load(directory: &Path, server: &SqlServer) {
    let files = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = files.filter(|path| path.to_string_lossy().contains(".sql")).collect();
    let order = |name: &str| match name {
        _ if name.ends_with("-schema-create.sql") => 0,
        _ if name.ends_with("-schema.sql") => 1,
        _ => 2,
    };
    files.sort_by_key(|path| order(&path.to_string_lossy()));
    for path in files {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        let bytes = fs::read(&path).unwrap();
        let bytes = if name.ends_with(".zst") { unzstd(&bytes).unwrap() } else { bytes };
        let database = name.split(['.', '-']).next().unwrap();
        let choice = if name.ends_with("-create.sql") {
            String::new()
        } else {
            format!("USE {database};\n")
        };
        server.sql(&(choice + &String::from_utf8(bytes).unwrap())).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_backup_and_the_binlogs_after_it_restore_any_moment() {
    let system = replayed("txn").await;
    let taken_at = point("txn", "t006");
    // Clients go on writing while the backup runs.
    let later = point("txn", "t012");
    let [then, live] =
        [taken_at, later].map(|at| live_server(&system, at, &[TidbSnapshots::VERSION]));
    let moments = &[(taken_at, &then), (later, &live)];
    let port = TidbSnapshots { moments, present: taken_at, safe_point: Ts::ZERO }.serve().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path().join("monday");
    let backup = |more: &[&str]| {
        let mut command = Command::new(program("reparo"));
        command.args(["backup", "-live", &format!("mysql://reader@127.0.0.1:{port}"), "-out"]);
        output_of(command.arg(&directory).args(["-db=bank,churn"]).args(more).output().unwrap())
    };
    backup(&["-dry-run"]).unwrap();
    assert!(!directory.exists());
    let (_, report) = backup(&[]).unwrap();
    assert!(report.contains(&format!("binlogs continue after {taken_at}")), "{report}");
    assert!(backup(&[]).unwrap_err().contains("exists"));

    let server = Mariadb::start().unwrap();
    load(&directory, &server);
    let databases = ["bank", "churn"];
    let expected = |name| selected(fixtures::contents("txn", name).unwrap(), &databases);
    assert_same(&expected("t006"), &server.dump(&databases).unwrap(), &Comparison::exact());
    let checksums: serde_json::Value =
        serde_json::from_slice(&fs::read(directory.join("checksums.json")).unwrap()).unwrap();
    for table in checksums["tables"].as_array().unwrap() {
        let name =
            (table["db"].as_str().unwrap().to_owned(), table["table"].as_str().unwrap().to_owned());
        assert_eq!(table["rows"], expected("t006").tables[&name].rows.len());
        for file in table["files"].as_array().unwrap() {
            let length =
                fs::metadata(directory.join(file["name"].as_str().unwrap())).unwrap().len();
            assert_eq!(file["bytes"], length);
        }
    }

    let source = system.cluster.url().replace("http://", "pd://");
    let before = format!("-before={}", point("txn", "t012").next());
    let after = format!("-after-tso={taken_at}");
    let into = format!("-into=mysql://root@127.0.0.1:{}", server.port());
    run_reparo(&["restore", "-from", &source, &after, &before, &into, "-db=bank,churn"]).unwrap();
    assert_same(&expected("t012"), &server.dump(&databases).unwrap(), &Comparison::exact());

    // The same through a bucket whose requests fail now and then.
    let store = S3Server::start();
    let selection = "-db=bank,churn";
    store.set_fault(S3Fault::FailEvery(7));
    let reparo = |args: &[&str]| run_reparo(args).unwrap();
    let url = store.url("backups/monday");
    reparo(&[
        "backup",
        "-live",
        &format!("mysql://reader@127.0.0.1:{port}"),
        "-out",
        &url,
        selection,
    ]);
    let (window, _) = reparo(&["window", "-from", &source, "-full-backup", &store.url("backups")]);
    assert!(window.contains(&url), "{window}");
    clear(&server, &["bank", "churn", "tidb_binlog_reparo"].map(String::from));
    reparo(&["restore", "-from", &source, "-full-backup", &url, &before, &into, selection]);
    assert!(store.fault_hits() > 0, "no request has failed");
    assert_same(&expected("t012"), &server.dump(&databases).unwrap(), &Comparison::exact());
}

/// A database whose tables, columns and values need quotes, with views, an empty table and tables
/// without a key.
const ODD_TABLES: &str = include_str!("odd_tables.sql");
const ODD_DATABASE: &str = "o'd\"d`ü 表";

/// Makes `live` show the backslash of the odd table's ENUM as TiDB does: without an escape.
fn with_unescaped_member(live: &SqlServer) -> impl Fn(Ts, &str) -> String + use<> {
    let show = definitions::create_table(ODD_DATABASE, "a.b-schema'\"`ü").sql().to_owned();
    // The client escapes line ends and backslashes once more.
    let row = live.sql(&show).unwrap();
    let (_, shown) = row.trim_end().split_once('\t').unwrap();
    assert!(shown.contains(r"'\\\\'"), "{shown}");
    let shown = shown.replace(r"'\\\\'", "'\0'");
    let parts = Vec::from_iter(shown.split(r"\\").map(|part| part.replace(r"\n", "\n")));
    let shown = literal::hex(parts.join(r"\").replace('\0', r"\").as_bytes());
    move |_, sql| match sql {
        _ if sql == show => format!("SELECT '', CONVERT({shown} USING utf8mb4)"),
        _ => sql.replace(", column_type,", ", REPLACE(column_type, x'5C5C', x'5C'),"),
    }
}

/// Changes a byte in the middle of a file.
fn damage(path: &Path) {
    let mut bytes = fs::read(path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(path, bytes).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_backup_has_everything_and_damage_is_noticed_before_it_is_loaded() {
    let system = replayed("seed").await;
    let taken_at = point("seed", "full_backup");
    let live = live_server(&system, taken_at, &[TidbSnapshots::VERSION]);
    live.sql(ODD_TABLES).unwrap();
    let port =
        TidbSnapshots { moments: &[(taken_at, &live)], present: taken_at, safe_point: Ts::ZERO }
            .serve_with(with_unescaped_member(&live))
            .unwrap();
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path().join("monday");
    let backup = directory.to_str().unwrap();
    run_reparo(&["backup", "-live", &format!("mysql://root@127.0.0.1:{port}"), "-out", backup])
        .unwrap();

    let server = Mariadb::start().unwrap();
    let source = system.cluster.url().replace("http://", "pd://");
    let before = format!("-before={}", point("seed", "before_delete").next());
    let into = server.url();
    let restore = || {
        run_reparo(&["restore", "-from", &source, &before, "-into", &into, "-full-backup", backup])
    };
    let files = fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().path());
    let files: Vec<_> = files.filter(|path| path.to_string_lossy().contains(".keyless")).collect();
    assert_eq!(files.len(), 2, "a definition and a file with rows");
    for file in &files {
        let good = fs::read(file).unwrap();
        damage(file);
        let refused = restore().unwrap_err();
        assert!(
            refused.contains(".keyless") && refused.contains("changed or damaged"),
            "{refused}"
        );
        fs::write(file, good).unwrap();
    }
    restore().unwrap();
    let restored = dump(&server, &schemas("seed"));
    let mut expected = fixtures::contents("seed", "before_delete").unwrap();
    expected.tables.retain(|(schema, _), _| schema != "test");
    assert_same(&expected, &restored, &Comparison::with_mariadb());
    let odd = |server: &SqlServer| server.dump(&[ODD_DATABASE]).unwrap();
    assert_same(&odd(&live), &odd(&server), &Comparison::exact());
    // One of the views uses the other one.
    let views =
        "SELECT COUNT(*) FROM information_schema.views WHERE table_name IN ('a_view', 'z_view')";
    assert_eq!(server.sql(views).unwrap().trim(), "2");
    assert!(server.sql("SHOW DATABASES").unwrap().contains("empty"));
}
