//! The payload of a record, as pieces in memory and in a temporary file.

use std::collections::VecDeque;
use std::io::{self, Read as _};

use binlog_disk::Span;
use bytes::{Buf as _, Bytes};

#[derive(Debug, Default)]
pub(super) struct Payload {
    pieces: VecDeque<Piece>,
    len: u64,
}

#[derive(Debug)]
enum Piece {
    Memory(Bytes),
    File(Span),
}

impl From<Vec<u8>> for Payload {
    fn from(bytes: Vec<u8>) -> Self {
        let mut payload = Payload::default();
        payload.push(bytes);
        payload
    }
}

impl Payload {
    /// How many bytes have not been taken yet.
    pub(super) fn len(&self) -> u64 {
        self.len
    }

    pub(super) fn push(&mut self, bytes: impl Into<Bytes>) {
        let bytes = bytes.into();
        if !bytes.is_empty() {
            self.len += bytes.len() as u64;
            self.pieces.push_back(Piece::Memory(bytes));
        }
    }

    pub(super) fn push_span(&mut self, span: Span) {
        self.len += span.len();
        self.pieces.push_back(Piece::File(span));
    }

    pub(super) fn append(&mut self, other: Payload) {
        self.len += other.len;
        self.pieces.extend(other.pieces);
    }

    /// Removes the first `max_bytes`, or all bytes if there are fewer.
    pub(super) fn take(&mut self, max_bytes: usize) -> io::Result<Bytes> {
        let wanted = self.len.min(max_bytes as u64) as usize;
        let mut out = Vec::with_capacity(wanted);
        while out.len() < wanted
            && let Some(piece) = self.pieces.front_mut()
        {
            let start = out.len();
            let room = wanted - out.len();
            let is_used_up = match piece {
                Piece::Memory(bytes) => {
                    out.extend_from_slice(&bytes[..room.min(bytes.len())]);
                    bytes.advance(out.len() - start);
                    bytes.is_empty()
                }
                Piece::File(span) => {
                    out.resize(start + span.len().min(room as u64) as usize, 0);
                    span.read_exact(&mut out[start..])?;
                    span.is_empty()
                }
            };
            if is_used_up {
                self.pieces.pop_front();
            }
        }
        self.len -= wanted as u64;
        Ok(out.into())
    }
}
