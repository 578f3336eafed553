//! Calls the library as a program would.

#[cfg(test)]
mod large_ranges;
mod masks;

use std::time::Duration;

use binlog_reparo::{Command, Task, backup};
use binlog_testkit::Mariadb;
use binlog_types::{SystemClock, Ts};

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn timers_and_signals_work_while_a_long_table_is_read() {
    let server = Mariadb::start().unwrap();
    server
        .sql(
            "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, t TEXT); INSERT INTO d.t \
             SELECT seq, REPEAT('a', 1000) FROM mysql.seq_1_to_100000",
        )
        .unwrap();
    let folder = tempfile::tempdir().unwrap();
    let args =
        [format!("-live={}", server.url()), format!("-out={}", folder.path().join("b").display())];
    let task = Task::load(Command::Backup, args.map(Into::into), |_| None, Ts::MAX);
    let Ok((Task::Backup(settings), _)) = task else { panic!("{task:?}") };
    // A pause is measured in written bytes, because a busy machine may stop this thread for any
    // time.
    let written = || -> u64 {
        let directories = std::fs::read_dir(folder.path()).unwrap();
        let files = directories.flat_map(|entry| std::fs::read_dir(entry.unwrap().path()).unwrap());
        files.map(|file| file.unwrap().metadata().unwrap().len()).sum()
    };
    let mut seen = 0_u64;
    let mut longest_pause = 0_u64;
    let timer = async {
        loop {
            tokio::time::sleep(Duration::from_millis(1)).await;
            let now = written();
            longest_pause = longest_pause.max(now.saturating_sub(seen));
            seen = now;
        }
    };
    let report = backup(&settings, &SystemClock::handle(), timer).await.unwrap();
    assert_eq!(report.rows, 100_000);
    let longest_pause = longest_pause.max(report.bytes.saturating_sub(seen));
    assert!(longest_pause < report.bytes / 8, "{longest_pause} of {} bytes", report.bytes);
}
