//! The fuzz targets for encrypted objects, key files and URLs.

#[path = "../../../fuzz/drive.rs"]
mod drive;

use std::sync::LazyLock;

use crate::BucketUrl;
use crate::cipher::{self, FileKey, HEADER_LEN, MAGIC};

const CONTENT: &[u8] = b"the rows of a transaction";

static KEY: LazyLock<FileKey> = LazyLock::new(|| read_key(&[b'a'; 64]).unwrap());

fn read_key(text: &[u8]) -> Option<FileKey> {
    let mut key = None;
    drive::with_file("key", text, |dir| {
        key = FileKey::read(dir.join("key").to_str().unwrap()).ok()
    });
    key
}

/// Decrypts an object with one piece. If that succeeds, the content must be the one that was
/// encrypted.
fn object(data: &[u8]) {
    assert!(cipher::content_size(data.len() as u64) <= data.len() as u64);
    let Some((header, piece)) = data.split_at_checked(HEADER_LEN) else { return };
    let Some(salt) = header.strip_prefix(MAGIC) else { return };
    let mut piece = piece.to_vec();
    let is_intact = KEY.cipher(salt).decrypt(0, true, &mut piece);
    assert_eq!(piece, if is_intact { CONTENT } else { b"" });
}

/// Reads the bytes as a key file and as a URL.
fn settings(data: &[u8]) {
    read_key(data);
    if let Ok(url) = String::from_utf8_lossy(data).parse::<BucketUrl>() {
        assert_eq!(url.to_string().parse::<BucketUrl>().unwrap(), url);
    }
}

#[test]
fn no_object_or_setting_makes_a_reader_panic() {
    let salt = [7; 32];
    let mut piece = CONTENT.to_vec();
    KEY.cipher(&salt).encrypt(0, true, &mut piece);
    let url = b"s3://b/p/q?endpoint=https://[::1]:9000&region=eu-1&sse=aws:kms&key-file=%2Fk";
    let seeds = [[MAGIC, &salt[..], &piece].concat(), url.to_vec(), vec![b'a'; 64]];
    drive::drive(&[("encrypted_object", object), ("bucket_settings", settings)], &seeds);
}
