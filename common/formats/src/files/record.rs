//! Reads the records of a binlog file.

use std::io::{self, Read};
use std::path::PathBuf;

use binlog_fs::{Span, Spool};
use bytes::Bytes;

use crate::files::CorruptRecord;

/// The first four bytes of a record, in little-endian order.
pub const MAGIC: u32 = 0x1c1b_0504;
pub(crate) const HEADER_LEN: usize = 12;
pub(crate) const CHECKSUM_LEN: usize = 4;
/// The maximum length of a payload, which is the limit of a protobuf message.
pub const MAX_PAYLOAD: u64 = i32::MAX as u64;
/// How many bytes to read at once. The buffer grows in these steps, so a corrupt length cannot
/// cause a large allocation.
const READ_BYTES: usize = 1 << 16;
/// The largest record that is verified in memory. A larger one is spooled to a temporary file.
/// Reading the binlog file twice is no option: a compressed file cannot seek, and a file can change
/// between the reads.
const MAX_BUFFERED_RECORD: usize = 16 << 20;

/// A record with the right checksum.
#[derive(Debug)]
pub(crate) struct RawRecord {
    /// The record's offset in the uncompressed file.
    pub(crate) offset: u64,
    pub(crate) checksum: u32,
    pub(crate) payload: Payload,
}

/// An encoded `pb_binlog.Binlog`. It begins in memory. If it is large, it continues in the spool.
#[derive(Debug)]
pub(crate) struct Payload {
    pub(crate) buffered: Bytes,
    pub(crate) spooled: Span,
}

/// A payload whose checksum has been verified.
struct CheckedPayload {
    length: usize,
    checksum: u32,
}

/// Reads records in order. After a corrupt record, it can search for the next good one.
pub(crate) struct RecordReader<R> {
    from: R,
    /// Buffered bytes of the file. The bytes before `at` are already consumed.
    buffer: Vec<u8>,
    /// The bytes of the file that follow `buffer`.
    spooled: Spool,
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
    pub(crate) fn new(from: R, spool_dir: PathBuf) -> Self {
        let spooled = Spool::new(&spool_dir);
        RecordReader { from, buffer: Vec::new(), spooled, at: 0, offset: 0, ended: false }
    }

    /// The offset of the next record.
    pub(crate) fn offset(&self) -> u64 {
        self.offset
    }

    /// Reads the next record; `None` at the end of the file. After a corrupt record, the position
    /// stays unchanged.
    ///
    /// # Errors
    /// When the file cannot be read, or the record is corrupt.
    pub(crate) fn read(&mut self) -> Result<Option<RawRecord>, ReadError> {
        let Some(CheckedPayload { length, checksum }) = self.check()? else { return Ok(None) };
        let offset = self.offset;
        self.skip(HEADER_LEN);
        let buffered = Bytes::copy_from_slice(self.peek(length));
        let spooled = self.spooled.span().first((length - buffered.len()) as u64);
        self.skip(length + CHECKSUM_LEN);
        Ok(Some(RawRecord { offset, checksum, payload: Payload { buffered, spooled } }))
    }

    /// Verifies the next record without consuming it. Returns `None` at the end of the file.
    fn check(&mut self) -> Result<Option<CheckedPayload>, ReadError> {
        let have = self.fill(HEADER_LEN)?;
        if have == 0 {
            return Ok(None);
        }
        let torn = |have: usize| ReadError::Corrupt(CorruptRecord::Torn { have: have as u64 });
        let header = self.peek(HEADER_LEN);
        let magic =
            header.first_chunk::<4>().map(|b| u32::from_le_bytes(*b)).ok_or_else(|| torn(have))?;
        if magic != MAGIC {
            return Err(ReadError::Corrupt(CorruptRecord::Magic { found: magic }));
        }
        let length = header.get(4..HEADER_LEN).and_then(|b| b.first_chunk::<8>());
        let length = length.map(|b| u64::from_le_bytes(*b)).ok_or_else(|| torn(have))?;
        if length > MAX_PAYLOAD {
            return Err(ReadError::Corrupt(CorruptRecord::Length { length }));
        }
        let record_len = HEADER_LEN + length as usize + CHECKSUM_LEN;
        let have = if record_len <= MAX_BUFFERED_RECORD {
            self.fill(record_len)?
        } else {
            self.spool(record_len)?
        };
        if have < record_len {
            // If the rest of the file has a valid checksum, the record is complete and its length
            // is corrupt. The exception is `MAX_PAYLOAD`, the writer's placeholder for an
            // unfinished record.
            let rest = have.saturating_sub(HEADER_LEN + CHECKSUM_LEN) as u64;
            let is_complete = length < MAX_PAYLOAD && rest > 0 && self.check_payload(rest).is_ok();
            return Err(if is_complete {
                ReadError::Corrupt(CorruptRecord::Length { length })
            } else {
                torn(have)
            });
        }
        let checksum = self.check_payload(length)?;
        Ok(Some(CheckedPayload { length: length as usize, checksum }))
    }

