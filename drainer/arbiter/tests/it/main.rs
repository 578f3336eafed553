//! Tests the program `arbiter` without Kafka.
//!
//! `cargo test` builds a program only if its crate has such a test, and `testing/e2e` starts it.

use std::process::Command;

#[test]
fn a_start_without_a_topic_fails_with_the_words_of_the_original() {
    let output = Command::new(env!("CARGO_BIN_EXE_arbiter")).output().unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{log}");
    assert!(log.contains("up.topic not config"), "{log}");
}

#[test]
fn a_panic_in_any_task_stops_the_arbiter() {
    let dir = tempfile::tempdir().unwrap();
    // The downstream never answers, so the arbiter keeps waiting for it.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let downstream = listener.local_addr().unwrap().port();
    let [own, kafka, gateway] = [(); 3].map(|()| binlog_testkit::free_port());
    let config = dir.path().join("arbiter.toml");
    let options = format!(
        "addr = \"127.0.0.1:{own}\"\n[up]\ntopic = \"t\"\nkafka-addrs = \"127.0.0.1:{kafka}\"\n\
         [down]\nhost = \"127.0.0.1\"\nport = {downstream}\n"
    );
    std::fs::write(&config, options).unwrap();
    for task in ["serve", "metrics push", "apply"] {
        let mut arbiter = Command::new(env!("CARGO_BIN_EXE_arbiter"));
        arbiter.arg("-config").arg(&config).arg(format!("-metrics.addr=127.0.0.1:{gateway}"));
        let output = arbiter.env("BINLOG_TEST_PANIC_IN_TASK", task).output().unwrap();
        let log = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{log}");
        assert!(log.contains(&format!("the arbiter's {task} task has crashed")), "{log}");
    }
}
