//! Encodes and decodes the keys and values of the store. No other module depends on the byte
//! layout.
//!
//! `keys` encodes all keys, and each kind of value has a file of its own, as in the table
//! below. The decoders share the bounds checks of `reader`.
//!
//! Every value starts with a format version. A reader refuses versions that it does not know.
//! Within one format, a later version can put an *extension* after the fixed header, which older
//! readers skip. All integers are big-endian.
//!
//! | column family | key | value |
//! |---|---|---|
//! | `bundle` | number u64 | [`bundle`]: the small prewrites and the commits of a batch |
//! | | number u64 ‖ start_ts u64 | [`checked`], empty: a tombstone for one prewrite of the bundle |
//! | `pending` | start_ts u64 ‖ fragment u32 | [`packed`] [`record`]: a fragment of any other prewrite |
//! | `commit` | start_ts u64 | [`marker`]: a commit that needs a marker of its own |
//! | `log` | commit_ts u64 ‖ start_ts u64 ‖ fragment u32 | [`record`]: a fragment of a record |
//! | `schema` | kind u8 ‖ id i64, order-preserving ‖ version i64, order-preserving | [`checked`]: the object |
//! | `meta` | name | [`checked`]: see [`meta`] |
//! | `default` | name | a copy of `meta` |

pub(crate) mod bundle;
pub(crate) mod checked;
mod compression;
#[cfg(test)]
pub(crate) mod fuzz;
pub(crate) mod keys;
pub(crate) mod label;
pub(crate) mod location;
pub(crate) mod marker;
pub(crate) mod meta;
pub(crate) mod packed;
mod reader;
pub(crate) mod record;

/// Computes the CRC-32 of a value from the bytes `before` and `after` its checksum field.
fn checksum(before: &[u8], after: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(before);
    hasher.update(after);
    hasher.finalize()
}

/// Why bytes cannot be decoded. The caller adds their position with [`FormatError::with_position`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FormatError {
    /// The bytes are corrupt.
    Corrupt(&'static str),
    /// A later version wrote the bytes.
    Newer { found: u32, supported: u32 },
}

impl FormatError {
    /// Converts this to a public error, with the position of the bytes.
    pub(crate) fn with_position(self, position: impl FnOnce() -> String) -> crate::Error {
        match self {
            FormatError::Corrupt(problem) => {
                crate::Error::Corrupt { position: position(), problem: problem.to_owned() }
            }
            FormatError::Newer { found, supported } => {
                crate::Error::NewerFormat { position: position(), found, supported }
            }
        }
    }
}