    /// Checks the payload of the next record, and returns its checksum.
    fn check_payload(&self, length: u64) -> Result<u32, ReadError> {
        let mut rest = self.bytes_after(HEADER_LEN);
        let mut payload = crc32c::Crc32cReader::new(rest.by_ref().take(length));
        io::copy(&mut payload, &mut io::sink())?;
        let computed = payload.crc32c();
        let mut stored = [0; CHECKSUM_LEN];
        rest.read_exact(&mut stored)?;
        match u32::from_le_bytes(stored) {
            stored if stored == computed => Ok(stored),
            stored => Err(ReadError::Corrupt(CorruptRecord::Checksum { stored, computed })),
        }
    }

    /// Skips bytes up to the next good record, and returns its offset. Returns `None` if there is
    /// none; the reader is then at its end.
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
            match self.check() {
                Ok(_) => return Ok(Some(self.offset)),
                Err(ReadError::Corrupt(_)) => {}
                Err(failure) => return Err(failure),
            }
        }
    }

    /// Whether an intact record follows the incomplete one that [`Self::read`] has just reported.
    pub(crate) fn has_later_record(&self) -> bool {
        !matches!(
            RecordReader::new(self.bytes_after(1), self.spooled.directory().to_owned()).find_next(),
            Ok(None)
        )
    }

    /// Returns the buffered and spooled bytes, after skipping `len` bytes. The skipped bytes must
    /// be in the buffer.
    fn bytes_after(&self, len: usize) -> io::Chain<&[u8], Span> {
        self.buffer.get(self.at + len..).unwrap_or_default().chain(self.spooled.span().clone())
    }

    fn peek(&self, len: usize) -> &[u8] {
        let rest = self.buffer.get(self.at..).unwrap_or_default();
        rest.get(..len).unwrap_or(rest)
    }

    fn skip(&mut self, len: usize) {
        let buffered = len.min(self.buffer.len() - self.at);
        let spooled = (len - buffered).min(self.spooled.span().len() as usize);
        self.at += buffered;
        self.spooled.skip(spooled as u64);
        self.offset += (buffered + spooled) as u64;
    }

    fn discard_consumed(&mut self) {
        self.buffer.drain(..self.at);
        self.at = 0;
    }

    /// Buffers the next `len` bytes. Returns how many are available: fewer than `len` only at the
    /// end of the file.
    fn fill(&mut self, len: usize) -> Result<usize, ReadError> {
        if self.at > READ_BYTES || self.at == self.buffer.len() {
            self.discard_consumed();
        }
        while self.buffer.len() - self.at < len && !(self.ended && self.spooled.span().is_empty()) {
            let from = self.buffer.len();
            self.buffer.resize(from + READ_BYTES, 0);
            let room = &mut self.buffer[from..];
            let read = if self.spooled.span().is_empty() {
                read_some(&mut self.from, room)
            } else {
                self.spooled.read(room)
            };
            self.buffer.truncate(from + *read.as_ref().unwrap_or(&0));
            if read? == 0 {
                self.ended = true;
            }
        }
        Ok((self.buffer.len() - self.at).min(len))
    }

    /// Like [`Self::fill`], but spools the bytes that are not in the buffer yet.
    fn spool(&mut self, len: usize) -> Result<usize, ReadError> {
        let mut piece = vec![0; READ_BYTES];
        loop {
            let have = self.buffer.len() - self.at + self.spooled.span().len() as usize;
            if have >= len || self.ended {
                return Ok(have.min(len));
            }
            match read_some(&mut self.from, &mut piece[..READ_BYTES.min(len - have)])? {
                0 => self.ended = true,
                read => {
                    let appended = self.spooled.append(&piece[..read]);
                    let dir = self.spooled.directory().display();
                    appended.map_err(|error| {
                        io::Error::other(format!("cannot spool a large record in {dir}: {error}"))
                    })?;
                }
            }
        }
    }
}

