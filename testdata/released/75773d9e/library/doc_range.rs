//! The example in the documentation of `crates/range/src/lib.rs`.

use binlog_range::{Bounds, CheckedRange, ClusterAccess, RangeSettings, Source};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let files = tempfile::tempdir()?;
    binlog_testkit::fixtures::unpack_drainer_files("seed", files.path())?;
    let dir = files.path().to_owned();
    // `dir` has binlog files of the original drainer.
    let source = Source::Files { dir, decoding: Default::default() };
    let settings = RangeSettings::new(source, ClusterAccess::default(), Bounds::default());

    let range = CheckedRange::open(&settings).await?;
    let mut reader = range.open_reader().await?;
    let first = reader.next().await?;
    assert!(!first.events.is_empty());
    Ok(())
}
