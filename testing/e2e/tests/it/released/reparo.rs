//! What reparo leaves behind: a backup, Parquet files, and the tables of an interrupted load,
//! restore and undo.

use std::path::Path;
use std::process::Command;

use binlog_e2e::{System, program};
use binlog_testkit::{
    Comparison, Mariadb, Process, SqlServer, TidbSnapshots, assert_same, fixtures,
};
use binlog_types::Ts;

use super::frozen::{Folder, PATIENCE, run};
use crate::captures::shown_by_mariadb;
use crate::kills::interrupt_at_table;
use crate::parquet_output::{DATABASE, json_rows, parquet_rows};
use crate::sqlite;
use crate::support::{dump, is_restored, last_commit_ts, last_restore, schemas};
use crate::table_copy::{live_server, point, replayed, selected};

pub(super) fn arguments(system: &System, command: &str, flags: &[&str]) -> Vec<String> {
    let from = system.cluster.url().replace("http://", "-from=pd://");
    [command, &from].iter().chain(flags).map(|word| (*word).to_owned()).collect()
}

pub(super) fn reparo(
    system: &System,
    command: &str,
    flags: &[&str],
) -> Result<(String, String), String> {
    run("reparo", &arguments(system, command, flags).iter().map(String::as_str).collect::<Vec<_>>())
}

/// Kills a restore as soon as it `has_begun`.
fn interrupt(system: &System, flags: &[&str], has_begun: impl Fn() -> bool) {
    let mut restore =
        Process::start(program("reparo"), arguments(system, "restore", flags)).unwrap();
    restore.wait_for(PATIENCE, "progress", |_| has_begun()).unwrap();
}

fn stop_at(capture: &str, name: &str) -> String {
    format!("-stop={}", point(capture, name).raw().min(last_commit_ts(capture)))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "./dev freeze"]
async fn freeze() {
    freeze_restores().await;
    freeze_backup().await;
    freeze_undo_and_parquet().await;
}

