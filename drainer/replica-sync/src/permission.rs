//! Protects downstream data: decides which tables the drainer may modify, and on whose request.
//!
//! The decision depends on the configuration and on the suspect flags, which are stored downstream,
//! so the protection survives the loss of the data directory.

use binlog_catalog::names::QualifiedName;
use binlog_types::{ByteSize, CommitTs, Doubt, DoubtCause};
use binlog_upstream::Failure;

use super::access::Access;
use crate::table_states::{CompareRequest, CopyRequest, TableState};

/// Why the drainer must not change a table by itself.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Protection {
    #[error("it may differ on purpose: {0}")]
    OnPurpose(&'static str),
    #[error("-repairs-per-day 0 forbids repairs")]
    RepairsAreOff,
    #[error("{0}, and the drainer changes such a table only with -repair")]
    NeedsRepairFlag(String),
}

pub(super) const FOUND_DIFFERENCE: &str = "a comparison has found a difference";

impl Access {
    /// Fails if the drainer must not change the table without an operator's request. A writer asks
    /// again inside its pause, because only then are all skips up to its position known.
    pub(super) fn check_may_change(&self, name: &QualifiedName) -> Result<(), Failure> {
        let doubts = self.doubts_about(name);
        match self.context.tables.lock().get(name) {
            Some(state) => self.expect_no_protection(state, &doubts),
            None => self.expect_no_protection(&TableState::new(name), &doubts),
        }
    }

    /// Returns the request to copy a table. Fails if it is cancelled, suspended or not allowed.
    pub(super) fn allowed_copy_request(
        &self,
        name: &QualifiedName,
    ) -> Result<CopyRequest, Failure> {
        let doubts = self.doubts_about(name);
        let ended = || Failure::Permanent("its order has ended".to_owned());
        let mut states = self.context.tables.lock();
        let state = states.get_mut(name).ok_or_else(ended)?;
        self.suspend_after_skip(state, &doubts);
        let request = state.copy.ok_or_else(ended)?;
        if request == CopyRequest::Repair {
            self.expect_no_protection(state, &doubts)?;
        }
        Ok(request)
    }

    /// Whether a comparison also repairs. With `-repair`, it does so unasked, which saves a second
    /// pass over the table.
    pub(super) fn may_repair(&self, state: &TableState, request: CompareRequest) -> bool {
        let doubts = self.doubts_about(&state.name);
        let is_wanted = request.repairs || (self.settings.repair && !state.is_lossy);
        // A quarantined table gets no changes, so repaired rows would not stay equal.
        let is_quarantined = doubts.iter().any(|doubt| doubt.cause == DoubtCause::SetAside);
        is_wanted && !is_quarantined && self.protection(state, &doubts).is_none()
    }

    pub(super) fn awaits_repair(&self, state: &TableState) -> bool {
        state.comparison.is_some_and(|request| self.may_repair(state, request))
    }

    /// The size above which a copy must give up.
    pub(super) fn copy_limit(&self, request: CopyRequest) -> Option<ByteSize> {
        (request == CopyRequest::Repair).then_some(self.settings.repair_max_size)
    }

    fn expect_no_protection(&self, state: &TableState, doubts: &[Doubt]) -> Result<(), Failure> {
        match self.protection(state, doubts) {
            Some(protection) => Err(Failure::Permanent(protection.to_string())),
            None => Ok(()),
        }
    }

    /// `doubts` are all that cover the table.
    pub(super) fn protection(&self, state: &TableState, doubts: &[Doubt]) -> Option<Protection> {
        if let Some(reason) = self.reason_to_differ(&state.name, doubts) {
            return Some(Protection::OnPurpose(reason));
        }
        if state.is_suspended {
            return Some(Protection::OnPurpose("its copy is suspended"));
        }
        if self.settings.repairs_per_day == 0 {
            return Some(Protection::RepairsAreOff);
        }
        if self.settings.repair {
            return None;
        }
        known_difference(state, doubts).map(|why| Protection::NeedsRepairFlag(why.to_owned()))
    }

