//! Reads the records of a binlog file.

use std::io::{self, Read};

use bytes::Bytes;

use crate::CorruptRecord;

/// The first four bytes of a record, in little-endian order.
pub const MAGIC: u32 = 0x1c1b_0504;
pub(crate) const HEADER_LEN: usize = 12;
pub(crate) const CHECKSUM_LEN: usize = 4;
/// The maximum length of a payload, which is that of a protobuf message.
pub const MAX_PAYLOAD: u64 = i32::MAX as u64;
/// How many bytes to read at once. The buffer grows in these steps, so a corrupt length cannot cause a large
/// allocation.
const READ_BYTES: usize = 1 << 20;

/// A record with the right checksum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawRecord {
    /// The record's offset in the uncompressed file.
    pub offset: u64,
    /// The encoded `pb_binlog.Binlog`.
    pub payload: Bytes,
}

/// Reads records in order. After a corrupt record, it can search for the next good one.
pub struct RecordReader<R> {
    from: R,
    /// Buffered bytes of the file. The bytes before `at` are already consumed.
    buffer: Vec<u8>,
    /// Offset of the next record in `buffer`.
    at: usize,
    /// Offset of the next record in the file.
    offset: u64,
    ended: bool,
}

/// Why a record cannot be read.
#[derive(Debug)]
pub(crate) enum ReadError {
    Io(io::Error),
    Corrupt(CorruptRecord),
}

impl From<io::Error> for ReadError {
    /// Bytes that cannot be decompressed count as corrupt.
    fn from(error: io::Error) -> Self {
        if is_decompression_error(&error) {
            ReadError::Corrupt(CorruptRecord::Unpack(error.to_string()))
        } else {
            ReadError::Io(error)
        }
    }
}

impl<R: Read> RecordReader<R> {
    /// Starts at the beginning of a file.
    pub fn new(from: R) -> Self {
        RecordReader { from, buffer: Vec::new(), at: 0, offset: 0, ended: false }
    }

    /// The offset of the next record.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Reads the next record; `None` at the end of the file. After a corrupt record, the position stays
    /// unchanged.
    ///
    /// # Errors
    /// When the file cannot be read, or the record is corrupt.
    pub(crate) fn read(&mut self) -> Result<Option<RawRecord>, ReadError> {
        let have = self.fill(HEADER_LEN)?;
        if have == 0 {
            return Ok(None);
        }
        let torn = |have: usize| ReadError::Corrupt(CorruptRecord::Torn { have: have as u64 });
        let header = self.peek(HEADER_LEN);
        let magic = header.first_chunk::<4>().map(|b| u32::from_le_bytes(*b)).ok_or_else(|| torn(have))?;
        if magic != MAGIC {
            return Err(ReadError::Corrupt(CorruptRecord::Magic { found: magic }));
        }
        let length = header.get(4..HEADER_LEN).and_then(|b| b.first_chunk::<8>());
        let length = length.map(|b| u64::from_le_bytes(*b)).ok_or_else(|| torn(have))?;
        if length > MAX_PAYLOAD {
            return Err(ReadError::Corrupt(CorruptRecord::Length { length }));
        }
        let whole = HEADER_LEN + length as usize + CHECKSUM_LEN;
        let have = self.fill(whole)?;
        let record = self.peek(whole);
        let (Some(payload), Some(stored)) = (
            record.get(HEADER_LEN..whole - CHECKSUM_LEN),
            record.get(whole - CHECKSUM_LEN..).and_then(|b| b.first_chunk::<4>()),
        ) else {
            return Err(torn(have));
        };
        let (stored, computed) = (u32::from_le_bytes(*stored), crc32c::crc32c(payload));
        if stored != computed {
            return Err(ReadError::Corrupt(CorruptRecord::Checksum { stored, computed }));
        }
        let payload = Bytes::copy_from_slice(payload);
        let record = RawRecord { offset: self.offset, payload };
        self.skip(whole);
        Ok(Some(record))
    }

    /// Skips bytes up to the next good record, and returns its offset. Returns `None` if there is none; the
    /// reader is then at its end.
    pub(crate) fn find_next(&mut self) -> Result<Option<u64>, ReadError> {
        loop {
            self.skip(1);
            if self.fill(4)? < 4 {
                let rest = self.buffer.len() - self.at;
                self.skip(rest);
                return Ok(None);
            }
            let magic = MAGIC.to_le_bytes();
            let rest = self.buffer.get(self.at..).unwrap_or_default();
            let Some(found) = rest.windows(4).position(|window| window == magic) else {
                self.skip(rest.len().saturating_sub(4));
                continue;
            };
            self.skip(found);
            // Move the candidate to the start of the buffer. `read` then discards nothing, so we can rewind to 0.
            self.discard_read();
            let offset = self.offset;
            match self.read() {
                Ok(_) => {
                    (self.at, self.offset) = (0, offset);
                    return Ok(Some(offset));
                }
                Err(ReadError::Corrupt(_)) => {}
                Err(failure) => return Err(failure),
            }
        }
    }

    /// Whether an intact record follows the incomplete one that [`Self::read`] has just reported.
    pub(crate) fn has_later_record(&self) -> bool {
        let rest = self.buffer.get(self.at + 1..).unwrap_or_default();
        matches!(RecordReader::new(rest).find_next(), Ok(Some(_)))
    }

    fn peek(&self, len: usize) -> &[u8] {
        let rest = self.buffer.get(self.at..).unwrap_or_default();
        rest.get(..len).unwrap_or(rest)
    }

