//! Encrypts passwords in configuration files, in the format of the Go implementation: `base64(IV ‖
//! '@' ‖ AES-CFB(text))`.

use aes::cipher::KeyIvInit as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

const IV_LEN: usize = 16;
/// The Go version's default key, used if `BINLOG_SECRET_KEY` is not set. It is public, so it offers
/// no protection.
const DEFAULT_KEY: &str = "a529b7665997f043a30ac8fadcb51d6aa032c226ab5b7750530b12b8c1a16a48";

/// A key for passwords in configuration files.
#[derive(Clone)]
pub struct SecretKey {
    bytes: Vec<u8>,
    is_default: bool,
}

/// Why a key or a password is refused. The message never contains the secret.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum SecretError {
    /// `BINLOG_SECRET_KEY` is malformed.
    #[error("secretKey not valid: BINLOG_SECRET_KEY must be 16, 24 or 32 bytes in hex")]
    InvalidKey,
    /// The text was not encrypted by [`SecretKey::encrypt`], or it was encrypted with another key.
    #[error(
        "ciphertext not valid: encrypt it again with binlogctl -cmd encrypt and the same \
         BINLOG_SECRET_KEY"
    )]
    InvalidCiphertext,
}

/// Reads the key from the environment variable `BINLOG_SECRET_KEY`, or returns the default key.
///
/// # Errors
/// [`SecretError::InvalidKey`] if the variable is not a key in hex.
pub fn secret_key(env: impl Fn(&str) -> Option<String>) -> Result<SecretKey, SecretError> {
    let configured = env("BINLOG_SECRET_KEY").filter(|k| !k.is_empty());
    let bytes = hex::decode(configured.as_deref().unwrap_or(DEFAULT_KEY))
        .map_err(|_| SecretError::InvalidKey)?;
    if !matches!(bytes.len(), 16 | 24 | 32) {
        return Err(SecretError::InvalidKey);
    }
    Ok(SecretKey { bytes, is_default: configured.is_none() })
}

impl std::fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SecretKey(…)")
    }
}

impl SecretKey {
    /// Whether this is the default key, which is publicly known.
    pub fn is_default(&self) -> bool {
        self.is_default
    }

    /// Encrypts a password with a fresh random initialization vector.
    pub fn encrypt(&self, text: &str) -> String {
        let iv: [u8; IV_LEN] = rand::random();
        let mut data = text.as_bytes().to_vec();
        let result = match self.bytes.len() {
            16 => cfb_mode::Encryptor::<aes::Aes128>::new_from_slices(&self.bytes, &iv)
                .map(|c| c.encrypt(&mut data)),
            24 => cfb_mode::Encryptor::<aes::Aes192>::new_from_slices(&self.bytes, &iv)
                .map(|c| c.encrypt(&mut data)),
            _ => cfb_mode::Encryptor::<aes::Aes256>::new_from_slices(&self.bytes, &iv)
                .map(|c| c.encrypt(&mut data)),
        };
        result.expect("secret_key has checked the length of the key");
        STANDARD.encode([&iv[..], b"@", &data].concat())
    }

    /// Decrypts a password that [`SecretKey::encrypt`] or the Go implementation encrypted.
    ///
    /// # Errors
    /// [`SecretError::InvalidCiphertext`] if the text is malformed, or was encrypted with another
    /// key.
    pub fn decrypt(&self, text: &str) -> Result<String, SecretError> {
        let raw = STANDARD.decode(text.trim()).map_err(|_| SecretError::InvalidCiphertext)?;
        let (iv, rest) = raw.split_at_checked(IV_LEN).ok_or(SecretError::InvalidCiphertext)?;
        let (separator, data) = rest.split_first().ok_or(SecretError::InvalidCiphertext)?;
        if *separator != b'@' {
            return Err(SecretError::InvalidCiphertext);
        }
        let mut data = data.to_vec();
        let result = match self.bytes.len() {
            16 => cfb_mode::Decryptor::<aes::Aes128>::new_from_slices(&self.bytes, iv)
                .map(|c| c.decrypt(&mut data)),
            24 => cfb_mode::Decryptor::<aes::Aes192>::new_from_slices(&self.bytes, iv)
                .map(|c| c.decrypt(&mut data)),
            _ => cfb_mode::Decryptor::<aes::Aes256>::new_from_slices(&self.bytes, iv)
                .map(|c| c.decrypt(&mut data)),
        };
        result.map_err(|_| SecretError::InvalidCiphertext)?;
        String::from_utf8(data).map_err(|_| SecretError::InvalidCiphertext)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_encrypted_comes_back() {
        for hex in [
            None,
            Some("00112233445566778899aabbccddeeff"),
            Some("00112233445566778899aabbccddeeff0011223344556677"),
        ] {
            let key = secret_key(|_| hex.map(str::to_owned)).unwrap();
            assert_eq!(key.is_default(), hex.is_none());
            for text in [
                "",
                "p@ss w\u{f6}rd",
                "a long password that spans more than one block of the cipher",
            ] {
                assert_eq!(key.decrypt(&key.encrypt(text)).unwrap(), text);
            }
        }
    }

    #[test]
    fn bad_keys_and_texts_are_refused() {
        for key in ["zz", "00", "0", "é0"] {
            assert_eq!(
                secret_key(|_| Some(key.to_owned())).unwrap_err(),
                SecretError::InvalidKey,
                "{key}"
            );
        }
        let key = secret_key(|_| None).unwrap();
        for text in ["", "x", "AAAA", "AAAAAAAAAAAAAAAAAAAAAAAAAAAA"] {
            assert_eq!(key.decrypt(text), Err(SecretError::InvalidCiphertext), "{text}");
        }
    }
}
