//! Decides how and when the drainer tries to repair a suspect table. Does no I/O.

use std::time::Duration;

use binlog_types::{CommitTs, Doubt, DoubtCause};

use super::access::time_between;
use super::permission::Protection;
use crate::table_states::{CompareRequest, CopyRequest, TableState};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// How long an import is assumed to run, because an older BR does not signal its end.
pub(super) const IMPORT_TIME: Duration = Duration::from_secs(600);
/// The shortest wait after an attempt that has failed.
pub(super) const RETRY_WAIT: Duration = Duration::from_secs(600);
/// The shortest wait after a comparison that has succeeded, but was overtaken by a new suspect
/// flag.
const RECHECK_WAIT: Duration = Duration::from_secs(1);

pub(super) const NO_QUOTA: &str =
    "it has had as many copies within a day as -repairs-per-day allows";

/// What can clear a suspect flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Remedy {
    /// A comparison that repairs the rows that differ.
    Comparison,
    /// A whole copy, which also mends the definition.
    Copy,
}

impl Remedy {
    /// `None`: only an operator can clear the suspect flag.
    pub(super) fn for_cause(cause: DoubtCause) -> Option<Self> {
        match cause {
            DoubtCause::Value
            | DoubtCause::Definition
            | DoubtCause::RenamedIntoFilter
            | DoubtCause::SetAside
            | DoubtCause::View => Some(Remedy::Copy),
            DoubtCause::Import
            | DoubtCause::DdlUnderWrites
            | DoubtCause::Gap
            | DoubtCause::MissingRows
            | DoubtCause::Conversion
            | DoubtCause::MisplacedRows
            | DoubtCause::Differs => Some(Remedy::Comparison),
            _ => None,
        }
    }
}

/// Whether a suspect flag is cleared if the table is equal at `position`.
pub(super) fn ends_if_equal(doubt: &Doubt, position: CommitTs, is_lossy: bool) -> bool {
    match doubt.cause {
        DoubtCause::Import => time_between(doubt.since, position) >= IMPORT_TIME,
        // A wrong column type may have caused the suspect flag, and would also coerce later rows.
        // Only a copy rules that out, and `is_lossy` says that the flag stems from a copy.
        DoubtCause::Value => is_lossy,
        DoubtCause::RenamedIntoFilter => true,
        cause => Remedy::for_cause(cause) == Some(Remedy::Comparison),
    }
}

/// What limits the repair of one table at one moment.
#[derive(Debug, Default)]
pub(super) struct Policy {
    pub(super) now: CommitTs,
    /// The start of this run.
    pub(super) started_at: CommitTs,
    pub(super) protection: Option<Protection>,
    /// `-repairs-per-day`.
    pub(super) copies_per_day: u32,
    pub(super) is_importing: bool,
}

/// Whether the table may get another automatic copy.
pub(super) fn has_quota(state: &TableState, policy: &Policy) -> bool {
    let recent = state.repairs.iter().filter(|at| time_between(**at, policy.now) < DAY);
    recent.count() < policy.copies_per_day as usize
}

/// Requests an automatic copy, and counts it against the table's quota.
pub(super) fn request_copy(state: &mut TableState, now: CommitTs) {
    state.repairs.retain(|at| time_between(*at, now) < DAY);
    state.repairs.push(now);
    state.postpone_repairs(now);
    state.request_copy(CopyRequest::Repair, now);
}

/// Backs off exponentially: the wait is the age that the suspect flag had at the last attempt.
pub(super) fn wait_after(tried_at: CommitTs, doubt: &Doubt, shortest: Duration) -> Duration {
    time_between(doubt.since, tried_at).clamp(shortest, DAY)
}

/// How long it is until the next attempt to end `doubt`.
fn time_until_due(state: &TableState, doubt: &Doubt, policy: &Policy) -> Duration {
    // A comparison is no attempt to clear a suspect flag that needs a copy.
    let tried_at = match Remedy::for_cause(doubt.cause) {
        Some(Remedy::Copy) if policy.protection.is_none() => state.copy_tried_at,
        _ => state.tried_at,
    };
    // A restart may have brought other settings, so it earns an attempt.
    if tried_at < doubt.since.max(policy.started_at) {
        return Duration::ZERO;
    }
    let has_failed = state.problem.is_some() || state.differs();
    let shortest = match Remedy::for_cause(doubt.cause) {
        _ if doubt.cause == DoubtCause::Import => IMPORT_TIME,
        Some(Remedy::Comparison) if !has_failed => RECHECK_WAIT,
        _ => RETRY_WAIT,
    };
    wait_after(tried_at, doubt, shortest).saturating_sub(time_between(tried_at, policy.now))
}

/// The remedy that the drainer may try for a table without protection.
fn allowed_remedy(state: &TableState, doubt: &Doubt, policy: &Policy) -> Option<Remedy> {
    match doubt.cause {
        DoubtCause::Value | DoubtCause::Differs if state.is_lossy => None,
        DoubtCause::Import if policy.is_importing => None,
        cause => Remedy::for_cause(cause)
            .filter(|remedy| *remedy != Remedy::Copy || has_quota(state, policy)),
    }
}

/// Whether the next attempt is so near that an operator need not act.
pub(super) fn is_due_soon(state: &TableState, doubt: &Doubt, policy: &Policy) -> bool {
    allowed_remedy(state, doubt, policy).is_some()
        && time_until_due(state, doubt, policy) < Duration::from_secs(60)
}

