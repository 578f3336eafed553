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
