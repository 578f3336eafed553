//! Objects that are encrypted with a key file.

use std::fs;
use std::io::{Read as _, Seek as _, SeekFrom};

use binlog_object_store::{Bucket, Error};
use binlog_testkit::S3Server;

use crate::{content, open};

const PIECE: usize = 64 << 10;

fn with_key(server: &S3Server, digit: &str) -> Bucket {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, digit.repeat(64) + "\n").unwrap();
    open(&format!("{}&key-file={}", server.url(""), file.path().display()))
}

#[test]
fn the_store_sees_no_content() {
    let server = S3Server::start();
    let bucket = with_key(&server, "a");
    for len in [0, 1, PIECE - 1, PIECE, PIECE + 1, 9 * PIECE] {
        let name = format!("{len:09}");
        let bytes = content(len);
        bucket.create(&name, &bytes).unwrap();
        bucket.create(&name, &bytes).unwrap();
        assert!(bucket.read(&name).unwrap() == bytes);
        assert_eq!(bucket.list().unwrap().last().unwrap().size, len as u64);
        let mut reader = bucket.reader(&name).unwrap();
        let mut rest = Vec::new();
        reader.seek(SeekFrom::Start(len as u64 / 2)).unwrap();
        reader.read_to_end(&mut rest).unwrap();
        assert!(rest == bytes[len / 2..]);
        let stored = fs::read(server.dir().join(&name)).unwrap();
        assert!(!stored.windows(8).any(|window| window == [1, 2, 3, 4, 5, 6, 7, 8]));
    }
}

#[test]
fn a_wrong_key_and_any_damage_are_errors() {
    let server = S3Server::start();
    let bucket = with_key(&server, "a");
    let plain = open(&server.url(""));
    bucket.create("x", &content(3 * PIECE)).unwrap();
    plain.create("plain", b"text").unwrap();
    let problem = |bucket: &Bucket, name| match bucket.read(name) {
        Err(Error::Unreadable { problem, .. }) => problem,
        other => panic!("{:?}", other.map(|bytes| bytes.len())),
    };
    assert!(problem(&plain, "x").contains("Add ?key-file"));
    assert!(problem(&bucket, "plain").contains("not encrypted"));
    assert!(problem(&with_key(&server, "b"), "x").contains("another key file"));
    let stored = fs::read(server.dir().join("x")).unwrap();
    let header = 40;
    let piece = PIECE + 16;
    let mut flipped = stored.clone();
    flipped[header + piece] ^= 1;
    let swapped =
        [&stored[..header], &stored[header + piece..], &stored[header..header + piece]].concat();
    for damaged in [
        &flipped,
        &swapped,
        &stored[..header + 2 * piece],
        &stored[..header + 3],
        &stored[..header],
    ] {
        fs::write(server.dir().join("x"), damaged).unwrap();
        assert!(problem(&bucket, "x").contains("damaged"));
    }
}

/// Cloudflare R2 refuses other uploads. The encrypted pieces do not end where a part ends.
#[test]
fn all_parts_but_the_last_have_one_size() {
    let server = S3Server::start();
    with_key(&server, "a").create("x", &content(17 << 20)).unwrap();
    let mut sizes = server.part_sizes();
    sizes.sort_unstable();
    assert_eq!(sizes[1..], [8 << 20, 8 << 20]);
}
