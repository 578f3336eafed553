//! Reads protocol buffers field by field, from a payload that is too large for memory.

use std::fmt::Debug;
use std::sync::Arc;

use binlog_types::varint;
use bytes::Bytes;

use crate::Error;

/// Bytes per read.
const READ_BYTES: u64 = 128 << 10;

/// Reads a record's payload from outside the process's memory, for example from a spool file.
#[allow(clippy::len_without_is_empty, reason = "a large payload is never empty")]
pub trait PayloadReader: Debug + Send + Sync {
    /// The payload's length in bytes.
    fn len(&self) -> u64;

    /// Fills `out` with the bytes from `offset` on.
    ///
    /// # Errors
    /// When the payload cannot be read, or ends too early.
    fn read_at(&self, offset: u64, out: &mut [u8]) -> std::io::Result<()>;
}

impl PayloadReader for binlog_fs::Spool {
    fn len(&self) -> u64 {
        self.span().len()
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> std::io::Result<()> {
        self.span().read_at(offset, out)
    }
}

/// Reads the fields of a message within a payload.
#[derive(Clone, Debug)]
pub(super) struct Cursor {
    payload: Arc<dyn PayloadReader>,
    /// The bytes read last. They start at the offset `buffer_at` in the payload.
    buffer: Bytes,
    buffer_at: u64,
    at: u64,
    end: u64,
}

/// A field's content: a number, or the length of a byte field. For `Bytes`, the cursor points at
/// the first byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    Number(u64),
    Bytes(u64),
    /// A fixed-width number, which the cursor has skipped. Binlogs have none.
    Other,
}

impl Cursor {
    pub(super) fn new(payload: Arc<dyn PayloadReader>, start: u64, end: u64) -> Self {
        Cursor { payload, buffer: Bytes::new(), buffer_at: start, at: start, end }
    }

    pub(super) fn at(&self) -> u64 {
        self.at
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.at >= self.end
    }

    /// Reads the next field's number and content; `None` at the end.
    pub(super) fn field(&mut self) -> Result<Option<(u64, Content)>, Error> {
        if self.is_at_end() {
            return Ok(None);
        }
        let key = self.varint()?;
        let content = match key & 7 {
            0 => Content::Number(self.varint()?),
            1 => {
                self.skip(8)?;
                Content::Other
            }
            2 => {
                let bytes = self.varint()?;
                if bytes > self.end - self.at {
                    return Err(self.malformed("a field that ends after the record"));
                }
                Content::Bytes(bytes)
            }
            5 => {
                self.skip(4)?;
                Content::Other
            }
            kind => return Err(self.malformed(&format!("a field of the unknown wire type {kind}"))),
        };
        Ok(Some((key >> 3, content)))
    }

    pub(super) fn varint(&mut self) -> Result<u64, Error> {
        let number = varint::read::<Error>(|| {
            self.load(1)?;
            let byte =
                self.buffer.get((self.at - self.buffer_at) as usize).copied().unwrap_or_default();
            self.at += 1;
            Ok(byte)
        })?;
        number.ok_or_else(|| self.malformed("a varint of more than ten bytes"))
    }

    pub(super) fn skip(&mut self, bytes: u64) -> Result<(), Error> {
        if bytes > self.end - self.at {
            return Err(self.malformed("a field that ends after the record"));
        }
        self.at += bytes;
        Ok(())
    }

    pub(super) fn take(&mut self, bytes: u64) -> Result<Bytes, Error> {
        self.load(bytes)?;
        let from = (self.at - self.buffer_at) as usize;
        self.at += bytes;
        Ok(self.buffer.slice(from..from + bytes as usize))
    }

    /// Ensures that the next `bytes` of the payload are in the buffer.
    fn load(&mut self, bytes: u64) -> Result<(), Error> {
        if bytes > self.end - self.at {
            return Err(self.malformed("a field that ends after the record"));
        }
        let loaded = self.buffer_at..self.buffer_at + self.buffer.len() as u64;
        if loaded.contains(&self.at) && self.at + bytes <= loaded.end {
            return Ok(());
        }
        let length = READ_BYTES.max(bytes).min(self.end - self.at);
        let length = usize::try_from(length)
            .map_err(|_| self.malformed("a row that is too large for memory"))?;
        let mut buffer = vec![0; length];
        self.payload.read_at(self.at, &mut buffer).map_err(Error::SpoolFailed)?;
        self.buffer = buffer.into();
        self.buffer_at = self.at;
        Ok(())
    }

    fn malformed(&self, what: &str) -> Error {
        Error::Row(format!("the record has {what}, at byte {}", self.at))
    }
}
