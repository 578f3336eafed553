//! Determines the ranges in which a set of pumps jointly covers all tables that a consumer needs.

use std::collections::BTreeSet;

use binlog_types::{CommitTs, Range};

use super::groups::{Group, Patterns};
use super::list::TableList;
use super::periods::CapturedTables;
use crate::filter::FilterLists;
use crate::undo_marks::{MARK_TABLE, REPARO_SCHEMA};

const ALL_TIME: Range = Range { after: CommitTs::ZERO, through: CommitTs::MAX };

/// Records which pumps capture the requested tables at each point in time. The expensive pattern
/// comparison happens during construction, and the methods compare only ranges.
///
/// A pump is identified by its index in the slice from which the coverage was built.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Coverage {
    /// Sorted, and jointly covering the whole timeline.
    spans: Vec<Span>,
    pump_count: usize,
    /// If false, a pump may have some tables of a `Need` that does not list it.
    is_exact: bool,
}

/// An interval in which no pump's selection changes.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Span {
    range: Range,
    /// Never empty.
    needs: Vec<Need>,
}

/// A set of tables that the consumer can read from any one of `pumps`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Need {
    tables: String,
    pumps: Vec<usize>,
}

/// A range in which all records of a pump are available.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Held {
    /// The pump's index.
    pub pump: usize,
    /// A range in which the pump has no gap.
    pub range: Range,
}

/// A range in which the rows of some requested tables are unavailable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hole {
    /// The range.
    pub range: Range,
    /// Describes some of the tables: `shop.big`, `all tables of shop` or `tables such as shop.o`.
    pub tables: String,
    /// The pumps that select these tables throughout the range. Empty if none has captured them.
    pub pumps: Vec<usize>,
}

impl Coverage {
    /// Builds the coverage for a consumer that needs every table that `wanted` can select.
    pub fn new(wanted: &FilterLists, pumps: &[&CapturedTables]) -> Self {
        let timeline = Timeline::new(pumps);
        let patterns = Patterns::new(wanted, &timeline.lists);
        let groups = patterns.groups();
        let is_exact = groups.is_some();
        let groups = groups.unwrap_or_else(|| patterns.coarse_groups());
        Coverage { spans: timeline.spans(&groups, |_| true), pump_count: pumps.len(), is_exact }
    }

    /// Builds the coverage for a consumer that reads whatever was captured: at each time, the
    /// tables that any pump selects. Pass the periods through [`CapturedTables::beginning_after`].
    pub fn of_captured(pumps: &[&CapturedTables]) -> Self {
        let timeline = Timeline::new(pumps);
        // The undo marker table alone never makes a pump necessary.
        let ignore_tables = vec![(REPARO_SCHEMA.to_owned(), MARK_TABLE.to_owned())];
        let wanted = FilterLists { ignore_tables, ..FilterLists::default() };
        let groups = Patterns::new(&wanted, &timeline.lists).groups();
        let is_exact = groups.is_some();
        let groups = groups.unwrap_or_else(|| timeline.group_per_selection());
        let spans = timeline.spans(&groups, |need| !need.pumps.is_empty());
        Coverage { spans, pump_count: pumps.len(), is_exact }
    }

    /// The intervals in which previously captured tables are not selected by any pump, as happens
    /// when tables are moved between pumps in the wrong order. Pass the periods through
    /// [`CapturedTables::beginning_after`].
    pub fn interruptions(pumps: &[&CapturedTables]) -> Vec<Hole> {
        let timeline = Timeline::new(pumps);
        let everything = FilterLists::default();
        let groups = Patterns::new(&everything, &timeline.lists).groups();
        let mut holes: Vec<Hole> = Vec::new();
        for group in groups.unwrap_or_default() {
            let lacks_group = |piece: &&Piece| piece.pumps_with(&group).is_empty();
            let lacking = timeline.pieces.iter().skip_while(lacks_group).filter(lacks_group);
            let mut ranges: Vec<Range> = lacking.map(|piece| piece.range).collect();
            Range::join(&mut ranges);
            for range in ranges {
                holes.push(Hole { range, tables: group.tables.clone(), pumps: Vec::new() });
            }
        }
        holes
    }

