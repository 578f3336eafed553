//! Finds the intervals in which a table changed much more than usual.

use std::collections::BTreeSet;

use binlog_catalog::undo_marks::SCRATCH_PREFIX;
use binlog_inspect::Activity;
use binlog_runner::counts::RowCounts;

/// A peak has at least this many rows.
pub(crate) const MIN_ROWS: u64 = 20;
/// A peak has at least this many times the usual rows.
const MIN_FACTOR: u64 = 5;

/// A kind of change. The kinds that are most often a mistake come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Delete,
    Update,
    Insert,
}

impl Kind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::Delete => "delete",
            Kind::Update => "update",
            Kind::Insert => "insert",
        }
    }

    pub(crate) fn count_in(self, rows: &RowCounts) -> u64 {
        match self {
            Kind::Delete => rows.deleted,
            Kind::Update => rows.updated,
            Kind::Insert => rows.inserted,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Peak<'a> {
    pub(crate) table: &'a str,
    pub(crate) kind: Kind,
    /// The start of the interval, in milliseconds since 1970.
    pub(crate) start: u64,
    pub(crate) rows: u64,
    /// The 90th percentile of the rows per interval. Intervals in which no table changed do not
    /// count.
    pub(crate) usual: u64,
}

/// Returns the peaks: by kind, and then the highest first. Inserts lose no rows, so they count only
/// if there is no other peak. The rows of reparo's undos do not count.
pub(crate) fn find(activity: &Activity) -> Vec<Peak<'_>> {
    let active: BTreeSet<u64> =
        activity.tables.values().flat_map(|intervals| intervals.keys().copied()).collect();
    let mut peaks = Vec::new();
    for (table, intervals) in activity.tables.iter().filter(|(table, _)| !is_scratch(table)) {
        let undos = activity.undo_rows().get(table);
        for kind in [Kind::Delete, Kind::Update, Kind::Insert] {
            let rows_at = |start: &u64| {
                let undone = undos.and_then(|undos| undos.get(start));
                let undone = undone.map_or(0, |rows| kind.count_in(rows));
                kind.count_in(&intervals[start]).saturating_sub(undone)
            };
            let mut counts: Vec<u64> = intervals.keys().map(rows_at).collect();
            counts.resize(active.len(), 0);
            counts.sort_unstable();
            let usual = counts.get(counts.len().saturating_sub(1) * 9 / 10).copied().unwrap_or(0);
            let all = intervals.keys().map(|start| Peak {
                table,
                kind,
                start: *start,
                rows: rows_at(start),
                usual,
            });
            peaks.extend(
                all.filter(|peak| peak.rows >= MIN_ROWS.max(usual.saturating_mul(MIN_FACTOR))),
            );
        }
    }
    if peaks.iter().any(|peak| peak.kind != Kind::Insert) {
        peaks.retain(|peak| peak.kind != Kind::Insert);
    }
    peaks.sort_by_key(|peak| (peak.kind, std::cmp::Reverse((peak.rows, peak.start))));
    peaks
}

/// Whether the undo of a DDL has made this table (`db.table`) for its work.
fn is_scratch(table: &str) -> bool {
    table.split('.').any(|name| name.starts_with(SCRATCH_PREFIX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_accident_is_a_peak_and_the_busy_hours_are_none() {
        let mut activity = Activity::default();
        for hour in 0..48 {
            let inserted = if (9..17).contains(&(hour % 24)) { 90_000 } else { 100 };
            let deleted = if hour == 30 { 40_000 } else { hour % 3 };
            let orders = activity.tables.entry("shop.orders".to_owned()).or_default();
            orders.insert(hour, RowCounts { inserted, updated: 0, deleted });
        }
        let users = activity.tables.entry("shop.users".to_owned()).or_default();
        users.insert(7, RowCounts { inserted: 19, updated: 300, deleted: 0 });
        let side_table = activity.tables.entry("shop._reparo_7_users".to_owned()).or_default();
        side_table.insert(9, RowCounts { inserted: 500, updated: 0, deleted: 500 });
        let expected = [
            Peak { table: "shop.orders", kind: Kind::Delete, start: 30, rows: 40_000, usual: 2 },
            Peak { table: "shop.users", kind: Kind::Update, start: 7, rows: 300, usual: 0 },
        ];
        assert_eq!(find(&activity), expected);
    }
}