    /// Returns why a table may differ from the source on purpose, or `None` if it should be equal.
    pub(super) fn reason_to_differ(
        &self,
        name: &QualifiedName,
        doubts: &[Doubt],
    ) -> Option<&'static str> {
        let rules = &self.context.settings.event_rules;
        if self.settings.has_own_definitions {
            Some("sync-ddl or sync-mode leaves its definition to you")
        } else if rules.may_skip_events_of(&name.database, &name.table) {
            Some("an event rule leaves out some of its changes")
        } else {
            skips_in(doubts).next().map(|_| "an operator has skipped a change")
        }
    }

    /// Suspends an operator's copy if a change of the table was skipped after the request. The skip
    /// may have rescued rows that the copy would remove.
    pub(super) fn suspend_after_skip(&self, state: &mut TableState, doubts: &[Doubt]) {
        if state.copy != Some(CopyRequest::Operator) {
            return;
        }
        let skipped = self.context.replication.skipped_commits();
        if let Some(skip) = later_skip(&state.overridden_skips, doubts, &skipped) {
            state.suspend_copy(&format!("an operator has since skipped commit_ts {skip}"));
        }
    }
}

pub(super) fn known_difference<'a>(state: &TableState, doubts: &'a [Doubt]) -> Option<&'a str> {
    let is_known =
        |doubt: &&Doubt| matches!(doubt.cause, DoubtCause::Differs | DoubtCause::SetAside);
    if let Some(doubt) = doubts.iter().find(is_known) {
        return Some(&doubt.reason);
    }
    // The difference outlasts `binlogctl trust`. It does not stop the copy that its own comparison
    // has requested. A view has no rows to lose.
    let (as_of, _) = state.differences.as_ref()?;
    (state.differs() && state.copy.is_none() && !state.is_view && !follows_import(*as_of, doubts))
        .then_some(FOUND_DIFFERENCE)
}

/// Whether a flagged import explains a difference that was found at `as_of`.
pub(super) fn follows_import(as_of: CommitTs, doubts: &[Doubt]) -> bool {
    doubts.iter().any(|doubt| doubt.cause == DoubtCause::Import && doubt.since <= as_of)
}

/// The commit_ts of the skips that `doubts` name.
pub(super) fn skips_in(doubts: &[Doubt]) -> impl Iterator<Item = CommitTs> {
    doubts.iter().filter(|doubt| doubt.cause == DoubtCause::Skip).map(|doubt| doubt.since)
}

/// Returns a skip that may concern a table, and is not among the `overridden` ones. A suspect flag
/// names only a table's first skip. So any of the `skipped` commits after that one counts.
fn later_skip(overridden: &[CommitTs], doubts: &[Doubt], skipped: &[CommitTs]) -> Option<CommitTs> {
    let first = skips_in(doubts).min()?;
    let further = skipped.iter().copied().filter(|skip| *skip > first);
    skips_in(doubts).chain(further).find(|skip| !overridden.contains(skip))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_that_an_import_explains_does_not_prevent_its_repair() {
        let import = [Doubt::new(("d", "t"), CommitTs::new(10), DoubtCause::Import, "")];
        let is_protected = |found_at, doubts: &[Doubt]| {
            let differences = Some((CommitTs::new(found_at), Vec::new()));
            known_difference(&TableState { differences, ..TableState::default() }, doubts).is_some()
        };
        assert!(!is_protected(10, &import));
        assert!(is_protected(9, &import) && is_protected(10, &[]));
        let copied = TableState {
            differences: Some((CommitTs::new(9), Vec::new())),
            copied_as_of: Some(CommitTs::new(20)),
            ..TableState::default()
        };
        assert_eq!(known_difference(&copied, &[]), None);
    }

    #[test]
    fn an_order_overrides_only_the_skips_before_it() {
        let [first, second] = [10, 20].map(CommitTs::new);
        let doubts = [Doubt::new(("d", "t"), first, DoubtCause::Skip, "")];
        assert_eq!(later_skip(&[], &[], &[first]), None);
        assert_eq!(later_skip(&[], &doubts, &[]), Some(first));
        assert_eq!(later_skip(&[first], &doubts, &[first]), None);
        assert_eq!(later_skip(&[first], &doubts, &[first, second]), Some(second));
    }
}
