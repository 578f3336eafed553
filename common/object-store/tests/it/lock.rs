//! One writer for a prefix.

use std::time::Duration;

use binlog_object_store::Error;
use binlog_testkit::{S3Fault, S3Server};

use crate::open;

#[test]
fn a_second_writer_is_refused_until_the_first_has_ended() {
    let server = S3Server::start();
    let bucket = open(&server.url("x"));
    let first = bucket.lock("first").unwrap();
    let refused = bucket.lock("second").unwrap_err();
    assert_eq!(refused, Error::Locked { url: "s3://binlog/x".into(), owner: "first".into() });
    assert_eq!((first.check(), bucket.list()), (Ok(()), Ok(Vec::new())));
    drop(first);
    assert!(!server.dir().join("x/.lock").exists());
    bucket.lock("second").unwrap();
}

#[test]
fn a_restarted_owner_takes_over_and_the_old_holder_notices() {
    let server = S3Server::start();
    let bucket = open(&server.url("x"));
    let old = bucket.lock("me").unwrap();
    let new = bucket.lock("me").unwrap();
    server.set_fault(S3Fault::LoseEvery(2));
    for _ in 0..200 {
        if matches!(old.check(), Err(Error::Locked { .. })) {
            drop(old);
            assert!(server.fault_hits() > 0, "no answer was lost");
            assert!(server.dir().join("x/.lock").exists());
            return new.check().unwrap();
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    panic!("the old holder still has the lock");
}

#[test]
#[ignore = "slow: ./dev test --long"]
fn the_lock_of_a_dead_writer_is_taken_over() {
    let server = S3Server::start();
    let bucket = open(&server.url("x"));
    bucket.create(".lock", b"dead\ntoken\n").unwrap();
    bucket.lock("me").unwrap().check().unwrap();
}

#[test]
fn a_store_that_ignores_conditions_is_refused() {
    let server = S3Server::start();
    server.set_fault(S3Fault::IgnoresConditions);
    let refusal = open(&server.url("x")).lock("me").unwrap_err().to_string();
    assert!(refusal.contains("ignores the conditions"), "{refusal}");
    assert!(!server.dir().join("x/.lock").exists());
}

#[test]
fn a_store_may_want_its_etags_without_quotes() {
    let server = S3Server::start();
    server.set_fault(S3Fault::RefusesQuotes);
    let bucket = open(&server.url("x"));
    bucket.create(".lock", b"me\nan earlier token\n").unwrap();
    bucket.lock("me").unwrap().check().unwrap();
    assert!(server.fault_hits() > 0, "no ETag was refused");
}
