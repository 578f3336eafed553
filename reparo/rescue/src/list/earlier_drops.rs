//! Chooses where to search for incidents older than a day: around the DDLs for which pumps have
//! saved copies.

use std::collections::BTreeSet;

use binlog_catalog::TableFilter;
use binlog_catalog::undo_marks::DDL_UNDO_PREFIX;
use binlog_range::saved::SavedCopies;
use binlog_types::{CommitTs, Range, Ts};

/// A migration may include other DDLs and loads for this long before and after a saved DDL.
const MARGIN_MILLIS: u64 = 600_000;

/// Each period costs one search.
const MAX_PERIODS: usize = 10;

#[derive(Default)]
pub(crate) struct EarlierDrops {
    /// Newest first.
    pub(crate) periods: Vec<Range>,
    /// The number of saved drops outside these periods.
    pub(crate) omitted: usize,
}

/// Chooses the largest drops, and only one occurrence of a nightly job. `finished` holds the marker
/// IDs of finished undos.
pub(crate) fn choose(
    copies: &SavedCopies,
    selected: &TableFilter,
    before: CommitTs,
    finished: &[String],
) -> EarlierDrops {
    let complete = copies.all.iter().filter(|copy| copy.is_complete()).map(|copy| &copy.header);
    let mut open = Vec::from_iter(complete.filter(|copy| copy.commit_ts <= before.raw()));
    open.retain(|copy| !finished.contains(&format!("{DDL_UNDO_PREFIX}{}", copy.commit_ts)));
    open.retain(|copy| may_be_selected(&copy.subject, selected));
    open.dedup_by_key(|copy| copy.job_id);
    open.sort_by_key(|copy| std::cmp::Reverse((copy.rows, copy.commit_ts)));
    let mut chosen = EarlierDrops::default();
    let mut subjects = BTreeSet::new();
    for copy in open {
        let at = Ts::new(copy.commit_ts);
        let is_largest = subjects.insert(&copy.subject);
        let is_inside = chosen.periods.iter().any(|period| period.contains(at.into()));
        if is_largest && (is_inside || chosen.periods.len() < MAX_PERIODS) {
            let through = Ts::compose(at.physical() + MARGIN_MILLIS, 0).into();
            chosen.periods.push(Range { after: at.minus_millis(MARGIN_MILLIS).into(), through });
            Range::join(&mut chosen.periods);
        } else if !is_inside {
            chosen.omitted += 1;
        }
    }
    chosen.periods.reverse();
    chosen
}

/// A subject is `DB.*`, `DB.TABLE` or `DB.TABLE (COLUMNS)`. Names may themselves contain dots and
/// parentheses.
fn may_be_selected(subject: &str, selected: &TableFilter) -> bool {
    subject.match_indices('.').any(|(dot, _)| {
        let database = &subject[..dot];
        let rest = &subject[dot + 1..];
        let mut ends = rest.match_indices(" (").map(|(end, _)| end).chain([rest.len()]);
        rest == "*" && selected.needs_database(database)
            || ends.any(|end| selected.allows(database, &rest[..end]))
    })
}
