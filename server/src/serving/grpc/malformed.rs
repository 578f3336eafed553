//! Explains why a payload does not decode as a `binlog.Binlog`, with the same error messages as the
//! Go implementation.

/// The Go name and the wire type of each field, starting at field number 1.
const FIELDS: [(&str, u64); 8] = [
    ("Tp", VARINT),
    ("StartTs", VARINT),
    ("CommitTs", VARINT),
    ("PrewriteKey", BYTES),
    ("PrewriteValue", BYTES),
    ("DdlQuery", BYTES),
    ("DdlJobId", VARINT),
    ("DdlSchemaState", VARINT),
];

// Wire types: how a field is encoded.
const VARINT: u64 = 0;
const FIXED_64: u64 = 1;
const BYTES: u64 = 2;
const GROUP_START: u64 = 3;
const GROUP_END: u64 = 4;
const FIXED_32: u64 = 5;

const UNEXPECTED_EOF: &str = "unexpected EOF";

/// Returns the first error in `payload`, or `None` if the Go implementation would accept it.
pub(super) fn decode_error(payload: &[u8]) -> Option<String> {
    let mut rest = payload;
    while !rest.is_empty() {
        if let Err(error) = read_field(&mut rest) {
            return Some(error);
        }
    }
    None
}

fn read_field(rest: &mut &[u8]) -> Result<(), String> {
    let tag = read_varint(rest)?;
    // The Go implementation reads the field number as a signed 32-bit integer.
    let number = (tag >> 3) as i32;
    let wire_type = tag & 7;
    if wire_type == GROUP_END {
        return Err("proto: Binlog: wiretype end group for non-group".to_owned());
    }
    if number <= 0 {
        return Err(format!("proto: Binlog: illegal tag {number} (wire type {tag})"));
    }
    let known_field = usize::try_from(number - 1).ok().and_then(|index| FIELDS.get(index));
    if let Some((name, expected)) = known_field
        && wire_type != *expected
    {
        return Err(format!("proto: wrong wireType = {wire_type} for field {name}"));
    }
    skip_value(rest, wire_type)
}

/// Skips one value. Skips a group with everything inside it.
fn skip_value(rest: &mut &[u8], wire_type: u64) -> Result<(), String> {
    let mut wire_type = wire_type;
    let mut depth = 0u64;
    loop {
        match wire_type {
            VARINT => drop(read_varint(rest)?),
            FIXED_64 => skip_bytes(rest, 8)?,
            BYTES => {
                let length = read_varint(rest)?;
                let length = i64::try_from(length)
                    .map_err(|_| "proto: negative length found during unmarshaling".to_owned())?;
                skip_bytes(rest, length.unsigned_abs())?;
            }
            GROUP_START => depth += 1,
            GROUP_END => depth = depth.saturating_sub(1),
            FIXED_32 => skip_bytes(rest, 4)?,
            other => return Err(format!("proto: illegal wireType {other}")),
        }
        if depth == 0 {
            return Ok(());
        }
        wire_type = read_varint(rest)? & 7;
    }
}

fn skip_bytes(rest: &mut &[u8], bytes: u64) -> Result<(), String> {
    let remaining = usize::try_from(bytes).ok().and_then(|bytes| rest.get(bytes..));
    *rest = remaining.ok_or_else(|| UNEXPECTED_EOF.to_owned())?;
    Ok(())
}

/// Unlike [`binlog_types::varint`], this discards bits beyond 64, as the Go implementation does.
fn read_varint(rest: &mut &[u8]) -> Result<u64, String> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let (byte, after) = rest.split_first().ok_or_else(|| UNEXPECTED_EOF.to_owned())?;
        *rest = after;
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Ok(number);
        }
    }
    Err("proto: integer overflow".to_owned())
}

#[cfg(test)]
mod tests {
    use binlog_proto::binlog::Binlog;
    use prost::Message as _;

    use super::*;

    #[test]
    fn errors_are_the_same_as_in_the_original() {
        for (bytes, expected) in [
            (&[0xff, 0xff, 0xff][..], "unexpected EOF"),
            (&[0x08], "unexpected EOF"),
            (&[0x2a, 5, 1], "unexpected EOF"),
            (&[0xff; 12], "proto: integer overflow"),
            (
                &[0x2a, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1],
                "proto: negative length found during unmarshaling",
            ),
            (&[0x0c], "proto: Binlog: wiretype end group for non-group"),
            (&[0x00], "proto: Binlog: illegal tag 0 (wire type 0)"),
            (&[0x0a, 0], "proto: wrong wireType = 2 for field Tp"),
            (&[0x28, 0], "proto: wrong wireType = 0 for field PrewriteValue"),
            (&[0x7e], "proto: illegal wireType 6"),
            (&[0x7b, 0x08], "unexpected EOF"),
            (b"not a binlog", "proto: illegal wireType 6"),
        ] {
            assert_eq!(decode_error(bytes).as_deref(), Some(expected), "{bytes:?}");
        }
        // Unknown fields are skipped, also groups.
        assert_eq!(
            decode_error(&[0x7b, 0x0b, 0x08, 5, 0x0c, 0x7c, 0x08, 1, 0x79, 0, 0, 0, 0, 0, 0, 0, 0]),
            None
        );
        let binlog =
            Binlog { start_ts: 1, prewrite_value: Some(vec![1, 2].into()), ..Binlog::default() };
        assert_eq!(decode_error(&binlog.encode_to_vec()), None);
    }
}
