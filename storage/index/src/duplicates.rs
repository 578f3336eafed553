//! Finds the ranges in which another store may hold copies of this store's records.
//!
//! If a pump does not answer in time, TiDB resends the prewrite to another pump, and sends the
//! commit only there. The first pump may still have stored the prewrite. In that case it gets the
//! outcome from TiKV, and ends up with the same record. Readers can drop duplicate records, but
//! cannot deduplicate counts. So they read these ranges instead of counting them.

use binlog_types::Range;

use crate::format::BlockEntry;
use crate::source::{self, IndexSource, Level, overview};

/// Limits the size of the result, which is sent to the other pumps. Above the limit, adjacent
/// ranges are merged.
const MAX_RANGES: usize = 10_000;

/// Returns the parts of `range` in which another store may have the same records. Unindexed parts
/// are always included.
///
/// If two stores have the same record, at least one of them returns a range that contains the
/// record. Once `is_stopped` returns true, the rest of `range` is included without being examined.
pub fn possible_duplicates(
    index: &dyn IndexSource,
    range: Range,
    is_stopped: &dyn Fn() -> bool,
) -> Vec<Range> {
    let files = overview(index, Level::Days, range);
    let mut found = Vec::new();
    let mut position = range.after;
    for id in files.into_iter().take_while(|_| !is_stopped()) {
        let covered = id.range;
        // Treat the file as missing. The scan will report the error.
        let Ok(file) = source::open(index, id) else { continue };
        found.push(Range { after: position, through: covered.after });
        let blocks = file.outline.blocks.iter().filter(|block| block.may_have_duplicates);
        found.extend(blocks.map(BlockEntry::range));
        position = covered.through;
        if found.len() > 2 * MAX_RANGES {
            found = condensed(found, range);
        }
    }
    found.push(Range { after: position, through: range.through });
    condensed(found, range)
}

/// Merges the parts that overlap `range` until they are few enough to send. The result covers at
/// least those parts.
pub fn condensed(mut found: Vec<Range>, range: Range) -> Vec<Range> {
    found.retain(|part| !part.is_empty() && part.overlaps(range));
    Range::join(&mut found);
    while found.len() > MAX_RANGES {
        let join = |pair: &[Range]| {
            Some(Range { after: pair.first()?.after, through: pair.last()?.through })
        };
        found = found.chunks(2).filter_map(join).collect();
    }
    found
}
