//! Decides which tables in doubt the drainer compares or copies by itself.

use std::collections::BTreeMap;
use std::time::Duration;

use binlog_types::{CommitTs, Doubt, DoubtCause};

use super::access::Access;
use crate::selection::table_name::Name;
use crate::source::failure::Failure;
use crate::table_states::{CompareOrder, CopyOrder, TableState};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// How long an import is assumed to run, because an older BR does not signal its end. This is also
/// the shortest pause between two attempts to resolve a doubt.
const IMPORT_TIME: Duration = Duration::from_secs(600);
/// An import has ended if no pump has reported it for this long. Pumps report a running import
/// every two seconds.
const IMPORT_SILENCE: Duration = Duration::from_secs(30);
/// A doubt that covers more tables than this is left to the operator, because the list of doubts
/// cannot hold them all.
const MAX_EXPANDED_TABLES: usize = 2000;

pub(super) fn time_between(earlier: CommitTs, later: CommitTs) -> Duration {
    Duration::from_millis(later.ts().physical().saturating_sub(earlier.ts().physical()))
}

/// Whether a doubt ends if the table is equal at `position`.
pub(super) fn ends_if_equal(doubt: &Doubt, position: CommitTs, is_lossy: bool) -> bool {
    match doubt.cause {
        DoubtCause::Import => time_between(doubt.since, position) >= IMPORT_TIME,
        // A wrong column type may have caused the doubt, and would also coerce later rows. Only a
        // copy rules that out, and `is_lossy` says that the doubt stems from a copy.
        DoubtCause::Value => is_lossy,
        DoubtCause::RenamedIntoFilter
        | DoubtCause::DdlUnderWrites
        | DoubtCause::Gap
        | DoubtCause::MissingRows
        | DoubtCause::Conversion
        | DoubtCause::MisplacedRows
        | DoubtCause::Differs => true,
        _ => false,
    }
}

/// Counts a repair against the table's daily quota. Returns false if the quota is used up.
pub(super) fn try_use_quota(state: &mut TableState, now: CommitTs, per_day: u32) -> bool {
    if !has_quota(state, now, per_day) {
        return false;
    }
    state.repairs.push(now);
    true
}

/// Whether the table has had fewer than `per_day` repairs in the last 24 hours. Forgets older ones.
fn has_quota(state: &mut TableState, now: CommitTs, per_day: u32) -> bool {
    state.repairs.retain(|at| time_between(*at, now) < DAY);
    state.repairs.len() < per_day as usize
}

/// The settings that limit automatic copies.
#[derive(Clone, Copy)]
struct Policy {
    /// `-repair`.
    repairs_differences: bool,
    /// `-repairs-per-day`.
    per_day: u32,
}

/// Orders the copy or the comparison that can resolve `doubt`, if the next attempt is due.
fn plan(state: &mut TableState, doubt: &Doubt, now: CommitTs, policy: Policy) {
    let needs_copy = match doubt.cause {
        DoubtCause::Value | DoubtCause::Differs if state.is_lossy => return,
        DoubtCause::Differs if policy.repairs_differences => true,
        DoubtCause::Value
        | DoubtCause::Definition
        | DoubtCause::RenamedIntoFilter
        | DoubtCause::View => true,
        DoubtCause::Import
        | DoubtCause::DdlUnderWrites
        | DoubtCause::Gap
        | DoubtCause::MissingRows => false,
        DoubtCause::Conversion | DoubtCause::MisplacedRows => false,
        _ => return,
    };
    // Back off exponentially: the pause is the age that the doubt had at the last attempt.
    let tried_at =
        state.repairs.last().map_or(state.tried_at, |copied_at| state.tried_at.max(*copied_at));
    let pause = time_between(doubt.since, tried_at).clamp(IMPORT_TIME, DAY);
    let is_due = tried_at < doubt.since || time_between(tried_at, now) >= pause;
    if !is_due || state.copy.is_some() || !has_quota(state, now, policy.per_day) {
        return;
    }
    state.tried_at = now;
    if needs_copy {
        state.repairs.push(now);
        state.copy = Some(CopyOrder::Repair);
    } else {
        state.order_comparison(CompareOrder { at: now, repairs: true });
    }
}

/// Looks at all doubts, and orders what is due.
pub(super) async fn plan_all(access: &Access) -> Result<(), Failure> {
    let context = &access.context;
    let settings = &access.settings;
    let mut doubts = access.doubts.list();
    doubts.retain(|doubt| doubt.since <= context.applied_through());
    if doubts.is_empty() || settings.repairs_per_day == 0 {
        return Ok(());
    }
    let now = access.now().await?;
    let is_import = |doubt: &Doubt| doubt.cause == DoubtCause::Import;
    if doubts.iter().any(is_import) && is_importing(access, now).await? {
        doubts.retain(|doubt| !is_import(doubt));
    }
    let mut by_table: BTreeMap<Name, Vec<Doubt>> = BTreeMap::new();
    for doubt in doubts {
        if doubt.table != Doubt::ANY {
            let name = context.settings.routes.source(&Name::new(&doubt.database, &doubt.table));
            by_table.entry(name).or_default().push(doubt);
        } else if matches!(doubt.cause, DoubtCause::Import | DoubtCause::Gap) {
            expand_doubt(access, &doubt).await?;
        }
    }
    let policy = Policy { repairs_differences: settings.repair, per_day: settings.repairs_per_day };
    for (name, mut doubts) in by_table {
        let mut states = context.tables.lock();
        let last_ddl = states.last_ddl;
        let state = states.entry(&name);
        if doubts.iter().any(|doubt| doubt.cause == DoubtCause::View) {
            state.is_view = true;
            // A later DDL may have created what the view reads.
            if state.tried_at < last_ddl {
                for doubt in &mut doubts {
                    doubt.since = doubt.since.max(last_ddl);
                }
            }
        }
        // Plan on a clone, because a table that differs on purpose must get no order.
        let mut planned = state.clone();
        for doubt in &doubts {
            plan(&mut planned, doubt, now, policy);
        }
        if planned != *state {
            state.tried_at = planned.tried_at;
            if access.reason_to_differ(&name).is_none() {
                *state = planned;
            }
        }
    }
    Ok(())
}

