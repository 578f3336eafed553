//! The versions of the rule that gives each event of MySQL's binlog its GTIDs.
//!
//! A DDL takes one GTID for each planned statement. So a plan that gets more or fewer statements
//! needs a new numbering, and the earlier ones must keep their plans.
//! `testing/e2e/tests/it/released/mysql_binlog.rs` checks that.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A version of the GTID numbering.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Numbering(u32);

impl Numbering {
    /// The numbering of the directories whose state file names none.
    pub const FIRST: Self = Numbering(1);
    /// Adds conversion steps to some changes of a column's type, so that the values match TiDB's.
    pub(crate) const MORE_CONVERSIONS: Self = Numbering(2);
    /// Lets the GTIDs of a client show whom it has followed: an empty transaction takes the first
    /// GTID, and the UUIDs before and after a skip or a gap begin alike.
    pub(crate) const MARKED_HISTORY: Self = Numbering(3);
    /// The numbering of new directories.
    pub const NEWEST: Self = Self::MARKED_HISTORY;

    /// Returns the numbering with this number, or `None` if this release does not know it.
    pub fn new(number: u32) -> Option<Self> {
        Some(Numbering(number)).filter(|numbering| numbering.is_known())
    }

    pub(crate) fn is_known(self) -> bool {
        (Self::FIRST..=Self::NEWEST).contains(&self)
    }
}

impl fmt::Display for Numbering {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
