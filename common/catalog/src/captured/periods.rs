//! The history of a pump's table selection: each list, with the period in which it applied.

use std::fmt;

use binlog_types::{CommitTs, Range, local_time};
use serde::{Deserialize, Serialize};

use super::groups::Patterns;
use super::list::TableList;
use crate::filter::FilterLists;

/// The periods in which a pump has captured only some tables. Where periods overlap, a table counts
/// as captured only if all of them list it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CapturedTables(pub(super) Vec<Period>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Period {
    /// Ends at `CommitTs::MAX` while the list is still in use.
    pub(super) range: Range,
    pub(super) tables: TableList,
}

/// The selection that a pump must capture next, and how long it applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListInUse {
    /// The list.
    pub tables: TableList,
    /// The last commit_ts to which it applies. `CommitTs::MAX` if no other list follows.
    pub through: CommitTs,
}

impl CapturedTables {
    /// The feature that a pump announces in `HelloResponse` if it has not captured all tables.
    pub const FEATURE: &str = "some-tables";
    /// The gRPC metadata key by which a reader confirms that its tables are captured. See
    /// `tables.proto`.
    pub const CHECKED: &str = "checked-tables";
    /// The feature announced along with [`Self::FEATURE`] if a pump serves `Selections.Periods`.
    #[doc(hidden)]
    pub const EXCEPT_FEATURE: &str = "except-tables";

    /// The periods of a pump whose selection has always been `tables`.
    #[doc(hidden)]
    pub fn always(tables: &TableList) -> Self {
        let mut captured = Self::default();
        captured.switch_at(tables, CommitTs::ZERO);
        captured
    }

    /// Whether the pump has always captured all tables.
    pub fn is_everything(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether any period has exclusions.
    #[doc(hidden)]
    pub fn has_exclusions(&self) -> bool {
        self.0.iter().any(|period| period.tables.has_exclusions())
    }

    /// Ends the current list at `at`, inclusive, and uses `tables` afterward.
    #[doc(hidden)]
    pub fn switch_at(&mut self, tables: &TableList, at: CommitTs) {
        self.switch_to(tables, at, at);
    }

    /// Starts a period for `tables` at `after`. The previous period lasts until `now`. Between the
    /// two, a record may have been captured with either list.
    pub fn switch_to(&mut self, tables: &TableList, after: CommitTs, now: CommitTs) {
        match self.open_period() {
            Some(current) if current.tables == *tables => return,
            Some(current) => current.range.through = now,
            None => {}
        }
        if !tables.is_all() {
            self.0.push(Period {
                range: Range { after, through: CommitTs::MAX },
                tables: tables.clone(),
            });
        }
    }

    /// Moves the start of the current list back to `after`. Up to its former start, only the tables
    /// that the earlier lists also select count as captured. Does nothing if the pump currently
    /// captures all tables.
    #[doc(hidden)]
    pub fn narrow_after(&mut self, after: CommitTs) {
        if let Some(current) = self.open_period() {
            current.range.after = current.range.after.min(after);
        }
    }

    /// Records that the pump has no tables up to `start`, where its capture began. Otherwise it
    /// would appear to select all tables before its first period. Use the result only for a
    /// `Coverage`.
    #[doc(hidden)]
    #[must_use]
    pub fn beginning_after(mut self, start: CommitTs) -> Self {
        let tables = TableList { entries: Vec::new(), exclusions: vec!["*.*".to_owned()] };
        self.0.insert(0, Period { range: Range { after: CommitTs::ZERO, through: start }, tables });
        self
    }

    fn open_period(&mut self) -> Option<&mut Period> {
        self.0.last_mut().filter(|last| last.range.through == CommitTs::MAX)
    }

    /// The list for the commits that follow `position`. Where periods overlap, it is the newest.
    #[doc(hidden)]
    pub fn list_after(&self, position: CommitTs) -> ListInUse {
        let list_after = |ts: CommitTs| {
            let applies = |period: &&Period| period.range.after <= ts && ts < period.range.through;
            self.0.iter().rfind(applies).map(|period| &period.tables)
        };
        let tables = list_after(position);
        let bounds = self.0.iter().flat_map(|period| [period.range.after, period.range.through]);
        let through = bounds.filter(|ts| *ts > position && list_after(*ts) != tables).min();
        ListInUse {
            tables: tables.cloned().unwrap_or_default(),
            through: through.unwrap_or(CommitTs::MAX),
        }
    }

    pub(super) fn periods_in(&self, range: Range) -> impl Iterator<Item = &Period> {
        self.0.iter().filter(move |period| period.range.overlaps(range))
    }

    /// Returns a message for each period that overlaps `range`. The caller prefixes the pump's
    /// name.
    pub fn describe(&self, range: Range) -> impl Iterator<Item = String> {
        self.periods_in(range).map(Period::to_string)
    }

    /// Checks that every table that `wanted` can select was captured throughout `range`.
    ///
    /// # Errors
    /// If a wanted table was not captured. The caller prefixes the message with the pump's name.
    pub fn check(&self, wanted: &FilterLists, range: Range) -> Result<(), String> {
        for period in self.periods_in(range) {
            let lists = [&period.tables];
            let patterns = Patterns::new(wanted, &lists);
            let groups = patterns.groups().unwrap_or_else(|| patterns.coarse_groups());
            if let Some(group) = groups.iter().find(|group| !group.is_in_list[0]) {
                let missing = &group.tables;
                return Err(format!(
                    "{period}, but the reader asks for {missing}. Select only captured tables: \
                     with -db or -table, or in a drainer with replicate-do-db or replicate-do-table"
                ));
            }
        }
        Ok(())
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Range { after, through } = self.range;
        let start = local_time(after.ts());
        if self.tables.entries.is_empty() {
            write!(f, "has captured {} after {start}", self.tables)?;
        } else {
            write!(f, "has captured only {} after {start}", self.tables)?;
        }
        if through == CommitTs::MAX {
            Ok(())
        } else {
            write!(f, " and until {} (TSO {through})", local_time(through.ts()))
        }
    }
}
