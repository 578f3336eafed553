//! Kills a restore into a SQLite file. The same command must resume it, and no row may be lost or
//! applied twice.

use std::process::{Command, Stdio};
use std::time::Duration;

use binlog_e2e::{System, program};
use binlog_testkit::{Replayer, assert_same, fixtures};

use crate::kills::interrupt_restore_into_file;
use crate::sqlite;
use crate::support::{is_restored, last_commit_ts, output_of};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_killed_restore_into_a_file_resumes() {
    let system = System::start("txn", 3).unwrap();
    let replayer = Replayer::fixture("txn", &system.hosts()).unwrap();
    replayer.run_all(Some(&system.cluster)).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("restored.db");
    let args = [
        "-from-pump".to_owned(),
        format!("-pd-urls={}", system.cluster.url()),
        format!("-stop-tso={}", last_commit_ts("txn")),
        "-dest-type=sqlite".to_owned(),
        format!("-dest-path={}", file.display()),
        "-txn-batch=5".to_owned(),
    ];
    let command = || {
        let mut command = Command::new(program("reparo"));
        command.args(&args);
        command
    };
    interrupt_restore_into_file(command, &file);
    let mut cut_off = 1;
    let mut ended = false;
    for pause in [350, 700] {
        let mut child = command().stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        std::thread::sleep(Duration::from_millis(pause));
        child.kill().unwrap();
        child.wait().unwrap();
        // Do not run the command again after it has finished: it would start a new restore, and
        // insert the rows of keyless tables again.
        if is_restored(&file).await {
            ended = true;
            break;
        }
        cut_off += 1;
    }
    println!("killed {cut_off} times");
    if !ended {
        output_of(command().output().unwrap()).unwrap();
    }
    let expected = fixtures::contents("txn", "end").unwrap();
    assert_same(&expected, &sqlite::contents(&file).await, &sqlite::comparison());
}