fn read_some(from: &mut impl Read, room: &mut [u8]) -> io::Result<usize> {
    loop {
        match from.read(room) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            read => return read,
        }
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

    fn reader(bytes: &[u8]) -> RecordReader<&[u8]> {
        RecordReader::new(bytes, std::env::temp_dir())
    }

    fn payload(record: RawRecord) -> Vec<u8> {
        let Payload { buffered, mut spooled } = record.payload;
        let mut payload = buffered.to_vec();
        spooled.read_to_end(&mut payload).unwrap();
        payload
    }

    fn next_payload(reader: &mut RecordReader<&[u8]>) -> Vec<u8> {
        payload(reader.read().unwrap().unwrap())
    }

    fn payloads(bytes: &[u8]) -> (Vec<Vec<u8>>, Option<CorruptRecord>) {
        let mut reader = reader(bytes);
        let mut out = Vec::new();
        loop {
            match reader.read() {
                Ok(Some(record)) => out.push(payload(record)),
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
        assert_eq!(payloads(&golden).0, [b"binlogtest"]);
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
        assert!(matches!(flipped(6), CorruptRecord::Length { .. }));
    }

    #[test]
    fn a_good_record_is_found_far_after_a_corrupt_one() {
        for (before, damaged) in [
            (10, 3 * READ_BYTES),
            (READ_BYTES + 5, 10),
            (READ_BYTES + 5, 2 * READ_BYTES),
            (0, READ_BYTES),
        ] {
            let mut bytes = record(&vec![1; before]);
            bytes.extend(record(&vec![2; damaged]));
            let last = bytes.len() - 1;
            bytes[last] ^= 1;
            let good = bytes.len() as u64;
            bytes.extend(record(b"good"));
            bytes.extend(record(&vec![3; READ_BYTES]));
            let mut reader = reader(&bytes);
            assert!(matches!(reader.read(), Ok(Some(_))));
            assert!(matches!(reader.read(), Err(ReadError::Corrupt(_))));
            assert!(
                matches!(reader.find_next(), Ok(Some(found)) if found == good),
                "{before}, {damaged}"
            );
            assert_eq!(next_payload(&mut reader), b"good");
            assert_eq!(next_payload(&mut reader).len(), READ_BYTES);
            assert!(matches!(reader.read(), Ok(None)));
        }
    }

    #[test]
    fn a_wrong_length_does_not_fill_the_memory_and_hides_no_records() {
        let large = vec![2; MAX_BUFFERED_RECORD];
        let mut first = record(b"first");
        first[7] = 0x7f;
        let bytes = [first, record(b"second"), record(&large), record(b"last")].concat();
        let mut reader = reader(&bytes);
        assert!(matches!(reader.read(), Err(ReadError::Corrupt(CorruptRecord::Torn { .. }))));
        assert!(reader.has_later_record() && reader.find_next().unwrap().is_some());
        for expected in [b"second".as_slice(), &large, b"last"] {
            assert!(next_payload(&mut reader) == expected);
        }
        assert!(matches!(reader.read(), Ok(None)) && reader.buffer.capacity() <= 4 * READ_BYTES);
    }

    proptest! {
        #[test]
        fn the_next_good_record_is_found(
            first: Vec<u8>,
            junk: Vec<u8>,
            second: Vec<u8>,
            cut in 0usize..64,
        ) {
            let mut bytes = record(&first);
            bytes.truncate(bytes.len().saturating_sub(1 + cut));
            bytes.extend(&junk);
            let good = bytes.len() as u64;
            bytes.extend(record(&second));
            let mut reader = reader(&bytes);
            if matches!(reader.read(), Err(ReadError::Corrupt(_))) {
                let Ok(found) = reader.find_next() else { panic!("in memory") };
                prop_assert_eq!(found, Some(good));
                prop_assert_eq!(next_payload(&mut reader), second);
            }
        }

        #[test]
        fn arbitrary_bytes_do_not_panic(bytes: Vec<u8>) {
            payloads(&bytes);
        }
    }
}