    /// The commit_ts up to which `held` covers all requested tables contiguously from `after`.
    pub fn reach(&self, after: CommitTs, held: &[Held]) -> CommitTs {
        let first_hole = self.spans_in(Range { after, ..ALL_TIME }).find_map(|(range, needs)| {
            needs
                .iter()
                .filter_map(|need| need.first_lack(range, held))
                .map(|lack| lack.after)
                .min()
        });
        first_hole.unwrap_or(CommitTs::MAX)
    }

    /// The parts of `range` that `held` does not cover, sorted by their start. Holes of different
    /// tables may overlap.
    pub fn holes(&self, range: Range, held: &[Held]) -> Vec<Hole> {
        let mut holes: Vec<Hole> = Vec::new();
        for (range, needs) in self.spans_in(range) {
            for need @ Need { tables, pumps } in needs {
                let mut rest = range;
                while let Some(lack) = need.first_lack(rest, held) {
                    rest.after = lack.through;
                    let goes_on = |hole: &&mut Hole| {
                        hole.range.through == lack.after
                            && hole.pumps == *pumps
                            && hole.tables == *tables
                    };
                    // A hole can only extend one from the previous span.
                    let earlier = if lack.after == range.after { &mut holes[..] } else { &mut [] };
                    if let Some(hole) = earlier.iter_mut().find(goes_on) {
                        hole.range.through = lack.through;
                    } else {
                        let (tables, pumps) = (tables.clone(), pumps.clone());
                        holes.push(Hole { range: lack, tables, pumps });
                    }
                }
            }
        }
        holes.sort_by_key(|hole| hole.range.after);
        holes
    }

    /// The first hole in `range` that remains even if all records of all pumps are available.
    pub fn never_captured(&self, range: Range) -> Option<Hole> {
        let held: Vec<_> = (0..self.pump_count).map(|pump| Held { pump, range }).collect();
        self.holes(range, &held).into_iter().next()
    }

    /// Whether the pump may have a wanted table somewhere in `range`.
    pub fn is_useful(&self, pump: usize, range: Range) -> bool {
        let mut needs = self.spans_in(range).flat_map(|(_, needs)| needs);
        !self.is_exact || needs.any(|need| need.pumps.contains(&pump))
    }

    /// The parts of `range` in which two of `pumps` may have the same wanted table.
    pub fn overlaps(&self, pumps: &[usize], range: Range) -> Vec<Range> {
        let is_shared = |need: &Need| {
            let holders = pumps.iter().filter(|pump| !self.is_exact || need.pumps.contains(pump));
            holders.count() > 1
        };
        let spans = self.spans_in(range).filter(|(_, needs)| needs.iter().any(is_shared));
        spans.map(|(range, _)| range).collect()
    }

    /// The parts of the spans that lie in `range`.
    fn spans_in(&self, range: Range) -> impl Iterator<Item = (Range, &[Need])> {
        self.spans.iter().filter(move |span| span.range.overlaps(range)).map(move |span| {
            let after = span.range.after.max(range.after);
            (Range { after, through: span.range.through.min(range.through) }, &span.needs[..])
        })
    }
}

impl Need {
    /// The first part of `range` that none of the pumps holds.
    fn first_lack(&self, range: Range, held: &[Held]) -> Option<Range> {
        let ranges = held.iter().filter(|held| self.pumps.contains(&held.pump));
        let ranges = ranges.map(|held| held.range).filter(|held| !held.is_empty());
        let mut after = range.after;
        while let Some(held) = ranges.clone().find(|r| r.after <= after && after < r.through) {
            after = held.through;
        }
        let starts = ranges.map(|held| held.after).filter(|start| *start > after);
        let lack = Range { after, through: starts.fold(range.through, Ord::min) };
        (!lack.is_empty()).then_some(lack)
    }
}

/// The periods of all pumps, split at every period boundary.
struct Timeline<'a> {
    /// The distinct table lists.
    lists: Vec<&'a TableList>,
    pieces: Vec<Piece>,
}

struct Piece {
    range: Range,
    /// For each pump, the indexes of its lists. The pump captures their intersection.
    selections: Vec<Vec<usize>>,
}

