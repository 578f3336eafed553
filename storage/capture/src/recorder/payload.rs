//! The payload of a record, as a queue of pieces in memory and in a temporary file, so that a large
//! captured transaction need not fit in memory.

use std::collections::VecDeque;
use std::io::{self, Read as _};

use binlog_fs::Span;
use bytes::{Buf as _, Bytes};

#[derive(Debug, Default)]
pub(super) struct Payload {
    pieces: VecDeque<Piece>,
    /// The bytes in `pieces`.
    pieces_len: u64,
    /// The bytes after the pieces. Most payloads consist only of these.
    pub(super) tail: Vec<u8>,
}

#[derive(Debug)]
enum Piece {
    Memory(Bytes),
    File(Span),
}

impl From<Vec<u8>> for Payload {
    fn from(tail: Vec<u8>) -> Self {
        Payload { tail, ..Payload::default() }
    }
}

impl Payload {
    /// How many bytes have not been taken yet.
    pub(super) fn len(&self) -> u64 {
        self.pieces_len + self.tail.len() as u64
    }

    pub(super) fn push_span(&mut self, span: Span) {
        self.end_tail();
        self.pieces_len += span.len();
        self.pieces.push_back(Piece::File(span));
    }

    fn end_tail(&mut self) {
        if !self.tail.is_empty() {
            self.pieces_len += self.tail.len() as u64;
            self.pieces.push_back(Piece::Memory(std::mem::take(&mut self.tail).into()));
        }
    }

    /// Removes the first `max_bytes`, or all bytes if there are fewer.
    pub(super) fn take(&mut self, max_bytes: usize) -> io::Result<Bytes> {
        if self.pieces.is_empty() && self.tail.len() <= max_bytes {
            return Ok(std::mem::take(&mut self.tail).into());
        }
        self.end_tail();
        let wanted = self.pieces_len.min(max_bytes as u64) as usize;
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
        self.pieces_len -= wanted as u64;
        Ok(out.into())
    }
}
