//! Chooses where to look for incidents before the last day: around the DDLs that pumps have saved.

use std::collections::BTreeMap;

use binlog_catalog::internals::DDL_UNDO_PREFIX;
use binlog_range::saved::SavedCopies;
use binlog_types::{CommitTs, Range, Ts};

/// A migration may have other DDLs, and loads, this long before and after a saved one.
const MARGIN_MILLIS: u64 = 600_000;

/// Returns periods, newest first. Of a nightly job, they have only the largest copy. `finished` has
/// the ids of the marks of finished undos.
pub(crate) fn periods(copies: &SavedCopies, before: CommitTs, finished: &[String]) -> Vec<Range> {
    let complete = copies.all.iter().filter(|copy| copy.is_complete()).map(|copy| &copy.header);
    let mut open = Vec::from_iter(complete.filter(|copy| copy.commit_ts <= before.raw()));
    open.retain(|copy| !finished.contains(&format!("{DDL_UNDO_PREFIX}{}", copy.commit_ts)));
    open.sort_by_key(|copy| copy.rows);
    let largest =
        BTreeMap::from_iter(open.iter().map(|copy| (&copy.subject, Ts::new(copy.commit_ts))));
    let mut periods = Vec::from_iter(largest.into_values().map(|at| {
        let through = Ts::compose(at.physical() + MARGIN_MILLIS, 0).into();
        Range { after: at.minus_millis(MARGIN_MILLIS).into(), through }
    }));
    Range::join(&mut periods);
    periods.reverse();
    periods
}
