//! Decompresses Zstandard while reading.

use std::io::{self, Read};

use zstd_safe::{DCtx, InBuffer, OutBuffer};

/// Decompresses a stream of one or more Zstandard frames.
pub(crate) struct ZstdReader<R> {
    source: R,
    context: DCtx<'static>,
    buffer: Vec<u8>,
    /// The part of `buffer` that is not decompressed yet.
    unread: std::ops::Range<usize>,
    /// Whether the decoder is in the middle of a frame.
    is_in_frame: bool,
    /// Whether the decoder may have more output without further input.
    has_more: bool,
}

impl<R: Read> ZstdReader<R> {
    pub(crate) fn new(source: R) -> Self {
        let buffer = vec![0; DCtx::in_size()];
        ZstdReader {
            source,
            context: DCtx::create(),
            buffer,
            unread: 0..0,
            is_in_frame: false,
            has_more: false,
        }
    }
}

impl<R: Read> Read for ZstdReader<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if out.is_empty() {
            return Ok(0);
        }
        loop {
            if self.unread.is_empty() && !(self.has_more && self.is_in_frame) {
                self.unread = 0..self.source.read(&mut self.buffer)?;
                if self.unread.is_empty() {
                    return if self.is_in_frame { Err(incomplete()) } else { Ok(0) };
                }
            }
            let mut input = InBuffer::around(self.buffer.get(self.unread.clone()).unwrap_or_default());
            let mut output = OutBuffer::around(&mut *out);
            let expected = self.context.decompress_stream(&mut output, &mut input).map_err(|code| {
                io::Error::new(io::ErrorKind::InvalidData, zstd_safe::get_error_name(code))
            })?;
            let written = output.pos();
            self.unread.start += input.pos();
            self.is_in_frame = expected != 0;
            self.has_more = written == out.len();
            if written > 0 {
                return Ok(written);
            }
        }
    }
}

fn incomplete() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "the file ends too early: it was cut off")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compressed(plain: &[u8]) -> Vec<u8> {
        let mut out = vec![0; zstd_safe::compress_bound(plain.len())];
        let length = zstd_safe::compress(out.as_mut_slice(), plain, 3).unwrap();
        out.truncate(length);
        out
    }

    /// Returns few bytes at once, as a slow disk does.
    struct Trickle<'a>(&'a [u8]);

    impl Read for Trickle<'_> {
        fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
            let length = out.len().min(777);
            self.0.read(&mut out[..length])
        }
    }

    #[test]
    fn frames_are_decompressed_in_pieces() {
        let zeros = vec![0; 3_000_000];
        let numbers: Vec<u8> = (0..300_000u32).flat_map(u32::to_le_bytes).collect();
        let bytes = [compressed(&zeros), compressed(b""), compressed(&numbers)].concat();
        let mut plain = Vec::new();
        ZstdReader::new(Trickle(&bytes)).read_to_end(&mut plain).unwrap();
        assert!(plain == [zeros, numbers].concat());
        assert_eq!(ZstdReader::new(Trickle(b"")).read_to_end(&mut plain).unwrap(), 0);
    }

    #[test]
    fn a_file_that_was_cut_off_is_an_error() {
        let bytes = compressed(&(0..100_000u32).flat_map(u32::to_le_bytes).collect::<Vec<_>>());
        let error = ZstdReader::new(&bytes[..bytes.len() - 5]).read_to_end(&mut Vec::new()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
        assert!(ZstdReader::new(&b"no zstd"[..]).read_to_end(&mut Vec::new()).is_err());
    }
}