    fn skip(&mut self, len: usize) {
        let len = len.min(self.buffer.len() - self.at);
        self.at += len;
        self.offset += len as u64;
    }

    fn discard_read(&mut self) {
        self.buffer.drain(..self.at);
        self.at = 0;
    }

    /// Buffers the next `len` bytes. Returns how many are available: fewer than `len` only at the end of the file.
    fn fill(&mut self, len: usize) -> Result<usize, ReadError> {
        if self.at > READ_BYTES || self.at == self.buffer.len() {
            self.discard_read();
        }
        while !self.ended && self.buffer.len() - self.at < len {
            let from = self.buffer.len();
            self.buffer.resize(from + READ_BYTES, 0);
            let read = match self.buffer.get_mut(from..) {
                Some(room) => self.from.read(room),
                None => Ok(0),
            };
            let read = match read {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {
                    self.buffer.truncate(from);
                    continue;
                }
                other => other,
            };
            self.buffer.truncate(from + *read.as_ref().unwrap_or(&0));
            match read {
                Ok(0) => self.ended = true,
                Ok(_) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok((self.buffer.len() - self.at).min(len))
    }
}

fn is_decompression_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::InvalidInput | io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof
    )
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn record(payload: &[u8]) -> Vec<u8> {
        let mut out = MAGIC.to_le_bytes().to_vec();
        out.extend((payload.len() as u64).to_le_bytes());
        out.extend(payload);
        out.extend(crc32c::crc32c(payload).to_le_bytes());
        out
    }

    fn payloads(bytes: &[u8]) -> (Vec<Bytes>, Option<CorruptRecord>) {
        let mut reader = RecordReader::new(bytes);
        let mut out = Vec::new();
        loop {
            match reader.read() {
                Ok(Some(record)) => out.push(record.payload),
                Ok(None) => return (out, None),
                Err(ReadError::Corrupt(corruption)) => return (out, Some(corruption)),
                Err(ReadError::Io(error)) => panic!("{error}"),
            }
        }
    }

    #[test]
    fn records_have_the_bytes_of_the_original() {
        let golden = *b"\x04\x05\x1b\x1c\x0a\0\0\0\0\0\0\0binlogtest\x1e\x0b\x05\x49";
        assert_eq!(record(b"binlogtest"), golden);
        assert_eq!(payloads(&golden).0, [Bytes::from_static(b"binlogtest")]);
    }

    #[test]
    fn each_kind_of_corruption_is_detected() {
        let good = record(b"abc");
        for cut in 1..good.len() {
            let (_, corruption) = payloads(&good[..cut]);
            assert_eq!(corruption, Some(CorruptRecord::Torn { have: cut as u64 }));
        }
        let flipped = |at: usize| {
            let mut bytes = good.clone();
            bytes[at] ^= 0x80;
            payloads(&bytes).1.unwrap()
        };
        assert!(matches!(flipped(0), CorruptRecord::Magic { .. }));
        assert!(matches!(flipped(11), CorruptRecord::Length { .. }));
        assert!(matches!(flipped(13), CorruptRecord::Checksum { .. }));
        // A huge length must not cause a huge allocation.
        assert!(matches!(flipped(6), CorruptRecord::Torn { .. }));
    }

    #[test]
    fn a_good_record_is_found_far_after_a_corrupt_one() {
        for (before, damaged) in
            [(10, 3 * READ_BYTES), (READ_BYTES + 5, 10), (READ_BYTES + 5, 2 * READ_BYTES), (0, READ_BYTES)]
        {
            let mut bytes = record(&vec![1; before]);
            bytes.extend(record(&vec![2; damaged]));
            let last = bytes.len() - 1;
            bytes[last] ^= 1;
            let good = bytes.len() as u64;
            bytes.extend(record(b"good"));
            bytes.extend(record(&vec![3; READ_BYTES]));
            let mut reader = RecordReader::new(bytes.as_slice());
            assert!(matches!(reader.read(), Ok(Some(_))));
            assert!(matches!(reader.read(), Err(ReadError::Corrupt(_))));
            assert!(matches!(reader.find_next(), Ok(Some(found)) if found == good), "{before}, {damaged}");
            assert!(matches!(reader.read(), Ok(Some(record)) if record.payload == "good"));
            assert!(matches!(reader.read(), Ok(Some(record)) if record.payload.len() == READ_BYTES));
            assert!(matches!(reader.read(), Ok(None)));
        }
    }

    proptest! {
        #[test]
        fn the_next_good_record_is_found(first: Vec<u8>, junk: Vec<u8>, second: Vec<u8>, cut in 0usize..64) {
            let mut bytes = record(&first);
            bytes.truncate(bytes.len().saturating_sub(1 + cut));
            bytes.extend(&junk);
            let good = bytes.len() as u64;
            bytes.extend(record(&second));
            let mut reader = RecordReader::new(bytes.as_slice());
            if matches!(reader.read(), Err(ReadError::Corrupt(_))) {
                let Ok(found) = reader.find_next() else { panic!("in memory") };
                prop_assert_eq!(found, Some(good));
                let Ok(Some(record)) = reader.read() else { panic!("a good record") };
                prop_assert_eq!(record.payload, second);
            }
        }

        #[test]
        fn arbitrary_bytes_do_not_panic(bytes: Vec<u8>) {
            payloads(&bytes);
        }
    }
}
