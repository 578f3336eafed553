//! `reparo` without a command needs no stop, if the destination is new or has only this restore.

use std::process::Command;

use binlog_e2e::program;
use binlog_testkit::{Mariadb, assert_same, fixtures};

use crate::sqlite;
use crate::support::{Reparo, last_commit_ts, output_of};
use crate::table_copy::{point, replayed};

const WARNING: &str = "this restore has no stop";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_new_file_is_restored_and_continued_with_a_warning() {
    let mut system = replayed("seed").await;
    let folder = tempfile::tempdir().unwrap();
    // Afterwards, the store has everything.
    system.restore_file(&folder.path().join("all.db"), last_commit_ts("seed")).unwrap();
    system.take_pump_offline(0).unwrap();
    let restore = |file: &str, more: &[&str]| {
        let mut command = Command::new(program("reparo"));
        command.args(more).arg("-from-store").arg(system.pump_dir(0));
        command.args(["-dest-type", "sqlite", "-dest-path"]).arg(folder.path().join(file));
        output_of(command.output().unwrap()).map(|(_, messages)| messages)
    };
    assert!(restore("new.db", &["restore"]).unwrap_err().contains("needs a stop"));
    assert!(restore("new.db", &["-dry-run"]).unwrap().contains(WARNING));
    assert!(restore("new.db", &[]).unwrap().contains(WARNING));

    let stop = format!("-stop-tso={}", point("seed", "full_backup"));
    assert!(!restore("steps.db", &[&stop]).unwrap().contains(WARNING));
    assert!(restore("steps.db", &["restore", "-continue"]).unwrap_err().contains("needs a stop"));
    assert!(
        restore("steps.db", &["-continue", "-db=test234"]).unwrap_err().contains("needs a stop")
    );
    assert!(restore("steps.db", &["-continue"]).unwrap().contains(WARNING));
    for file in ["new.db", "steps.db"] {
        let restored = sqlite::contents(&folder.path().join(file)).await;
        assert_same(&fixtures::contents("seed", "end").unwrap(), &restored, &sqlite::comparison());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_server_with_other_tables_needs_a_stop() {
    let system = replayed("seed").await;
    let server = Mariadb::start().unwrap();
    let reparo = Reparo::into(&server);
    let pd = format!("-pd-urls={}", system.cluster.url());
    server.sql("CREATE DATABASE shop; CREATE TABLE shop.orders (id INT)").unwrap();
    assert!(reparo.run(None, &["-from-pump", &pd]).unwrap_err().contains("needs a stop"));
    assert_eq!(server.databases().unwrap(), ["shop"]);

    server.sql("DROP DATABASE shop").unwrap();
    assert!(reparo.run(None, &["-from-pump", &pd]).unwrap().1.contains(WARNING));
}
