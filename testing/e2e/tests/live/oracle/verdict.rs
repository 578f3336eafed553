//! What the oracle has found.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::scenario::Outcome;

#[derive(Debug, Default)]
pub(crate) struct Verdict {
    pub(crate) faults: Vec<String>,
    pub(crate) outcome: Outcome,
    /// The tables and views that were equal, summed over the destinations.
    pub(super) equal: usize,
    pub(super) kills: usize,
    /// The tables that the source itself calls corrupt. No destination can equal them.
    pub(super) corrupt: BTreeSet<String>,
    /// The tables in doubt, as `DESTINATION DATABASE.TABLE`, and whether they differ.
    pub(crate) doubted: BTreeMap<String, bool>,
}

impl Verdict {
    pub(crate) fn add(&mut self, other: Verdict) {
        self.faults.extend(other.faults);
        self.outcome.add(&other.outcome);
        self.corrupt.extend(other.corrupt);
        self.kills += other.kills;
        self.equal += other.equal;
        self.doubted.extend(other.doubted);
    }

    pub(crate) fn counts(&self) -> String {
        let differing = self.doubted.values().filter(|differs| **differs).count();
        format!(
            "{} statements accepted, {} refused; {} kills; {} tables and views equal, {} in doubt, \
             of which {differing} differ; corrupt in the source: {:?}; {} faults",
            self.outcome.accepted,
            self.outcome.refused,
            self.kills,
            self.equal,
            self.doubted.len(),
            self.corrupt,
            self.faults.len()
        )
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.counts())?;
        self.faults.iter().try_for_each(|fault| write!(f, "\nFAULT {fault}"))
    }
}
