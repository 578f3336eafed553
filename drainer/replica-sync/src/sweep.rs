//! Clears wildcard suspect flags, which name no specific table, such as `*.*` after an import.
//!
//! A *sweep* requests a consistency check of every table that such a flag covers. The flag remains
//! until all of them have a result, and is then transferred to the tables that differ. A sweep
//! therefore needs no space in the list of flags, however many tables there are.

use binlog_catalog::names::QualifiedName;
use binlog_types::{CommitTs, Doubt, DoubtCause};
use binlog_upstream::Failure;

use super::access::{Access, time_between};
use super::permission::Protection;
use super::repairs::{RETRY_WAIT, ends_if_equal, wait_after};
use crate::table_states::{CompareRequest, TableState};

/// If more tables than this stay unequal, the suspect flag stays as it is, and is swept again
/// later.
const MAX_UNSETTLED_TABLES: usize = 2000;

/// Begins a sweep if one is due, or ends the running one if its tables are done.
pub(super) async fn advance(access: &Access, is_importing: bool) -> Result<(), Failure> {
    let now = access.context.replication.applied_through();
    let rounds = access.context.tables.lock().rounds;
    let mut doubts = access.doubts.list();
    doubts.retain(|doubt| {
        doubt.table == Doubt::ANY && doubt.since <= now && is_sweepable(access, doubt, is_importing)
    });
    if rounds.is_sweeping {
        return finish(access, doubts, rounds.swept_at).await;
    }
    if doubts.iter().any(|doubt| is_due(doubt, rounds.swept_at, now)) {
        begin(access, &doubts, now).await?;
    }
    Ok(())
}

fn is_sweepable(access: &Access, doubt: &Doubt, is_importing: bool) -> bool {
    match doubt.cause {
        _ if access.settings.repairs_per_day == 0 => false,
        DoubtCause::Import => !is_importing,
        _ => ends_if_equal(doubt, doubt.since, false),
    }
}

fn is_due(doubt: &Doubt, swept_at: CommitTs, now: CommitTs) -> bool {
    if swept_at < doubt.since {
        true
    } else if ends_if_equal(doubt, swept_at, false) {
        time_between(swept_at, now) >= wait_after(swept_at, doubt, RETRY_WAIT)
    } else {
        ends_if_equal(doubt, now, false)
    }
}

/// The source's names of the tables that `doubt` covers at `position`.
async fn covered_tables(
    access: &Access,
    doubt: &Doubt,
    position: CommitTs,
) -> Result<Vec<QualifiedName>, Failure> {
    let routes = &access.context.settings.routes;
    let schema = access.schema_at(position).await?;
    let names = schema.tables().into_iter().map(QualifiedName::of);
    Ok(names.filter(|name| routes.target(name).is_affected_by(doubt)).collect())
}

async fn begin(access: &Access, doubts: &[Doubt], now: CommitTs) -> Result<(), Failure> {
    let mut names = Vec::new();
    for doubt in doubts {
        let covered = covered_tables(access, doubt, now).await?;
        if ends_if_equal(doubt, now, false) {
            names.extend(covered);
        } else {
            names.extend(likely_imported(access, covered).await?);
        }
    }
    tracing::info!(
        tables = names.len(),
        "running consistency checks, because unidentified tables \
        are suspect"
    );
    let mut states = access.context.tables.lock();
    for name in names {
        let state = states.entry(&name);
        // A skip does not stop a comparison. It stops the repair, when the table's turn comes.
        if !matches!(access.protection(state, &[]), Some(Protection::OnPurpose(_))) {
            state.request_comparison(CompareRequest { at: now, repairs: true });
        }
    }
    states.rounds.swept_at = now;
    states.rounds.is_sweeping = true;
    Ok(())
}

/// Selects the tables that are new, or empty in the destination, because imports usually fill such
/// tables. The others are read only once, when the suspect flag is old enough to be cleared.
async fn likely_imported(
    access: &Access,
    names: Vec<QualifiedName>,
) -> Result<Vec<QualifiedName>, Failure> {
    let context = &access.context;
    let mut session = access.session().await?;
    let mut likely = Vec::new();
    for name in names {
        let is_new =
            context.tables.lock().get(&name).is_some_and(|state| state.created_at.is_some());
        let QualifiedName { database, table } = context.settings.routes.target(&name);
        // If the table cannot be read, its comparison will say why.
        if is_new || !session.has_rows(&database, &table).await.unwrap_or(false) {
            likely.push(name);
        }
    }
    session.close().await;
    Ok(likely)
}

async fn finish(
    access: &Access,
    mut doubts: Vec<Doubt>,
    swept_at: CommitTs,
) -> Result<(), Failure> {
    let tables = &access.context.tables;

    if tables.lock().all().any(|state| is_pending(state, swept_at)) {
        return Ok(());
    }
    let has_imported = access.is_importing(&doubts, swept_at).await;
    doubts.retain(|doubt| {
        doubt.since <= swept_at
            && ends_if_equal(doubt, swept_at, false)
            && !(has_imported && doubt.cause == DoubtCause::Import)
    });
    for doubt in &doubts {
        let position = access.context.replication.applied_through();
        let mut unsettled_tables = covered_tables(access, doubt, position).await?;
        // The names are valid unless a DDL has followed `position`. The lock keeps further DDLs
        // from reaching the sink meanwhile.
        let states = tables.lock();
        if states.last_ddl > position {
            return Ok(());
        }
        unsettled_tables
            .retain(|name| states.get(name).and_then(TableState::sound_as_of) < Some(swept_at));
        // A known difference already needs a comparison or a copy to end.
        unsettled_tables.retain(|name| !access.doubts_about(name).iter().any(is_known_difference));
        if unsettled_tables.len() > MAX_UNSETTLED_TABLES {
            tracing::warn!(
                tables = unsettled_tables.len(),
                "{} stays in doubt, because too many tables are not equal. `binlogctl compare` \
                 names them",
                doubt.name()
            );
            continue;
        }
        // The wide suspect flag can be cleared once each table that it may still concern has one of
        // its own.
        for name in unsettled_tables {
            access.add_doubt(&name, position, doubt.cause, &doubt.reason);
        }
        access.doubts.settle(&doubt.name(), swept_at, |other| other.cause == doubt.cause);
    }
    access.doubts.save().await?;
    tables.lock().rounds.is_sweeping = false;
    Ok(())
}

/// Whether the sweep that began at `swept_at` still waits for this table.
fn is_pending(state: &TableState, swept_at: CommitTs) -> bool {
    state.copy.is_some() || (state.has_request() && state.checked_as_of() < Some(swept_at))
}

fn is_known_difference(doubt: &Doubt) -> bool {
    doubt.cause == DoubtCause::Differs && doubt.table != Doubt::ANY
}

#[cfg(test)]
mod tests {
    use binlog_types::Ts;

    use super::*;

    #[test]
    fn an_import_is_swept_at_once_and_when_it_can_end_and_then_ever_more_rarely() {
        let minute = |number: u64| CommitTs::from(Ts::compose(60_000 * (number + 1), 0));
        let doubt = Doubt::about_all(minute(0), DoubtCause::Import, "");
        let mut sweeps = Vec::new();
        for now in 3..100 {
            let swept_at = sweeps.last().copied().map_or(CommitTs::ZERO, minute);
            if is_due(&doubt, swept_at, minute(now)) {
                sweeps.push(now);
            }
        }
        assert_eq!(sweeps, [3, 10, 20, 40, 80]);
    }
}