impl<'a> Timeline<'a> {
    fn new(pumps: &[&'a CapturedTables]) -> Self {
        let periods = pumps.iter().flat_map(|pump| &pump.0);
        let ranges = periods.map(|period| period.range).chain([ALL_TIME]);
        let bounds: BTreeSet<_> = ranges.flat_map(|range| [range.after, range.through]).collect();
        let piece = |(&after, &through): (&CommitTs, &CommitTs)| Piece {
            range: Range { after, through },
            selections: vec![Vec::new(); pumps.len()],
        };
        let mut pieces: Vec<_> = bounds.iter().zip(bounds.iter().skip(1)).map(piece).collect();
        let mut lists: Vec<&TableList> = Vec::new();
        for (pump, &captured) in pumps.iter().enumerate() {
            for period in &captured.0 {
                let known = lists.iter().position(|list| **list == period.tables);
                let list = known.unwrap_or_else(|| {
                    lists.push(&period.tables);
                    lists.len() - 1
                });
                for piece in pieces.iter_mut().filter(|piece| piece.range.overlaps(period.range)) {
                    piece.selections[pump].push(list);
                }
            }
        }
        Timeline { lists, pieces }
    }

    fn spans(&self, groups: &[Group], counts: impl Fn(&Need) -> bool) -> Vec<Span> {
        let span = |piece: &Piece| {
            let mut needs: Vec<Need> = Vec::new();
            for group in groups {
                let need = Need { tables: group.tables.clone(), pumps: piece.pumps_with(group) };
                if counts(&need) && needs.iter().all(|other| other.pumps != need.pumps) {
                    needs.push(need);
                }
            }
            if needs.is_empty() {
                let pumps = (0..piece.selections.len()).collect();
                needs.push(Need { tables: "the schema".to_owned(), pumps });
            }
            Span { range: piece.range, needs }
        };
        self.pieces.iter().map(span).collect()
    }

    /// A fallback that compares no patterns: each selection is assumed to have its own tables.
    fn group_per_selection(&self) -> Vec<Group> {
        let selections: BTreeSet<_> =
            self.pieces.iter().flat_map(|piece| &piece.selections).collect();
        let all = TableList::default();
        let group = |selection: &Vec<usize>| Group {
            tables: selection.last().map_or(&all, |list| self.lists[*list]).to_string(),
            is_in_list: (0..self.lists.len()).map(|list| selection.contains(&list)).collect(),
        };
        selections.into_iter().map(group).collect()
    }
}

impl Piece {
    fn pumps_with(&self, group: &Group) -> Vec<usize> {
        let selects = |pump: &usize| self.selections[*pump].iter().all(|i| group.is_in_list[*i]);
        (0..self.selections.len()).filter(selects).collect()
    }
}

impl CapturedTables {
    /// The entries of the lists in `range` that `pumps` have jointly captured throughout it. Empty
    /// if they have captured all tables, or if no entry is fully covered.
    #[doc(hidden)]
    pub fn common_entries(pumps: &[&Self], range: Range) -> Vec<String> {
        let wanted = |entries| TableList { entries, exclusions: Vec::new() }.lists();
        let are_covered =
            |entries| Coverage::new(&wanted(entries), pumps).never_captured(range).is_none();
        if are_covered(Vec::new()) {
            return Vec::new();
        }
        let periods = pumps.iter().flat_map(|pump| pump.periods_in(range));
        let entries = periods.flat_map(|period| period.tables.entries.clone());
        let entries: BTreeSet<String> = entries.filter(|entry| entry.contains('.')).collect();
        // The coarse groups resolve most entries without a separate search for each.
        let timeline = Timeline::new(pumps);
        let patterns = Patterns::new(&wanted(entries.iter().cloned().collect()), &timeline.lists);
        let is_covered = |(entry, group): &(String, Group)| {
            let mut pieces = timeline.pieces.iter().filter(|piece| piece.range.overlaps(range));
            pieces.all(|piece| !piece.pumps_with(group).is_empty())
                || entry.contains(['*', '?']) && are_covered(vec![entry.clone()])
        };
        let entries = entries.into_iter().zip(patterns.coarse_groups());
        entries.filter(is_covered).map(|(entry, _)| entry).collect()
    }
}
