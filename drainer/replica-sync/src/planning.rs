//! Creates the requests that the schedule and the suspect flags call for, and operator advice for
//! the remaining tables.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use binlog_catalog::names::QualifiedName;
use binlog_types::{CommitTs, Doubt, DoubtCause};
use binlog_upstream::Failure;
use tokio::time::{Instant, sleep};

use super::access::{Access, time_between};
use super::repairs::{self, IMPORT_TIME, Policy, RETRY_WAIT};
use super::{advice, requests, sweep};
use crate::table_states::{Advice, CompareRequest, TableState};

const INTERVAL: Duration = Duration::from_millis(500);
/// How long the steps that need a server rest after one has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Plans forever.
pub(super) async fn run(access: &Access) -> Infallible {
    let mut retry_at = Instant::now();
    loop {
        access.schemas.expire();
        compare_new_tables(access);
        compare_suspects(access);
        let doubts = access.doubts.list();
        let is_importing = access.is_importing(&doubts, access.position()).await;
        review_all(access, is_importing);
        if Instant::now() >= retry_at
            && let Err(error) = plan_with_schema(access, is_importing).await
        {
            tracing::warn!(%error, "cannot plan comparisons and repairs");
            retry_at = Instant::now() + RETRY_INTERVAL;
        }
        access.save_states();
        sleep(INTERVAL).await;
    }
}

/// Runs the steps that may read the schema. The failure of one stops no other.
async fn plan_with_schema(access: &Access, is_importing: bool) -> Result<(), Failure> {
    let scheduled = compare_on_schedule(access).await;
    // TiKV may no longer have the schema of a position before this run.
    if access.context.replication.applied_through() < access.started_at {
        return scheduled;
    }
    let swept = sweep::advance(access, is_importing).await;
    let left_behind = leave_unselected_behind(access).await;
    scheduled.and(swept).and(left_behind)
}

async fn compare_on_schedule(access: &Access) -> Result<(), Failure> {
    let context = &access.context;
    let now = context.replication.applied_through();
    let is_due = |every| {
        let states = context.tables.lock();
        // Wait until the last round has finished. Otherwise, its last tables might never get their
        // turn.
        time_between(states.rounds.scheduled_at, now) >= every
            && states.all().all(|state| state.comparison.is_none())
    };
    if access.settings.compare_every.is_some_and(is_due) {
        requests::compare(context, None).await?;
        context.tables.lock().rounds.scheduled_at = now;
    }
    Ok(())
}

/// Requests a comparison of each table that was created [`IMPORT_TIME`] ago. This finds imports,
/// because some import tools leave no other trace than their CREATE TABLE.
///
/// A difference may also come from rows that somebody has written to the destination. So the table
/// is repaired only with `-repair`.
fn compare_new_tables(access: &Access) {
    let now = access.context.replication.applied_through();
    let mut states = access.context.tables.lock();
    for name in states.take_created(|created_at| time_between(created_at, now) >= IMPORT_TIME) {
        let state = states.entry(&name);
        // A known import gets its repair when it has ended. A difference found before that would
        // protect the table.
        let is_imported =
            access.doubts_about(&name).iter().any(|doubt| doubt.cause == DoubtCause::Import);
        if state.progress.is_none() && !is_imported && is_watched(access, &name) {
            state.request_comparison(CompareRequest { at: now, repairs: false });
        }
    }
}

/// Requests a comparison of each table in which a DELETE has found no row. Ignores DELETEs up to
/// the start of this run, because an earlier run may already have applied them.
fn compare_suspects(access: &Access) {
    let context = &access.context;
    let now = access.position();
    for (database, table) in access.doubts.take_suspects(access.started_at) {
        let name = context.settings.routes.source(&QualifiedName::new(&database, &table));
        // A suspect flag already explains the missing row.
        if !is_watched(access, &name) || access.doubts_about(&name).iter().any(names_a_table) {
            continue;
        }
        let mut states = context.tables.lock();
        let state = states.entry(&name);
        if !state.differs()
            && !state.has_request()
            && time_between(state.tried_at, now) >= RETRY_WAIT
        {
            state.tried_at = now;
            state.request_comparison(CompareRequest { at: now, repairs: false });
        }
    }
}

/// Whether the drainer compares the table on a mere suspicion.
fn is_watched(access: &Access, name: &QualifiedName) -> bool {
    access.settings.repairs_per_day > 0
        && access.reason_to_differ(name, &access.doubts_about(name)).is_none()
}

fn names_a_table(doubt: &Doubt) -> bool {
    doubt.table != Doubt::ANY
}