/// Requests the copy or the comparison that can end the table's `doubts`, if an attempt is due.
pub(super) fn plan(state: &mut TableState, doubts: &[Doubt], policy: &Policy) {
    match policy.protection {
        _ if state.copy.is_some() => {}
        None => plan_repair(state, doubts, policy),
        Some(Protection::NeedsRepairFlag(_)) => plan_check(state, doubts, policy),
        Some(Protection::OnPurpose(_) | Protection::RepairsAreOff) => {}
    }
    state.is_urgent = !doubts.is_empty() && state.comparison.is_some_and(|request| request.repairs);
}

fn plan_repair(state: &mut TableState, doubts: &[Doubt], policy: &Policy) {
    let newest_due = |remedy| {
        let due = doubts.iter().filter(|doubt| {
            doubt.since <= policy.now
                && allowed_remedy(state, doubt, policy) == Some(remedy)
                && time_until_due(state, doubt, policy).is_zero()
        });
        due.map(|doubt| doubt.since).max()
    };
    if newest_due(Remedy::Copy).is_some() {
        request_copy(state, policy.now);
    } else if let Some(since) = newest_due(Remedy::Comparison) {
        // A later position than the suspect flag needs would void the progress of a running
        // comparison.
        let at = if state.has_request() || state.progress.is_some() { since } else { policy.now };
        state.tried_at = policy.now;
        state.request_comparison(CompareRequest { at, repairs: true });
    }
}

/// Compares a protected table once for each suspect flag, because it may turn out to be equal.
fn plan_check(state: &mut TableState, doubts: &[Doubt], policy: &Policy) {
    let is_unchecked = |doubt: &Doubt| {
        doubt.since <= policy.now
            && ends_if_equal(doubt, policy.now, false)
            && state.checked_as_of() < Some(doubt.since)
            && time_until_due(state, doubt, policy).is_zero()
    };
    if state.comparison.is_none() && doubts.iter().any(is_unchecked) {
        state.tried_at = policy.now;
        state.request_comparison(CompareRequest { at: policy.now, repairs: false });
    }
}

#[cfg(test)]
mod tests {
    use binlog_types::Ts;

    use super::*;

    fn minute(number: u64) -> CommitTs {
        Ts::compose(60_000 * (number + 1), 0).into()
    }

    fn doubt(cause: DoubtCause, since: u64) -> [Doubt; 1] {
        [Doubt::new(("d", "t"), minute(since), cause, "")]
    }

    fn policy(now: u64) -> Policy {
        Policy { now: minute(now), copies_per_day: 3, ..Policy::default() }
    }

    /// The minutes of two days in which the drainer begins something, if the suspect flag is never
    /// cleared.
    fn attempts(cause: DoubtCause, mut state: TableState, since: impl Fn(u64) -> u64) -> Vec<u64> {
        let begins = |now: &u64| {
            plan(&mut state, &doubt(cause, since(*now)), &policy(*now));
            state.copy.take().is_some() || state.comparison.take().is_some()
        };
        (0..2880).filter(begins).collect()
    }

    #[test]
    fn repairs_do_not_load_the_source_without_end() {
        let new = TableState::default;
        assert_eq!(attempts(DoubtCause::Definition, new(), |_| 0), [0, 10, 20, 1440]);
        assert_eq!(attempts(DoubtCause::Definition, new(), |now| now), [0, 1, 2, 1440, 1441, 1442]);
        let doubling = [0, 10, 20, 40, 80, 160, 320, 640, 1280, 2560];
        assert_eq!(attempts(DoubtCause::Import, new(), |_| 0), doubling);
        let refused = TableState { differences: Some((minute(0), Vec::new())), ..new() };
        assert_eq!(attempts(DoubtCause::Differs, refused, |_| 0), doubling);
        assert!(
            attempts(DoubtCause::Value, TableState { is_lossy: true, ..new() }, |_| 0).is_empty()
        );
        for cause in [DoubtCause::Skip, DoubtCause::Other] {
            assert!(attempts(cause, new(), |_| 0).is_empty(), "{cause:?}");
        }
    }

    #[test]
    fn rows_are_repaired_beyond_the_quota_and_a_long_repair_keeps_its_position() {
        let mut state = TableState { repairs: vec![minute(0); 3], ..TableState::default() };
        for now in [1, 100] {
            plan(&mut state, &doubt(DoubtCause::MissingRows, 0), &policy(now));
            assert_eq!(state.comparison, Some(CompareRequest { at: minute(1), repairs: true }));
        }
    }

    /// After a restart, the replication finds suspect flags that are older than the first attempts.
    #[test]
    fn a_comparison_does_not_delay_the_copy_of_a_table_that_is_set_aside() {
        let mut state = TableState::default();
        let policy = Policy { started_at: minute(5), ..policy(5) };
        plan(&mut state, &doubt(DoubtCause::Differs, 0), &policy);
        plan(&mut state, &doubt(DoubtCause::SetAside, 1), &policy);
        assert_eq!(state.copy, Some(CopyRequest::Repair));
    }

    #[test]
    fn an_import_that_has_just_begun_stays_in_doubt() {
        let [doubt] = doubt(DoubtCause::Import, 0);
        assert_eq!([1, 10].map(|at| ends_if_equal(&doubt, minute(at), false)), [false, true]);
    }
}
