//! Reads concatenated messages, which have no separator.
//!
//! Protobuf merges concatenated messages into one message with all of their tables. A large
//! transaction can therefore be written and read in chunks, while the Go implementation sees a
//! single message.

use std::io::{self, BufRead, Read as _};

use binlog_types::varint;
use bytes::Bytes;
use prost::Message as _;

use crate::messages::message::Binlog;

/// The protobuf key of field 1, which marks the start of each message.
const FIRST_KEY: u8 = 0x08;

/// Reads the next message, or returns `None` at the end of the input.
///
/// # Errors
/// When reading fails, or the bytes are not a message.
pub fn read_message(from: &mut impl BufRead) -> io::Result<Option<Binlog>> {
    let mut bytes = Vec::new();
    while from.fill_buf()?.first().is_some_and(|next| *next != FIRST_KEY || bytes.is_empty()) {
        // The low three bits of a key are the wire type, which gives the length of the value.
        let len = match copy_varint(from, &mut bytes)? & 7 {
            0 => copy_varint(from, &mut bytes).map(|_| 0)?,
            1 => 8,
            2 => copy_varint(from, &mut bytes)?,
            5 => 4,
            wire_type => return Err(io::Error::other(format!("unknown wire type {wire_type}"))),
        };
        // The buffer grows as bytes arrive, so a wrong length allocates nothing.
        from.by_ref().take(len).read_to_end(&mut bytes)?;
    }
    if bytes.is_empty() {
        return Ok(None);
    }
    Binlog::decode(Bytes::from(bytes)).map(Some).map_err(io::Error::other)
}

fn copy_varint(from: &mut impl BufRead, to: &mut Vec<u8>) -> io::Result<u64> {
    let mut byte = [0];
    let next_byte = || -> io::Result<u8> {
        from.read_exact(&mut byte)?;
        to.push(byte[0]);
        Ok(byte[0])
    };
    varint::read(next_byte)?.ok_or_else(|| io::Error::other("a number has more than 64 bits"))
}
