//! Prints the binlogs in the data directories of stopped pumps.
//!
//! ```console
//! $ ./dev playground --dir /tmp/play
//! $ cargo run -p binlog-range --example print_binlogs -- /tmp/play/pump-1 /tmp/play/pump-2
//! ```

use std::io::stdout;
use std::path::PathBuf;

use binlog_range::{Bounds, CheckedRange, ClusterAccess, RangeSettings, Source};
use binlog_render::Format;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    // Each pump has only some of the transactions, so the range needs the directories of all pumps.
    let directories: Vec<PathBuf> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    let source = Source::stores(directories);

    // The default bounds include all binlogs. The cluster is only asked for running pumps.
    let settings = RangeSettings::new(source, ClusterAccess::default(), Bounds::default());

    // Fails if binlogs in the range are missing.
    let range = CheckedRange::open(&settings).await?;

    // The reader merges the pumps. Events come in the order in which their transactions committed.
    let mut reader = range.open_reader().await?;
    loop {
        let batch = reader.next().await?;
        for event in &batch.events {
            Format::Text.write(&mut stdout(), event)?;
        }
        if batch.is_last {
            return Ok(());
        }
    }
}
