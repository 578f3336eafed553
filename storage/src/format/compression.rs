//! Compresses and decompresses zstd frames.
//!
//! Each thread reuses its contexts, because creating one takes longer than a small frame.

use std::cell::RefCell;

use zstd::zstd_safe::{self, CCtx, DCtx};

use super::FormatError;

/// zstd's fastest regular level. On rows it compresses nearly as well as the default level, in half
/// the time.
const LEVEL: i32 = 1;
/// The longest uncompressed frame that a reader accepts. Everything that the store writes is
/// shorter, even the longest key with the largest fragment.
const MAX_LEN: usize = 256 << 20;

thread_local! {
    static COMPRESSOR: RefCell<CCtx<'static>> = RefCell::new(CCtx::create());
    static DECOMPRESSOR: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
}

/// Appends `raw` as a frame. Returns `false`, and appends nothing, if that saves no space.
pub(super) fn compress(raw: &[u8], out: &mut Vec<u8>) -> bool {
    if raw.len() > MAX_LEN {
        return false;
    }
    let start = out.len();
    out.reserve(zstd_safe::compress_bound(raw.len()));
    // With a cursor, zstd writes into the vector's spare capacity, which need not be zeroed first.
    let mut end = std::io::Cursor::new(&mut *out);
    end.set_position(start as u64);
    let written = COMPRESSOR.with_borrow_mut(|context| context.compress(&mut end, raw, LEVEL));
    let is_shorter = written.is_ok_and(|length| length < raw.len());
    if !is_shorter {
        out.truncate(start);
    }
    is_shorter
}

/// Decompresses a frame that must yield `length` bytes.
pub(super) fn decompress(frame: &[u8], length: usize) -> Result<Vec<u8>, FormatError> {
    if length > MAX_LEN {
        return Err(FormatError::Corrupt("it is too long when decompressed"));
    }
    // Check the length before allocating the buffer. zstd checks it against the output.
    let frame_size = zstd_safe::get_frame_content_size(frame);
    if !matches!(frame_size, Ok(Some(size)) if size == length as u64) {
        return Err(FormatError::Corrupt("its length is not the one in its header"));
    }
    let mut out = Vec::with_capacity(length);
    DECOMPRESSOR
        .with_borrow_mut(|context| context.decompress(&mut out, frame))
        .map_err(|_| FormatError::Corrupt("it cannot be decompressed"))?;
    Ok(out)
}
