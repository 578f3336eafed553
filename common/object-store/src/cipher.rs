//! Client-side encryption of objects, with the key from a key file.
//!
//! ```text
//! object = magic (8 bytes) │ salt (32 bytes) │ piece │ piece │ …
//! piece  = up to 64 KiB, encrypted with AES-256-GCM │ tag (16 bytes)
//! ```
//!
//! Each object has its own key, which HKDF-SHA256 derives from the file's key and the random salt.
//! The nonce of a piece consists of its number and a flag that marks the last piece (the STREAM
//! construction). A reader can therefore seek to any piece, and detects modified, reordered or
//! truncated pieces. Only the last piece may be short. An empty object has one empty piece.

use std::fmt;

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};

pub(crate) const MAGIC: &[u8; 8] = b"\x89BLENC1\n";
const SALT_LEN: usize = 32;
pub(crate) const HEADER_LEN: usize = MAGIC.len() + SALT_LEN;
pub(crate) const PIECE_LEN: usize = 64 << 10;
const TAG_LEN: usize = 16;
pub(crate) const STORED_PIECE_LEN: usize = PIECE_LEN + TAG_LEN;

/// The key in a key file.
pub(crate) struct FileKey([u8; 32]);

impl fmt::Debug for FileKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FileKey")
    }
}

impl FileKey {
    /// Reads a file with 64 hexadecimal digits. BR's key files have the same form.
    pub(crate) fn read(path: &str) -> Result<Self, String> {
        let text = std::fs::read(path)
            .map_err(|error| format!("cannot read the key file {path}: {error}"))?;
        let digit = |byte: u8| char::from(byte).to_digit(16);
        let (pairs, rest) = text.trim_ascii().as_chunks::<2>();
        let bytes: Option<Vec<u8>> = pairs
            .iter()
            .map(|[high, low]| Some((digit(*high)? << 4 | digit(*low)?) as u8))
            .collect();
        let key =
            if rest.is_empty() { bytes.and_then(|bytes| bytes.try_into().ok()) } else { None };
        key.map(FileKey).ok_or_else(|| {
            format!(
                "the key file {path} must contain 64 hexadecimal digits. `openssl rand -hex 32` \
                 makes a key"
            )
        })
    }

    /// Returns the header and the cipher of a new object.
    pub(crate) fn new_object(&self) -> (Vec<u8>, Cipher) {
        let salt: [u8; SALT_LEN] = rand::random();
        ([MAGIC, &salt[..]].concat(), self.cipher(&salt))
    }

    /// The cipher of the object with this salt.
    pub(crate) fn cipher(&self, salt: &[u8]) -> Cipher {
        let secret = Salt::new(HKDF_SHA256, salt).extract(&self.0);
        let key = secret.expand(&[MAGIC], &AES_256_GCM).expect("HKDF can derive 32 bytes");
        Cipher(LessSafeKey::new(UnboundKey::from(key)))
    }
}

/// Encrypts and decrypts the pieces of one object.
#[derive(Debug)]
pub(crate) struct Cipher(LessSafeKey);

impl Cipher {
    pub(crate) fn encrypt(&self, number: u64, is_last: bool, piece: &mut Vec<u8>) {
        let sealed = self.0.seal_in_place_append_tag(nonce(number, is_last), Aad::empty(), piece);
        sealed.expect("a piece is far below the size limit of GCM");
    }

    /// Decrypts a piece in place. Returns `false` if the piece is damaged, or the key is wrong.
    pub(crate) fn decrypt(&self, number: u64, is_last: bool, piece: &mut Vec<u8>) -> bool {
        let is_intact = self.0.open_in_place(nonce(number, is_last), Aad::empty(), piece).is_ok();
        piece.truncate(if is_intact { piece.len() - TAG_LEN } else { 0 });
        is_intact
    }
}

fn nonce(number: u64, is_last: bool) -> Nonce {
    let mut nonce = [0; 12];
    nonce[3..11].copy_from_slice(&number.to_be_bytes());
    nonce[11] = u8::from(is_last);
    Nonce::assume_unique_for_key(nonce)
}

/// The number of pieces in an encrypted object of this size.
pub(crate) fn piece_count(stored_size: u64) -> u64 {
    stored_size.saturating_sub(HEADER_LEN as u64).div_ceil(STORED_PIECE_LEN as u64).max(1)
}

/// The size of the content of an encrypted object.
pub(crate) fn content_size(stored_size: u64) -> u64 {
    stored_size.saturating_sub(HEADER_LEN as u64 + piece_count(stored_size) * TAG_LEN as u64)
}
