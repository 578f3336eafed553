//! Finds the minutes in which far more rows of a table were deleted or updated than in the
//! preceding half hour. Where the pumps have returned only row counts, the incident search reads
//! these minutes in full.

use std::collections::{BTreeMap, HashMap};

use binlog_catalog::names::QualifiedName;
use binlog_types::{CommitTs, Range, Ts};

use super::incident::Incident;
use super::outline::{Effect, Verb};
use crate::ranking::{MIN_FACTOR, MIN_ROWS, USUAL_RANK};

const MINUTE_MILLIS: u64 = 60_000;
const BASELINE_MINUTES: u32 = 30;
/// Changing fewer rows than this is normal workload even in the smallest table.
const MIN_ROWS_OF_A_SMALL_TABLE: u64 = 5;

/// The changed rows by table, kind and minute since 1970.
#[derive(Debug, Default)]
pub(super) struct Minutes {
    rows: HashMap<(QualifiedName, Verb), BTreeMap<u32, u32>>,
    pub(super) has_counts: bool,
    /// The row count of each table, according to TiDB's statistics.
    pub(super) table_rows: BTreeMap<QualifiedName, u64>,
}

pub(super) struct Peak {
    table: QualifiedName,
    verb: Verb,
    pub(super) range: Range,
}

impl Peak {
    pub(super) fn has(&self, shape: &[Effect], first: CommitTs, last: CommitTs) -> bool {
        first <= self.range.through
            && last >= self.range.after
            && shape.iter().any(|effect| effect.verb == self.verb && effect.table == self.table)
    }
}

/// Consecutive minutes with unusually many changed rows.
struct Rise {
    first: u32,
    last: u32,
    baseline: u64,
    excess: u64,
}

impl Rise {
    fn range(&self) -> Range {
        Range { after: start_of(self.first.into()), through: start_of(u64::from(self.last) + 1) }
    }
}

fn start_of(minute: u64) -> CommitTs {
    Ts::compose(minute * MINUTE_MILLIS, 0).into()
}

/// Widens a range by the time for which a run could continue, and rounds it out to whole minutes.
pub(super) fn with_margin(range: Range) -> Range {
    let after = range.after.ts().physical().saturating_sub(MINUTE_MILLIS / 2);
    let through = range.through.ts().physical() + MINUTE_MILLIS / 2;
    Range {
        after: start_of(after / MINUTE_MILLIS),
        through: start_of(through.div_ceil(MINUTE_MILLIS)),
    }
}

impl Minutes {
    pub(super) fn add(&mut self, millis: u64, table: &QualifiedName, verb: Verb, rows: u64) {
        if rows > 0 {
            let minutes = self.rows.entry((table.clone(), verb)).or_default();
            let sum = minutes.entry((millis / MINUTE_MILLIS) as u32).or_default();
            *sum = sum.saturating_add(rows.try_into().unwrap_or(u32::MAX));
        }
    }

    fn rises(&self, table: &QualifiedName, verb: Verb, start: u32) -> Vec<Rise> {
        let Some(minutes) = self.rows.get(&(table.clone(), verb)) else { return Vec::new() };
        let mut rises: Vec<Rise> = Vec::new();
        for (&minute, &rows) in minutes {
            let rows = u64::from(rows);
            let goes_on =
                |rise: &&mut Rise| rise.last + 1 == minute && 2 * rows > 3 * rise.baseline;
            if let Some(rise) = rises.last_mut().filter(goes_on) {
                rise.last = minute;
                rise.excess += rows - rise.baseline;
                continue;
            }
            // The first minutes of a range can only be compared with later ones.
            let from = minute.saturating_sub(BASELINE_MINUTES).max(start);
            let mut usual: Vec<u32> =
                minutes.range(from..from + BASELINE_MINUTES).map(|(_, rows)| *rows).collect();
            usual.resize(BASELINE_MINUTES as usize, 0);
            let baseline = u64::from(*usual.select_nth_unstable(BASELINE_MINUTES as usize / 2).1);
            if rows >= 2 * baseline + MIN_ROWS / 2 {
                rises.push(Rise { first: minute, last: minute, baseline, excess: rows - baseline });
            }
        }
        rises
    }

    /// The rises in deletes and updates, excluding those that recur for a table.
    pub(super) fn peaks(&self) -> Vec<Peak> {
        let start = self
            .rows
            .values()
            .filter_map(|minutes| minutes.keys().next())
            .min()
            .map_or(0, |minute| *minute);
        let mut peaks = Vec::new();
        for (table, verb) in self.rows.keys().filter(|(_, verb)| *verb != Verb::Insert) {
            let mut rises = self.rises(table, *verb, start);
            rises.sort_by_key(|rise| std::cmp::Reverse(rise.excess));
            let usual = rises.get(USUAL_RANK - 1).map_or(0, |rise| rise.excess);
            let high = rises.iter().filter(|rise| rise.excess >= MIN_FACTOR * usual);
            peaks.extend(high.map(|rise| Peak {
                table: table.clone(),
                verb: *verb,
                range: rise.range(),
            }));
        }
        peaks
    }

    /// Whether `rows` is at least half of the table.
    pub(super) fn is_large_for(&self, table: &QualifiedName, rows: u64) -> bool {
        let sum = |verb| {
            let minutes = self.rows.get(&(table.clone(), verb)).into_iter().flatten();
            minutes.map(|(_, rows)| u64::from(*rows)).sum::<u64>()
        };
        rows >= MIN_ROWS_OF_A_SMALL_TABLE
            && self.table_rows.get(table).is_some_and(|all| 2 * rows >= *all)
            // The statistics lag behind by a minute or more.
            && 2 * rows + sum(Verb::Delete) >= sum(Verb::Insert)
    }

    /// The minutes in which much of a small table changed, unless the table has many such minutes.
    pub(super) fn large_for_their_tables(&self) -> Vec<Range> {
        let mut times = Vec::new();
        for ((table, _), minutes) in self.rows.iter().filter(|((_, verb), _)| *verb != Verb::Insert)
        {
            let large = minutes
                .iter()
                .filter(|(_, rows)| self.is_large_for(table, u64::from(**rows).min(MIN_ROWS)));
            let large =
                Vec::from_iter(large.take(USUAL_RANK).map(|(minute, _)| u64::from(*minute)));
            let rare = large.iter().filter(|_| large.len() < USUAL_RANK);
            times.extend(rare.map(|at| Range { after: start_of(*at), through: start_of(at + 1) }));
        }
        times
    }

    /// The times in which rows may have been loaded into the tables of an incident's DDLs.
    pub(super) fn loads_of(&self, incident: &Incident) -> Vec<Range> {
        let near = with_margin(incident.range());
        let loaded = incident.ddls.iter().flat_map(|harmful| harmful.load.rows.keys());
        let rises = loaded.flat_map(|effect| self.rises(&effect.table, Verb::Insert, 0));
        rises.map(|rise| rise.range()).filter(|range| near.contains(range.after)).collect()
    }
}
