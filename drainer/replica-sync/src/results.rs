//! Records the outcome of a table copy or a consistency check, in the table's state and in the
//! suspect flags.
//!
//! The result, the completion of its request, and the follow-up request or advice are published
//! atomically, so the status never shows a table as unattended between its check and its copy.

use binlog_catalog::names::QualifiedName;
use binlog_status_page::TableReport;
use binlog_types::{CommitTs, Doubt, DoubtCause};
use binlog_upstream::Failure;

use super::access::Access;
use super::comparing::{Outcome, Verdict};
use super::permission::{FOUND_DIFFERENCE, follows_import, known_difference};
use super::{planning, repairs};
use crate::table_states::{CompareRequest, CopyRequest, RepairedRows, TableState};

/// A comparison that has ended.
pub(super) struct Compared {
    /// The request, as the table's state had it.
    pub(super) request: CompareRequest,
    /// Whether the comparison was allowed to repair.
    pub(super) may_repair: bool,
    pub(super) result: Result<Verdict, Failure>,
}

pub(super) async fn record_comparison(access: &Access, name: &QualifiedName, compared: Compared) {
    let Compared { request, may_repair, result } = compared;
    let as_of = result.as_ref().map_or(access.position(), |verdict| verdict.as_of);
    finish(access, name, as_of, |state, is_importing| {
        // A request that has arrived meanwhile stays, because it needs a newer snapshot.
        let is_current = state.comparison == Some(request);
        match result {
            // The request was cancelled.
            _ if state.comparison.is_none() => state.progress = None,
            // A suspect flag has arrived that may explain the difference, and its repair is next.
            Ok(_) if !may_repair && access.awaits_repair(state) => state.progress = None,
            Ok(verdict) => {
                state.comparison.take_if(|_| is_current);
                record_verdict(access, state, verdict, may_repair, is_importing);
            }
            Err(failure) if is_current => state.fail_comparison(&failure.to_string()),
            Err(_) => {}
        }
    })
    .await;
}

/// Records the end of the copy that was requested at `requested_at`. A swap records its own
/// success, because a later run may have to finish it.
pub(super) async fn record_copy(
    access: &Access,
    name: &QualifiedName,
    requested_at: CommitTs,
    result: Result<(), Failure>,
) {
    finish(access, name, access.position(), |state, _| match result {
        Ok(()) => {
            state.progress = None;
            state.refusal = None;
            state.is_suspended = false;
        }
        Err(failure) => {
            if state.copy != Some(CopyRequest::Operator) && state.differs() {
                add_difference(access, state);
            }
            if state.copy.is_some() && state.copy_requested_at == requested_at {
                state.postpone_repairs(access.position());
                state.fail_copy(&failure.to_string());
            }
        }
    })
    .await;
}

/// Lets `record` change the state, plans the table's next step, and saves both. `record` is told
/// whether an import may have added rows after `as_of`.
async fn finish(
    access: &Access,
    name: &QualifiedName,
    as_of: CommitTs,
    record: impl FnOnce(&mut TableState, bool),
) {
    let tables = &access.context.tables;
    let changed_at = tables.with(name, |state| state.changed_at);
    let is_importing = access.is_importing(&access.doubts_about(name), as_of).await;
    tables.with(name, |state| {
        // After a DDL, the name may belong to another table. The request then runs again.
        if Some(state.changed_at) == changed_at {
            record(state, is_importing);
            planning::review(access, state, access.doubts_about(name), is_importing);
        }
    });
    if let Err(error) = access.doubts.save().await {
        tracing::warn!(%error, "cannot save the list of suspect tables; it will be saved with the \
                                next checkpoint");
    }
    access.save_states();
}

fn record_verdict(
    access: &Access,
    state: &mut TableState,
    verdict: Verdict,
    may_repair: bool,
    is_importing: bool,
) {
    let Verdict { as_of, outcome, mut differences, notes, repaired_rows } = verdict;
    let doubts = access.doubts_about(&state.name);
    // The table is repaired when the import has ended. A new suspect flag would prevent that.
    let awaits_repair =
        !may_repair && follows_import(as_of, &doubts) && known_difference(state, &doubts).is_none();
    state.progress = None;
    state.refusal = None;
    state.differences = None;
    state.notes = notes;
    let quarantined = doubts.iter().find(|doubt| doubt.cause == DoubtCause::SetAside);
    state.notes.extend(quarantined.map(|doubt| doubt.reason.clone()));
    // The reason why a copy has failed stays for as long as the table needs one.
    let needs_copy = state.is_suspended
        || quarantined.is_some()
        || matches!(outcome, Outcome::NeedsCopy | Outcome::Differs { refusal: None });
    state.problem.take_if(|problem| !(needs_copy && problem.starts_with(TableReport::NOT_COPIED)));
    match outcome {
        Outcome::Equal => return record_equality(access, state, as_of, is_importing),
        Outcome::Repaired => {
            state.repaired = Some(RepairedRows { as_of, rows: repaired_rows });
            return record_equality(access, state, as_of, is_importing);
        }
        Outcome::Differs { refusal } => state.refusal = refusal,
        Outcome::NeedsCopy if may_repair => request_copy_within_limits(access, state),
        Outcome::NeedsCopy => {}
    }
    if let Some(reason) = access.reason_to_differ(&state.name, &doubts) {
        differences.push(format!("this may be on purpose: {reason}"));
    }
    state.differences = Some((as_of, differences));
    // A second comparison could not repair a quarantined table, either.
    if may_repair || quarantined.is_some() {
        state.tried_at = state.tried_at.max(as_of);
    }
    // Without -repair, the suspect flag would forbid the repair that is under way.
    if !awaits_repair && (access.settings.repair || state.copy != Some(CopyRequest::Repair)) {
        add_difference(access, state);
    }
}

fn record_equality(access: &Access, state: &mut TableState, as_of: CommitTs, is_importing: bool) {
    tracing::info!(table = %state.name, position = %as_of, "the table is equal");
    state.equal_as_of = Some(as_of);
    let was_lossy = std::mem::take(&mut state.is_lossy);
    let is_resolved = |doubt: &Doubt| {
        let may_get_rows = is_importing && doubt.cause == DoubtCause::Import;
        !may_get_rows && repairs::ends_if_equal(doubt, as_of, was_lossy)
    };
    let target = access.context.settings.routes.target(&state.name);
    access.doubts.settle(&target.to_string(), as_of, is_resolved);
}

fn request_copy_within_limits(access: &Access, state: &mut TableState) {
    let policy = planning::policy(access, state, &access.doubts_about(&state.name), false);
    if state.copy.is_some() || policy.protection.is_some() {
        return;
    }
    if repairs::has_quota(state, &policy) {
        repairs::request_copy(state, policy.now);
    } else {
        state.fail_copy(repairs::NO_QUOTA);
    }
}

/// Flags the table as suspect because of the differences in its state, unless they may be on
/// purpose.
fn add_difference(access: &Access, state: &TableState) {
    let name = &state.name;
    if let Some((as_of, _)) = state.differences
        && access.reason_to_differ(name, &access.doubts_about(name)).is_none()
    {
        access.add_doubt(name, as_of, DoubtCause::Differs, FOUND_DIFFERENCE);
    }
}