async fn freeze_restores() {
    let system = replayed("ddl").await;
    let folder = Folder::new();
    let stop = stop_at("ddl", "end");
    for (name, method) in [("net.sql", "-replay=false"), ("replay.sql", "-replay")] {
        let server = Mariadb::start().unwrap();
        interrupt(&system, &[&stop, method, "-into", &server.url()], || {
            server.databases().unwrap().contains(&"fb2".to_owned())
        });
        assert_eq!(last_restore(&server, "finished"), "0");
        folder.save_databases(name, &server);
    }
    let file = folder.root().join("restored.db");
    let into = format!("-into=sqlite:{}", file.display());
    let command = || {
        let mut command = Command::new(program("reparo"));
        command.args(arguments(&system, "restore", &[&stop, "-replay", &into]));
        command
    };
    interrupt_at_table(command, &file, "fb2.%");
    assert!(!is_restored(&file).await);
    folder.freeze("restores");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn interrupted_restores_resume() {
    let system = replayed("ddl").await;
    let stop = stop_at("ddl", "end");
    let truth = fixtures::contents("ddl", "end").unwrap();
    let resume = |flags: &[&str]| {
        let (_, messages) =
            reparo(&system, "restore", &[&[stop.as_str()], flags].concat()).unwrap();
        assert!(messages.contains("resuming an interrupted restore"), "{messages}");
    };
    for folder in Folder::of_all_releases("restores") {
        for (name, method) in [("net.sql", "-replay=false"), ("replay.sql", "-replay")] {
            let server = folder.server_with(name);
            assert!(
                run("reparo", &["actions", "-into", &server.url()])
                    .unwrap()
                    .0
                    .contains("NOT ENDED")
            );
            resume(&[method, "-into", &server.url()]);
            assert_same(&truth, &dump(&server, &schemas("ddl")), &Comparison::with_mariadb());
        }
        resume(&["-replay", &format!("-into=sqlite:{}", folder.path("restored.db"))]);
        assert_same(
            &truth,
            &sqlite::contents(&folder.root().join("restored.db")).await,
            &sqlite::comparison(),
        );
    }
}

async fn freeze_backup() {
    let system = replayed("types").await;
    let folder = Folder::new();
    let present = point("types", "mid");
    let live = live_server(&system, present, &[TidbSnapshots::VERSION]);
    let port = TidbSnapshots { moments: &[(present, &live)], present, safe_point: Ts::ZERO }
        .serve()
        .unwrap();
    let tidb = format!("mysql://reader@127.0.0.1:{port}");
    let backup = folder.path("backup");
    run("reparo", &["backup", "-live", &tidb, "-db=types", "-out", &backup]).unwrap();

    let server = Mariadb::start().unwrap();
    let loaded = || {
        server
            .sql("SELECT COUNT(*) FROM tidb_binlog_reparo.load_files")
            .is_ok_and(|n| n.trim() != "0")
    };
    let flags = [
        "-full-backup",
        &backup,
        "-db=types",
        "-c=1",
        &stop_at("types", "v2_end"),
        "-into",
        &server.url(),
    ];
    interrupt(&system, &flags, loaded);
    assert_eq!(last_restore(&server, "finished"), "", "the load has ended");
    folder.save_databases("loading.sql", &server);
    folder.freeze("backup");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_backup_is_loaded_and_its_interrupted_load_resumes() {
    let system = replayed("types").await;
    let truth = selected(fixtures::contents("types", "v2_end").unwrap(), &["types"]);
    for folder in Folder::of_all_releases("backup") {
        for server in [Mariadb::start().unwrap(), folder.server_with("loading.sql")] {
            let backup = folder.path("backup");
            let stop = stop_at("types", "v2_end");
            reparo(
                &system,
                "restore",
                &["-full-backup", &backup, "-db=types", &stop, "-into", &server.url()],
            )
            .unwrap();
            assert_same(&truth, &server.dump(&["types"]).unwrap(), &shown_by_mariadb());
        }
    }
}

/// Takes back the four changes of `seed` after its backup, each in a transaction of its own.
fn undo(system: &System, server: &SqlServer) -> Result<(String, String), String> {
    let after = point("seed", "full_backup");
    let stop = point("seed", "before_drop");
    let range =
        [format!("-after-tso={after}"), format!("-stop={stop}"), format!("-seen-tso={stop}")];
    reparo(system, "undo", &[&range[0], &range[1], &range[2], "-batch=1", "-into", &server.url()])
}

fn look(system: &System, flags: &[&str]) -> Result<(String, String), String> {
    reparo(system, "look", &[&[format!("-table={DATABASE}.jan_test_1").as_str()], flags].concat())
}

async fn freeze_undo_and_parquet() {
    let system = replayed("seed").await;
    let folder = Folder::new();
    let server = live_server(&system, point("seed", "before_drop"), &[]);
    let trigger = format!(
        "CREATE TRIGGER {DATABASE}.interrupt BEFORE DELETE ON {DATABASE}.jan_test_1 FOR EACH ROW \
         SET @id = (SELECT 1 UNION SELECT 2 FROM DUAL WHERE OLD.id = 5)"
    );
    server.sql(&trigger).unwrap();
    let stopped = undo(&system, &server).unwrap_err();
    assert!(stopped.contains("the undo stopped"), "{stopped}");
    server.sql(&format!("DROP TRIGGER {DATABASE}.interrupt")).unwrap();
    let is_halfway =
        "SELECT done_changes BETWEEN 1 AND total_changes - 1 FROM tidb_binlog_reparo.undo";
    assert_eq!(server.sql(is_halfway).unwrap().trim(), "1");
    folder.save_databases("undoing.sql", &server);
    folder.freeze("undo");

    let folder = Folder::new();
    look(
        &system,
        &[&stop_at("seed", "before_delete"), "-format=parquet", "-out", &folder.path("history")],
    )
    .unwrap();
    folder.freeze("parquet");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn an_interrupted_undo_resumes() {
    let system = replayed("seed").await;
    for folder in Folder::of_all_releases("undo") {
        let server = folder.server_with("undoing.sql");
        undo(&system, &server).unwrap();
        let truth = fixtures::contents("seed", "full_backup").unwrap();
        assert_same(&truth, &dump(&server, &schemas("seed")), &Comparison::exact());
        let undos =
            "SELECT COUNT(*), SUM(done_changes = total_changes) FROM tidb_binlog_reparo.undo";
        assert_eq!(server.sql(undos).unwrap().trim(), "1\t1");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn parquet_files_get_the_later_changes_once() {
    let system = replayed("seed").await;
    let middle = point("seed", "before_delete").to_string();
    for folder in Folder::of_all_releases("parquet") {
        let history = folder.path("history");
        let refused = look(&system, &["-format=parquet", "-out", &history]).unwrap_err();
        assert!(refused.contains(&format!("start with -after-tso {middle}")), "{refused}");
        look(&system, &["-after-tso", &middle, "-format=parquet", "-out", &history]).unwrap();
        assert_eq!(
            parquet_rows(Path::new(&history)),
            json_rows(&look(&system, &["-format=json"]).unwrap().0)
        );
    }
}
