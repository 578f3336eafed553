//! Adds a format version and a checksum to the values in `schema` and `meta`, and verifies them.
//!
//! ```text
//! 0  format u8 = 1
//! 1  codec u8 = 0
//! 2  extension u16     bytes before the body, to skip
//! 4  check u32         CRC-32 of bytes 0..4 and 8..
//! 8  extension ‖ body
//! ```

use super::reader::Reader;
use super::{FormatError, checksum};

const FORMAT: u8 = 1;
const HEADER_LEN: usize = 8;

pub(crate) fn encode(body: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(HEADER_LEN + body.len());
    out.extend_from_slice(&[FORMAT, 0, 0, 0, 0, 0, 0, 0]);
    out.extend_from_slice(body);
    let checksum = checksum(&out[..4], &out[HEADER_LEN..]);
    out[4..8].copy_from_slice(&checksum.to_be_bytes());
    out
}

/// Verifies the checksum, and returns the body.
pub(crate) fn decode(value: &[u8]) -> Result<&[u8], FormatError> {
    let mut r = Reader(value);
    let format = r.u8()?;
    let codec = r.u8()?;
    let extension = usize::from(r.u16()?);
    let stored_checksum = r.u32()?;
    if format > FORMAT || codec > 0 {
        return Err(FormatError::Newer { found: u32::from(format), supported: u32::from(FORMAT) });
    }
    if checksum(&value[..4], &value[HEADER_LEN..]) != stored_checksum {
        return Err(FormatError::Corrupt("the checksum does not match"));
    }
    r.bytes(extension)?;
    Ok(r.0)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn bodies_come_back_and_flipped_bits_are_noticed(
            body in proptest::collection::vec(any::<u8>(), 0..40),
            at in any::<proptest::sample::Index>(), bit in 0..8,
        ) {
            let mut bytes = encode(&body);
            prop_assert_eq!(decode(&bytes).unwrap(), &body[..]);
            let at = at.index(bytes.len());
            bytes[at] ^= 1_u8 << bit;
            let expected = if bytes[0] > FORMAT || bytes[1] > 0 {
                FormatError::Newer { found: u32::from(bytes[0]), supported: u32::from(FORMAT) }
            } else {
                FormatError::Corrupt("the checksum does not match")
            };
            prop_assert_eq!(decode(&bytes).unwrap_err(), expected);
        }
    }
}
