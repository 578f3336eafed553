//! Generates a synthetic index that resembles that of a long-running store, for the `age`
//! benchmark.

use std::fs;

use binlog_types::Range;

use crate::directory::IndexDirectory;
use crate::error::Error;
use crate::format::{self, FileCounts};
use crate::source::IndexSource as _;

/// Writes a file for each of `ranges` into `target`, with the tables and counts of the first file
/// in `template`. The files have no key filters, and describe no real records.
///
/// # Errors
/// When `template` has no intact file, or a file cannot be written.
pub fn fabricate(
    template: &IndexDirectory,
    target: &IndexDirectory,
    ranges: &[Range],
) -> Result<(), Error> {
    let first = template.ranges().into_iter().next();
    let first = first.ok_or_else(|| Error::damaged(template.path(), "it has no file"))?;
    let file = template.open(first)?;
    let counts = FileCounts { blocks: file.read_counts()? };
    let mut outline = file.outline;
    outline.store_uuid = target.store().0.to_vec();
    fs::create_dir_all(target.path()).map_err(Error::file(target.path()))?;
    for range in ranges {
        outline.after = range.after.raw();
        outline.through = range.through.raw();
        for (commit_ts, block) in (outline.after + 1..).zip(&mut outline.blocks) {
            block.first = commit_ts;
            block.through = commit_ts;
            block.key_count = 0;
            block.filter_len = 0;
            block.filter_checksum = 0;
        }
        let path = target.path_of(*range);
        let bytes = format::encode(&outline, &counts, &[]);
        let bytes = bytes.map_err(|problem| Error::damaged(&path, problem))?;
        fs::write(&path, bytes).map_err(Error::file(&path))?;
    }
    Ok(())
}
