//! Writing, listing and reading objects, also while the server fails.

use std::io::{Read as _, Seek as _, SeekFrom, Write as _};
use std::time::Duration;

use binlog_object_store::Error;
use binlog_testkit::{S3Fault, S3Server};

use crate::{content, open};

#[test]
fn objects_are_listed_read_and_deleted() {
    let server = S3Server::start();
    let bucket = open(&server.url("a"));
    open(&server.url("ab")).create("neighbour", b"1").unwrap();
    for (name, len) in [("empty", 0), ("day=1/x y%2F", 5), ("medium", 1 << 20)] {
        bucket.create(name, &content(len)).unwrap();
        assert!(bucket.read(name).unwrap() == content(len));
    }
    let listed: Vec<_> =
        bucket.list().unwrap().into_iter().map(|object| (object.name, object.size)).collect();
    assert_eq!(
        listed,
        [("day=1/x y%2F".into(), 5), ("empty".into(), 0), ("medium".into(), 1 << 20)]
    );
    assert_eq!(bucket.folders().unwrap(), ["day=1"]);
    bucket.delete("empty").unwrap();
    bucket.delete("empty").unwrap();
    assert_eq!(bucket.read("empty").unwrap_err().to_string(), "s3://binlog/a/empty does not exist");
}

#[test]
fn an_object_is_never_replaced() {
    let server = S3Server::start();
    let bucket = open(&server.url(""));
    for len in [10, 9 << 20] {
        let name = len.to_string();
        let bytes = content(len);
        let mut writer = bucket.writer(&name);
        writer.write_all(&bytes).unwrap();
        assert!(matches!(bucket.reader(&name), Err(Error::NotFound { .. })));
        writer.finish().unwrap();
        bucket.create(&name, &bytes).unwrap();
        assert!(matches!(bucket.create(&name, &bytes[1..]), Err(Error::Exists { .. })));
        let mut reader = bucket.reader(&name).unwrap();
        let mut end = Vec::new();
        reader.seek(SeekFrom::End(-7)).unwrap();
        reader.read_to_end(&mut end).unwrap();
        assert_eq!(end, bytes[len - 7..]);
    }
}

#[test]
fn single_failures_and_lost_answers_do_no_harm() {
    let server = S3Server::start();
    let bucket = open(&server.url("x"));
    let faults =
        [S3Fault::FailEvery(2), S3Fault::LoseEvery(3), S3Fault::Slow(Duration::from_millis(30))];
    for (number, fault) in faults.into_iter().enumerate() {
        server.set_fault(fault);
        for len in [1, 2, 3, 9 << 20] {
            let name = format!("{number}-{len}");
            bucket.create(&name, &content(len)).unwrap();
            assert!(bucket.read(&name).unwrap() == content(len), "{fault:?}");
        }
        assert!(server.fault_hits() > 0, "{fault:?} has hit no request");
    }
}

#[test]
fn errors_say_whether_to_try_again() {
    let server = S3Server::start();
    let bucket = open(&server.url("x"));
    server.set_fault(S3Fault::Down);
    assert!(bucket.list().unwrap_err().is_transient());
    server.set_fault(S3Fault::ReadOnly);
    let denied = bucket.lock("me").unwrap_err();
    assert!(
        denied.to_string().starts_with("no permission to write s3://binlog/x/.lock: AccessDenied"),
        "{denied}"
    );
    server.set_fault(S3Fault::None);
    let missing = open(&server.url("x").replace("s3://binlog", "s3://other")).list().unwrap_err();
    assert!(
        matches!(&missing, Error::Refused { reason, .. } if reason.contains("NoSuchBucket")),
        "{missing}"
    );
    let wrong = open(&format!("{}&profile=wrong", server.url("x"))).list().unwrap_err();
    assert!(matches!(wrong, Error::Denied { .. }), "{wrong}");
}

#[test]
fn settings_that_fit_no_request_are_errors() {
    let server = S3Server::start();
    let keys = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&keys, "[default]\naws_access_key_id = a\u{7}b\naws_secret_access_key = c\n")
        .unwrap();
    let url = format!("{}&credentials-file={}", server.url("x"), keys.path().display());
    assert!(matches!(
        binlog_object_store::Bucket::open(&url.parse().unwrap()),
        Err(Error::Url { .. })
    ));
    // The bucket's name cannot be put before this host.
    let url = format!("{}&endpoint=http://[::1]:9&force-path-style=false", server.url("x"));
    let refused = binlog_object_store::Bucket::open(&url.parse().unwrap()).err().unwrap();
    assert!(matches!(refused, Error::Url { .. }) && refused.to_string().contains("a host name"));
}
