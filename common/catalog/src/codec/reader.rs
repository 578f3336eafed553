//! A bounds-checked sequential byte reader, and Go-compatible varint encoding.

use binlog_types::varint;
use bytes::{BufMut, Bytes};

use super::CodecError;

/// A read cursor over a reference-counted buffer.
#[derive(Clone, Debug)]
pub struct Reader {
    bytes: Bytes,
    at: usize,
}

impl Reader {
    /// Starts at the first byte.
    pub fn new(bytes: Bytes) -> Self {
        Reader { bytes, at: 0 }
    }

    /// Offset of the next byte.
    #[inline]
    pub fn position(&self) -> usize {
        self.at
    }

    /// Goes back to an earlier [`Reader::position`].
    pub(crate) fn rewind(&mut self, position: usize) {
        self.at = position;
    }

    /// Whether all bytes have been read.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.at >= self.bytes.len()
    }

    /// The bytes that have not been read yet.
    #[inline]
    pub fn rest(&self) -> &[u8] {
        self.bytes.get(self.at..).unwrap_or(&[])
    }

    /// The next byte, without reading it.
    #[inline]
    pub fn peek(&self) -> Option<u8> {
        self.bytes.get(self.at).copied()
    }

    /// Reads a byte.
    ///
    /// # Errors
    /// [`CodecError::Truncated`].
    #[inline]
    pub fn byte(&mut self) -> Result<u8, CodecError> {
        let Some(byte) = self.peek() else {
            return Err(CodecError::Truncated { at: self.at, wanted: 1 });
        };
        self.at += 1;
        Ok(byte)
    }

    /// Reads `len` bytes and borrows them.
    ///
    /// # Errors
    /// [`CodecError::Truncated`].
    #[inline]
    pub fn slice(&mut self, len: usize) -> Result<&[u8], CodecError> {
        let Some(slice) = self.bytes.get(self.at..).and_then(|rest| rest.get(..len)) else {
            return Err(CodecError::Truncated { at: self.at, wanted: len });
        };
        self.at += len;
        Ok(slice)
    }

    /// Reads `len` bytes as a zero-copy slice of the buffer.
    ///
    /// # Errors
    /// [`CodecError::Truncated`].
    #[inline]
    pub fn take(&mut self, len: usize) -> Result<Bytes, CodecError> {
        let start = self.at;
        self.slice(len)?;
        Ok(self.bytes.slice(start..self.at))
    }

    /// Reads `N` bytes.
    ///
    /// # Errors
    /// [`CodecError::Truncated`].
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], CodecError> {
        let at = self.at;
        self.slice(N)?.try_into().map_err(|_| CodecError::Truncated { at, wanted: N })
    }

    /// Reads an unsigned varint, as Go's `binary.Uvarint` does.
    ///
    /// # Errors
    /// When the bytes end too early, or the number needs more than 64 bits.
    #[inline(always)]
    pub fn uvarint(&mut self) -> Result<u64, CodecError> {
        // Fast path: column IDs and most lengths fit in one byte.
        if let Some(byte @ ..0x80) = self.peek() {
            self.at += 1;
            return Ok(byte.into());
        }
        self.long_uvarint()
    }

    fn long_uvarint(&mut self) -> Result<u64, CodecError> {
        let mut rest = self.rest().iter();
        let number = varint::read(|| rest.next().copied().ok_or(()));
        self.at = self.bytes.len() - rest.len();
        number.map_err(|()| CodecError::Truncated { at: self.at, wanted: 1 })?.ok_or_else(|| {
            CodecError::invalid(format!(
                "a varint before offset {} does not fit into 64 bits",
                self.at
            ))
        })
    }

    /// Reads a signed varint, as Go's `binary.Varint` does.
    ///
    /// # Errors
    /// As [`Reader::uvarint`].
    #[inline(always)]
    pub fn varint(&mut self) -> Result<i64, CodecError> {
        let raw = self.uvarint()?;
        Ok((raw >> 1) as i64 ^ -((raw & 1) as i64))
    }
}

/// Writes an unsigned varint, as Go's `binary.PutUvarint` does.
pub fn put_uvarint(out: &mut impl BufMut, value: u64) {
    varint::put(out, value);
}

/// Writes a signed varint, as Go's `binary.PutVarint` does.
pub fn put_varint(out: &mut impl BufMut, value: i64) {
    put_uvarint(out, ((value << 1) ^ (value >> 63)) as u64);
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn varints_come_back(value: i64, unsigned: u64) {
            let mut out = Vec::new();
            put_varint(&mut out, value);
            put_uvarint(&mut out, unsigned);
            let mut reader = Reader::new(out.into());
            prop_assert_eq!(reader.varint(), Ok(value));
            prop_assert_eq!(reader.uvarint(), Ok(unsigned));
            prop_assert!(reader.is_empty());
        }
    }

    #[test]
    fn reading_beyond_the_end_is_an_error() {
        let mut reader = Reader::new(Bytes::from_static(&[0xff; 11]));
        assert!(matches!(reader.uvarint(), Err(CodecError::Invalid(_))));
        let mut reader = Reader::new(Bytes::from_static(&[1, 2]));
        assert_eq!(
            reader.take(usize::MAX),
            Err(CodecError::Truncated { at: 0, wanted: usize::MAX })
        );
        assert_eq!(reader.array::<3>(), Err(CodecError::Truncated { at: 0, wanted: 3 }));
        assert_eq!(reader.take(2).unwrap(), [1, 2][..]);
        assert_eq!(reader.byte(), Err(CodecError::Truncated { at: 2, wanted: 1 }));
    }
}
