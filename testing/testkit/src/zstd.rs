//! Compresses and decompresses the captures.

use anyhow::Context as _;

/// Decompresses Zstandard frames.
///
/// # Errors
/// When the bytes are not in Zstandard format, or the last frame is incomplete.
pub fn unzstd(compressed: &[u8]) -> anyhow::Result<Vec<u8>> {
    if compressed.is_empty() {
        Ok(Vec::new())
    } else {
        zstd::decode_all(compressed).context("zstd")
    }
}

/// Compresses bytes as well as it can, because the result goes into the repository.
///
/// # Errors
/// When there is not enough memory.
pub fn zstd(plain: &[u8]) -> anyhow::Result<Vec<u8>> {
    Ok(zstd::bulk::compress(plain, 19)?)
}