/// Returns the source's name of the suspect table, or `None` if no table is replicated into it.
fn source_name(access: &Access, doubt: &Doubt) -> Option<QualifiedName> {
    let settings = &access.context.settings;
    let name = settings.routes.source(&QualifiedName::new(&doubt.database, &doubt.table));
    let is_replicated = !matches!(doubt.cause, DoubtCause::LeftBehind | DoubtCause::Outdated)
        && settings.routes.target(&name).is_affected_by(doubt)
        && settings.table_filter.allows(&name.database, &name.table);
    is_replicated.then_some(name)
}

/// Reviews each table that is suspect, or has been left unequal.
fn review_all(access: &Access, is_importing: bool) {
    let context = &access.context;
    let mut states = context.tables.lock();
    // States follow a DDL before it is applied, and suspect flags afterwards. In between, a flag
    // may have a name that is gone, or is another table's.
    let last_ddl = states.last_ddl;
    let applied = context.replication.applied_through();
    let are_names_settled = last_ddl <= applied;
    let (named, unnamed): (Vec<_>, Vec<_>) =
        access.doubts.list().into_iter().partition(names_a_table);
    let mut by_table: BTreeMap<QualifiedName, Vec<Doubt>> = BTreeMap::new();
    for name in
        states.names_where(|state| state.differs() || state.is_suspended || state.advice.is_some())
    {
        by_table.insert(name.folded(), Vec::new());
    }
    for doubt in named {
        let Some(name) = source_name(access, &doubt) else { continue };
        if are_names_settled && states.get(&name).is_none() {
            states.insert(TableState::new(&name));
        }
        by_table.entry(name.folded()).or_default().push(doubt);
    }
    for (name, mut doubts) in by_table {
        let settled = states.get(&name).filter(|state| state.changed_at <= applied);
        // Work on a clone, so that a state is saved only if it changes.
        let Some(mut state) = settled.cloned() else { continue };
        let target = context.settings.routes.target(&name);
        doubts.extend(unnamed.iter().filter(|doubt| target.is_affected_by(doubt)).cloned());
        renew_view_doubts(&mut state, &mut doubts, last_ddl);
        review(access, &mut state, doubts, is_importing);
        states.insert(state);
    }
}

/// Lets a refused view be tried again after a DDL, which may have created what the view reads.
fn renew_view_doubts(state: &mut TableState, doubts: &mut [Doubt], last_ddl: CommitTs) {
    for doubt in doubts {
        if doubt.cause == DoubtCause::View && names_a_table(doubt) {
            state.is_view = true;
            if state.copy_tried_at < last_ddl {
                doubt.since = doubt.since.max(last_ddl);
            }
        }
    }
}

/// `doubts` are all that cover the table.
pub(super) fn policy(
    access: &Access,
    state: &TableState,
    doubts: &[Doubt],
    is_importing: bool,
) -> Policy {
    Policy {
        now: access.position(),
        started_at: access.started_at,
        protection: access.protection(state, doubts),
        copies_per_day: access.settings.repairs_per_day,
        is_importing,
    }
}

/// Gives a table the request that its `doubts` call for, or else the advice for the operator.
pub(super) fn review(
    access: &Access,
    state: &mut TableState,
    mut doubts: Vec<Doubt>,
    is_importing: bool,
) {
    access.suspend_after_skip(state, &doubts);
    let policy = policy(access, state, &doubts, is_importing);
    doubts.retain(names_a_table);
    repairs::plan(state, &doubts, &policy);
    let advice = advice::advise(access, state, &doubts, &policy);
    if advice != state.advice
        && let Some(Advice { reason, remedy }) = &advice
    {
        tracing::warn!(table = %state.name, "the drainer leaves a table as it is: {reason}. {remedy}");
    }
    state.advice = advice;
}

/// Stops waiting for the copy of each table that is quarantined, but no longer replicated.
async fn leave_unselected_behind(access: &Access) -> Result<(), Failure> {
    if !access.doubts.has_quarantined_tables() {
        return Ok(());
    }
    let position = access.context.replication.applied_through();
    let schema = access.schema_at(position).await?;
    let mut gone = access.doubts.list();
    gone.retain(|doubt| {
        doubt.cause == DoubtCause::SetAside
            && doubt.since <= position
            && source_name(access, doubt)
                .is_none_or(|name| !schema.objects.contains_key(&name.folded()))
    });
    if gone.is_empty() {
        return Ok(());
    }
    // The schema shows a RENAME before its commit_ts. The suspect flag must still follow that DDL.
    let mut reader = access.reader_at(position).await?;
    let is_quiet = reader.running_ddl_jobs().await?.is_empty();
    reader.close().await;
    for doubt in gone {
        let mut states = access.context.tables.lock();
        if is_quiet && states.last_ddl <= position {
            access.doubts.leave_behind(&doubt.database, &doubt.table, position);
            if let Some(name) = source_name(access, &doubt) {
                states.remove(&name);
            }
        }
    }
    Ok(access.doubts.save().await?)
}
