//! Varints: integers encoded with seven bits per byte, lowest bits first.
//! [Protobuf](https://protobuf.dev/programming-guides/encoding/#varints), Go's
//! [`binary.Uvarint`](https://pkg.go.dev/encoding/binary#Uvarint), RocksDB and the store all use
//! this encoding.

use bytes::BufMut;

/// Decodes a varint, and calls `next_byte` for each of its bytes. Returns `None` if the number
/// overflows 64 bits.
///
/// ```
/// let mut bytes = [0xac, 0x02].into_iter();
/// assert_eq!(binlog_types::varint::read(|| bytes.next().ok_or("too short")), Ok(Some(300)));
/// ```
#[inline]
pub fn read<E>(mut next_byte: impl FnMut() -> Result<u8, E>) -> Result<Option<u64>, E> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = next_byte()?;
        if shift == 63 && byte > 1 {
            break;
        }
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(Some(number));
        }
    }
    Ok(None)
}

/// Appends a number as a varint.
#[inline]
pub fn put(out: &mut impl BufMut, mut number: u64) {
    while number >= 0x80 {
        out.put_u8(number as u8 | 0x80);
        number >>= 7;
    }
    out.put_u8(number as u8);
}
