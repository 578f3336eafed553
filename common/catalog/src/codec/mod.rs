//! TiDB's encodings of single values: datums, decimals, times, binary JSON, and bytes in keys.
//! Checks every length before using it.
//!
//! `datum` decodes one value from a [`Reader`], and calls `decimal`, `json` and `bytes_key` for
//! their types. `time` and `float` convert values to text. The `json_*` files build binary JSON,
//! recover it from its text, convert it for MySQL, and search it.

mod bytes_key;
pub(crate) mod datum;
pub(crate) mod decimal;
mod float;
pub(crate) mod json;
mod json_build;
mod json_mysql;
pub(crate) mod json_printed;
mod json_scalars;
mod reader;
mod time;

pub use bytes_key::{decode_bytes_key, encode_bytes_key};
pub use datum::Datum;
pub use decimal::{decode_decimal, encode_decimal};
pub use float::{float_text, json_number_text};
pub use json::JsonBinary;
#[doc(hidden)]
pub use json_printed::PrintedJson;
pub use json_scalars::{JsonScalar, ScalarType};
pub use reader::{Reader, put_uvarint, put_varint};
pub use time::{Duration, PackedTime, TimeKind};

/// Why bytes cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CodecError {
    /// The input ends too early.
    #[error("the bytes end at offset {at}, where {wanted} more were expected")]
    Truncated {
        /// The offset where bytes are missing.
        at: usize,
        /// The number of bytes that should follow there.
        wanted: usize,
    },
    /// A datum starts with an unknown flag.
    #[error("unknown datum flag {flag:#04x} at offset {at}")]
    Flag {
        /// The flag.
        flag: u8,
        /// Its offset.
        at: usize,
    },
    /// The bytes encode an invalid value.
    #[error("{0}")]
    Invalid(String),
}

impl CodecError {
    #[cold]
    pub(crate) fn invalid(what: impl Into<String>) -> Self {
        CodecError::Invalid(what.into())
    }
}
