//! Compresses and decompresses the captures.

use anyhow::{Context as _, ensure};
use zstd_safe::{DCtx, InBuffer, OutBuffer};

/// Decompresses one or more Zstandard frames.
///
/// # Errors
/// When the bytes are not in Zstandard format, or the last frame is incomplete.
pub fn unzstd(compressed: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut context = DCtx::create();
    let mut input = InBuffer::around(compressed);
    let mut plain = Vec::new();
    let mut chunk = vec![0; DCtx::out_size()];
    let mut to_come = 0;
    while input.pos() < compressed.len() || to_come != 0 {
        let before = input.pos();
        let mut output = OutBuffer::around(chunk.as_mut_slice());
        to_come = context
            .decompress_stream(&mut output, &mut input)
            .map_err(|code| anyhow::anyhow!(zstd_safe::get_error_name(code)))
            .with_context(|| format!("zstd at offset {before} of {}", compressed.len()))?;
        let written = output.pos();
        plain.extend_from_slice(&chunk[..written]);
        ensure!(written > 0 || input.pos() > before, "zstd: the last frame is incomplete");
    }
    Ok(plain)
}

/// Compresses bytes as well as it can, because the result goes into the repository.
///
/// # Errors
/// When there is not enough memory.
pub fn zstd(plain: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut compressed = vec![0; zstd_safe::compress_bound(plain.len())];
    let length = zstd_safe::compress(compressed.as_mut_slice(), plain, 19)
        .map_err(|code| anyhow::anyhow!(zstd_safe::get_error_name(code)))?;
    compressed.truncate(length);
    Ok(compressed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concatenated_frames_are_decompressed() {
        let long: Vec<u8> = (0..1_000_000u32).flat_map(|n| n.to_le_bytes()).collect();
        let bytes = [b"one".as_slice(), b"", &long].map(|plain| zstd(plain).unwrap()).concat();
        assert_eq!(unzstd(&bytes).unwrap(), [b"one".as_slice(), &long].concat());
        assert_eq!(unzstd(b"").unwrap(), b"");
    }

    #[test]
    fn incomplete_frames_and_other_bytes_are_errors() {
        let bytes = zstd(&[7; 100_000]).unwrap();
        assert!(unzstd(&bytes[..bytes.len() - 1]).is_err());
        assert!(unzstd(b"not zstd at all").is_err());
    }
}