/// Whether an import has run shortly before `position`, or later.
pub(super) async fn is_importing(access: &Access, position: CommitTs) -> Result<bool, Failure> {
    let last_seen = access.context.cluster.registry.import_last_seen().await?;
    Ok(last_seen.is_some_and(|last_seen| time_between(last_seen, position) < IMPORT_SILENCE))
}

/// Orders a comparison of each table that was created [`IMPORT_TIME`] ago. This finds imports,
/// because some import tools leave no other trace than their CREATE TABLE.
///
/// A difference may also come from rows that somebody has written to the destination. So the table
/// is copied only with `-repair`.
pub(super) fn compare_new_tables(access: &Access) {
    let now = access.context.applied_through();
    let due = access
        .context
        .tables
        .lock()
        .take_created(|created_at| time_between(created_at, now) >= IMPORT_TIME);
    if access.settings.repairs_per_day == 0 {
        return;
    }
    let order = CompareOrder { at: now, repairs: access.settings.repair };
    for name in due.iter().filter(|name| access.reason_to_differ(name).is_none()) {
        access.context.tables.with(name, |state| state.order_comparison(order));
    }
}

/// Orders a comparison of each table in which a DELETE has found no row. Ignores DELETEs up to
/// `started_at`, because an earlier run may already have applied them.
pub(super) fn compare_suspects(access: &Access, started_at: CommitTs) {
    let context = &access.context;
    let now = access.context.applied_through();
    for (database, table) in access.doubts.take_suspects(started_at) {
        let name = context.settings.routes.source(&Name::new(&database, &table));
        if access.settings.repairs_per_day == 0 || access.reason_to_differ(&name).is_some() {
            continue;
        }
        let mut states = context.tables.lock();
        let state = states.entry(&name);
        // Skip a table that is known to differ, because it is already in doubt.
        if state.differences.is_none()
            && state.copy.is_none()
            && time_between(state.tried_at, now) >= IMPORT_TIME
        {
            state.tried_at = now;
            state.order_comparison(CompareOrder { at: now, repairs: access.settings.repair });
        }
    }
}

/// Replaces a doubt that names no table with one doubt for each table that it covers.
async fn expand_doubt(access: &Access, doubt: &Doubt) -> Result<(), Failure> {
    let context = &access.context;
    let position = access.context.applied_through();
    let schema = access.schema(position).await?;
    let names =
        schema.tables().into_iter().map(|table| context.settings.routes.target(&Name::of(table)));
    let names: Vec<Name> = names.filter(|name| name.is_affected_by(doubt)).collect();
    if names.len() > MAX_EXPANDED_TABLES {
        return Err(Failure::Permanent(format!(
            "{} stands for too many tables. Run `binlogctl compare`, and then `binlogctl trust`",
            doubt.name()
        )));
    }
    // The names are valid unless a DDL has followed `position`. The lock keeps further DDLs from
    // reaching the sink meanwhile.
    let states = context.tables.lock();
    if states.last_ddl <= position {
        for name in names {
            access.doubts.add(Doubt::new(
                (&name.database, &name.table),
                position,
                doubt.cause,
                &doubt.reason,
            ));
        }
        access.doubts.settle(&doubt.name(), position, |other| other.cause == doubt.cause);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use binlog_types::Ts;

    use super::*;

    fn minute(number: u64) -> CommitTs {
        Ts::compose(60_000 * (number + 1), 0).into()
    }

    /// The minutes of two days in which the drainer begins something, if the doubt never ends.
    fn attempts(cause: DoubtCause, mut state: TableState, since: impl Fn(u64) -> u64) -> Vec<u64> {
        let begins = |now: &u64| {
            plan(
                &mut state,
                &Doubt::new(("d", "t"), minute(since(*now)), cause, ""),
                minute(*now),
                Policy { repairs_differences: false, per_day: 3 },
            );
            state.copy.take().is_some() || state.comparison.take().is_some()
        };
        (0..2880).filter(begins).collect()
    }

    #[test]
    fn repairs_do_not_load_the_source_without_end() {
        let new = TableState::default;
        assert_eq!(attempts(DoubtCause::Definition, new(), |_| 0), [0, 10, 20, 1440]);
        assert_eq!(attempts(DoubtCause::Definition, new(), |now| now), [0, 1, 2, 1440, 1441, 1442]);
        assert_eq!(
            attempts(DoubtCause::Import, new(), |_| 0),
            [0, 10, 20, 40, 80, 160, 320, 640, 1280, 2560]
        );
        assert!(
            attempts(DoubtCause::Value, TableState { is_lossy: true, ..new() }, |_| 0).is_empty()
        );
        for cause in [DoubtCause::Skip, DoubtCause::Differs, DoubtCause::Other] {
            assert!(attempts(cause, new(), |_| 0).is_empty(), "{cause:?}");
        }
    }

    #[test]
    fn an_import_that_has_just_begun_stays_in_doubt() {
        let doubt = Doubt::new(("d", "t"), minute(0), DoubtCause::Import, "");
        assert_eq!([1, 10].map(|at| ends_if_equal(&doubt, minute(at), false)), [false, true]);
    }
}
