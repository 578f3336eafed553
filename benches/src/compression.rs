//! Measures how well and how fast zstd compresses payloads, with the settings of the store's SST
//! files.

use std::time::Instant;

use crate::load;
use crate::options::Options;

const LEVEL: i32 = 1;
const BLOCK_BYTES: usize = 32 << 10;
/// The size of a sample of generated payloads.
const SAMPLE_BYTES: usize = 8 << 20;

/// The result of [`measure`]. Speeds are in uncompressed MB/s.
pub(crate) struct Compression {
    /// The compressed size divided by the uncompressed size.
    pub(crate) ratio: f64,
    pub(crate) compress_speed: f64,
    pub(crate) decompress_speed: f64,
}

/// Compresses and decompresses `data` block by block.
pub(crate) fn measure(data: &[u8]) -> anyhow::Result<Compression> {
    let speed = |begun: Instant| data.len() as f64 / 1e6 / begun.elapsed().as_secs_f64();
    let mut compressor = zstd::bulk::Compressor::new(LEVEL)?;
    let begun = Instant::now();
    let blocks = data.chunks(BLOCK_BYTES).map(|block| compressor.compress(block));
    let blocks = blocks.collect::<Result<Vec<_>, _>>()?;
    let compress_speed = speed(begun);

    let mut decompressor = zstd::bulk::Decompressor::new()?;
    let mut buffer = vec![0; BLOCK_BYTES];
    let begun = Instant::now();
    for block in &blocks {
        decompressor.decompress_to_buffer(block, &mut buffer[..])?;
    }
    let decompress_speed = speed(begun);
    let ratio = blocks.iter().map(Vec::len).sum::<usize>() as f64 / data.len() as f64;
    Ok(Compression { ratio, compress_speed, decompress_speed })
}

/// The concatenated payloads of the first transactions that a writer generates.
pub(crate) fn sample(options: &Options) -> Vec<u8> {
    let mut payloads = load::payloads(options, 0);
    let mut sample = Vec::new();
    while sample.len() < SAMPLE_BYTES {
        sample.extend_from_slice(&payloads.payload(sample.len() as u64));
    }
    sample
}

/// The compressed size of the generated payloads, divided by their uncompressed size.
pub(crate) fn ratio(options: &Options) -> anyhow::Result<f64> {
    Ok(measure(&sample(options))?.ratio)
}
