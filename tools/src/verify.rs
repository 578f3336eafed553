//! `binlog-tools verify`: checks stores for corrupt and missing binlogs.

use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use binlog_cli::text::counted_as;
use binlog_range::StoreDir;
use binlog_types::{CommitTs, GapReason, Range};

use crate::stdout;

/// Reads each store in full, and prints what is corrupt or missing. `stores` are the data
/// directories of stopped pumps, or URLs of archives.
///
/// # Errors
/// If something is corrupt or missing, or if a store cannot be opened.
pub fn run(stores: &[PathBuf]) -> anyhow::Result<()> {
    let mut lost_ranges = 0;
    let mut corrected = 0;
    let mut dirs = Vec::new();
    for path in stores {
        dirs.extend(StoreDir::open_all(path)?);
    }
    for dir in dirs {
        let path = &dir.path;
        let store = dir.store();
        let found = if dir.is_archive() {
            dir.history.snapshot().verify()
        } else {
            store.verify().map_err(Into::into)
        };
        let found = found.with_context(|| format!("verify {}", path.display()))?;
        stdout::print(&format!(
            "{}: pump {}, {}: {} records, {} bytes of payload\n",
            path.display(),
            store.node_id(),
            found.range,
            found.records,
            found.bytes
        ))?;
        for corrupt in &found.corrupt_ranges {
            if corrupt.range.is_empty() {
                corrected += 1;
                stdout::print(&format!("CORRECTED: {}\n", corrupt.problem))?;
            } else {
                lost_ranges += 1;
                stdout::print(&format!(
                    "CORRUPT {}: {}\n",
                    format_range(corrupt.range),
                    corrupt.problem
                ))?;
            }
        }
        for gap in &found.gaps {
            stdout::print(&format!("GAP {gap}\n"))?;
        }
        // A gap from purging means that a drainer had not read binlogs before they were deleted.
        // The store itself is fine.
        let missing = found.gaps.iter().filter(|gap| gap.reason != GapReason::Purged);
        lost_ranges += missing.count();
    }
    if lost_ranges > 0 {
        bail!(
            "{} corrupt or missing. Use a copy of the data directory if you have one, or else take \
             a new full backup",
            counted_as(lost_ranges, "range of binlogs is", "ranges of binlogs are")
        );
    }
    ensure!(
        corrected == 0,
        "files have changed on the disk, but no binlog is lost. Check the disk and the memory of \
         this machine"
    );
    Ok(())
}

/// Formats a range, omitting its end if it is open-ended.
fn format_range(range: Range) -> String {
    match (range.after, range.through) {
        (CommitTs::ZERO, CommitTs::MAX) => "everywhere".to_owned(),
        (after, CommitTs::MAX) => format!("above {after}"),
        _ => range.to_string(),
    }
}
