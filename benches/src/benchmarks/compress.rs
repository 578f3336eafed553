//! Compares how zstd treats the generated payloads and recorded ones.

use std::path::Path;

use anyhow::ensure;
use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_proto::prewrite_body;
use binlog_testkit::fixtures;
use prost::Message as _;

use crate::compression;
use crate::process::Meter;
use crate::report::Report;
use crate::session::Session;

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let sample = compression::sample(&session.options);
    let meter = Meter::start(None)?;
    let generated = compression::measure(&sample)?;
    let report = Report::new("compress", 1, sample.len() as u64, &meter.usage()?)
        .with("compressed/payload", generated.ratio)
        .with("compress MB/s", generated.compress_speed)
        .with("decompress MB/s", generated.decompress_speed);
    let Some(fixture) = &session.options.fixture else { return Ok(report) };
    let payloads = recorded_payloads(fixture)?;
    // A short recording would be measured with cold caches.
    let recorded = compression::measure(&payloads.repeat(sample.len().div_ceil(payloads.len())))?;
    Ok(report
        .with("compressed size/recorded", generated.ratio / recorded.ratio)
        .with("compress speed/recorded", generated.compress_speed / recorded.compress_speed)
        .with("decompress speed/recorded", generated.decompress_speed / recorded.decompress_speed))
}

/// The concatenated payloads of all prewrites in a recording.
fn recorded_payloads(dir: &Path) -> anyhow::Result<Vec<u8>> {
    let mut payloads = Vec::new();
    for frame in fixtures::writes(&std::path::absolute(dir)?.to_string_lossy())? {
        let binlog = Binlog::decode(frame.payload)?;
        if binlog.tp() == BinlogType::Prewrite {
            prewrite_body(&binlog).encode(&mut payloads)?;
        }
    }
    ensure!(!payloads.is_empty(), "the recording in {} has no prewrites", dir.display());
    Ok(payloads)
}
