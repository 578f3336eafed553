//! The tables of an undo of DROP DATABASE that was killed while the rows returned.

use binlog_e2e::program;
use binlog_proto::binlog::Binlog;
use binlog_testkit::{Comparison, Process, SqlServer, TidbSnapshots, assert_same, fixtures};
use binlog_types::Ts;
use prost::Message as _;

use super::frozen::{Folder, PATIENCE, run};
use super::reparo::{arguments, reparo};
use crate::parquet_output::DATABASE;
use crate::support::last_commit_ts;
use crate::table_copy::{live_server, point, replayed, selected};

/// The flag that selects the DROP of [`DATABASE`], which is the first commit after `before_drop`.
fn the_drop() -> String {
    let frames = fixtures::writes("seed").unwrap().into_iter();
    let commits = frames.map(|frame| Binlog::decode(frame.payload).unwrap().commit_ts);
    let before = point("seed", "before_drop").as_i64();
    format!("-txn={}", commits.filter(|commit_ts| *commit_ts > before).min().unwrap())
}

fn returned_rows(server: &SqlServer) -> usize {
    let rows = server.sql(&format!("SELECT 1 FROM {DATABASE}.jan_test_1"));
    rows.unwrap_or_default().lines().count()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "./dev freeze"]
async fn freeze() {
    let system = replayed("seed").await;
    let present = point("seed", "before_delete");
    let live = live_server(&system, present, &[TidbSnapshots::VERSION]);
    let tidb = TidbSnapshots { moments: &[(present, &live)], present, safe_point: Ts::ZERO };
    let tidb = format!("mysql://reader@127.0.0.1:{}", tidb.serve().unwrap());
    let backups = Folder::new();
    let backup = backups.path("backup");
    run("reparo", &["backup", "-live", &tidb, "-db", DATABASE, "-out", &backup]).unwrap();

    let server = live_server(&system, Ts::new(last_commit_ts("seed")), &[]);
    server.sql("DROP DATABASE tidb_binlog_reparo").unwrap();
    let undo = ["-with-ddl", &the_drop(), "-into", &server.url(), "-full-backup", &backup];
    let slowly = [&undo[..], &["-batch=1", "-rate=1"]].concat();
    let mut undo = Process::start(program("reparo"), arguments(&system, "undo", &slowly)).unwrap();
    undo.wait_for(PATIENCE, "a row", |_| returned_rows(&server) > 0).unwrap();
    undo.kill9();
    let waiting = server.sql("SELECT stage FROM tidb_binlog_reparo.undo_ddl_1").unwrap();
    assert!(waiting.contains("returning"), "the undo has ended: {waiting}");

    let folder = Folder::new();
    folder.save_databases("returning.sql", &server);
    folder.freeze("undo-of-ddl");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn the_other_rows_return_from_the_side_table() {
    let system = replayed("seed").await;
    let truth = selected(fixtures::contents("seed", "before_drop").unwrap(), &[DATABASE]);
    for folder in Folder::of_all_releases("undo-of-ddl") {
        let server = folder.server_with("returning.sql");
        let before = returned_rows(&server);
        reparo(&system, "undo", &["-with-ddl", &the_drop(), "-into", &server.url()]).unwrap();
        assert!(0 < before && before < returned_rows(&server), "{before} rows were back");
        assert_same(&truth, &server.dump(&[DATABASE]).unwrap(), &Comparison::exact());
    }
}
