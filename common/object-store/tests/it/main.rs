//! Tests against a real S3 server.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod encryption;
mod lock;
mod objects;

use binlog_object_store::Bucket;

fn open(url: &str) -> Bucket {
    Bucket::open(&url.parse().unwrap()).unwrap()
}

/// Bytes that differ at nearby offsets.
fn content(len: usize) -> Vec<u8> {
    let mut bytes = (0..251).collect::<Vec<u8>>().repeat(len / 251 + 1);
    bytes.truncate(len);
    bytes
}
