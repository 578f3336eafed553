//! Reconstructs plans for the rescues run by release 0.3.0. That release described each run in a
//! sentence, and listed its transactions as *claims* among the saved rows.
//! `testdata/formats/rescue-1*` contains frozen examples. No other module reads these formats.
//!
//! A *rescue* repairs the rows of an *incident*: the transactions and DDLs of one mistake. Its
//! *plan* records which changes count as the mistake, and a *run* is one execution of a plan.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use binlog_anomaly::incidents::{Incident, RELEASED_RUN, RESCUE_PREFIX};
use binlog_catalog::names::QualifiedName;
use binlog_row_history::{Part, Plan, Reference, Run};
use binlog_sql_client::Session;
use binlog_sql_client::definitions::all_foreign_keys;
use binlog_types::{CommitTs, Range, RecordId, StartTs, Ts};

use super::tables::RESCUE_ROWS;
use super::undos::{PastUndo, add_reversal};

/// The assumed duration of a run, whose end was not stored. If it took longer, its late writes may
/// count as conflicts.
const LONGEST_RUN_MILLIS: u64 = 24 * 3_600_000;

/// The incident whose rescue was the first to claim each transaction.
pub(super) type Claims = BTreeMap<RecordId, String>;

pub(super) async fn read_claims(session: &mut Session) -> Result<Claims> {
    let parse = |row: &Vec<Option<String>>| {
        let (commit, start) = row[0].as_ref()?.split_once('-')?;
        let commit_ts = CommitTs::new(commit.parse().ok()?);
        Some((RecordId { commit_ts, start_ts: StartTs::new(start.parse().ok()?) }, row[1].clone()?))
    };
    let rows = RESCUE_ROWS.select(session, "row_hash, reason", "WHERE state = 'claimed'").await?;
    Ok(rows.iter().filter_map(parse).collect())
}

/// The reconstructed plans list no tables, and those of a load or a TTL have no transactions
/// either.
pub(super) fn plans(undos: &[PastUndo], claims: &Claims) -> Vec<Plan> {
    let mut plans: Vec<Plan> = Vec::new();
    for undo in undos.iter().filter(|undo| undo.has_changed_rows) {
        let Some(new) = plan_of(&undo.selection, claims) else {
            plans.iter_mut().for_each(|plan| add_reversal(plan, undo));
            continue;
        };
        let at = plans.iter().position(|plan| plan.id == new.id).unwrap_or_else(|| {
            plans.push(new);
            plans.len() - 1
        });
        let plan = &mut plans[at];
        plan.is_reverted = false;
        plan.ended_at =
            Some(Ts::compose(undo.planned_at.ts().physical() + LONGEST_RUN_MILLIS, 0).into());
        plan.runs.push(Run {
            id: undo.id.clone(),
            shared: [plan.id.clone()].into(),
            ..Run::default()
        });
    }
    for incident in BTreeSet::from_iter(claims.values()) {
        add_corrections(&mut plans, incident, undos);
    }
    plans
}

/// A partial rescue included the children of its rows, but did not store the foreign keys that it
/// followed, so the current ones are used.
pub(super) async fn add_references(session: &mut Session, plans: &mut [Plan]) -> Result<()> {
    let parts = Vec::from_iter(plans.iter_mut().flat_map(|plan| &mut plan.part));
    if !parts.is_empty() {
        let keys = session.read(all_foreign_keys()).await?;
        for part in parts {
            part.references = keys.iter().map(Reference::from).collect();
        }
    }
    Ok(())
}

/// The rows resolved by `-counters` and `-keep-newer` were written under the incident's marker row.
fn add_corrections(plans: &mut Vec<Plan>, incident: &str, undos: &[PastUndo]) {
    if plans.iter().all(|plan| plan.incident != incident) {
        plans.push(Plan::new(incident, Incident::first_in_id(incident).unwrap_or_default(), None));
    }
    let own = plans.iter_mut().filter(|plan| plan.incident == incident);
    let Some(plan) = own.min_by_key(|plan| plan.part.is_some()) else { return };
    let id = format!("{RESCUE_PREFIX}{incident}");
    // A rescue that follows a revert stores the revert's time in the incident's marker row, so the
    // plan is still reverted only if that row is older than the plan's last run.
    let time_of = |id: &str| undos.iter().find(|undo| undo.id == id).map(|undo| undo.planned_at);
    plan.is_reverted &= time_of(&id) < plan.runs.last().and_then(|last| time_of(&last.id));
    plan.runs.push(Run {
        id,
        shared: [plan.id.clone()].into(),
        lacks_answers: true,
        reverts: false,
    });
}

/// Parses `after A, through B, a rescue of N transactions[CHOICE][, since …][, only PART]`.
fn plan_of(selection: &str, claims: &Claims) -> Option<Plan> {
    let (bounds, rest) = selection.strip_prefix("after ")?.split_once(RELEASED_RUN)?;
    let (after, through) = bounds.split_once(", through ")?;
    let range = Range {
        after: CommitTs::new(after.parse().ok()?),
        through: CommitTs::new(through.parse().ok()?),
    };
    let (count, rest) = rest.split_once(" transactions")?;
    let first = CommitTs::from(range.after.ts().next());
    let incident = format!("{first}x{count}{}", rest.split(',').next()?);
    let part = rest.split_once(", only ").map(|(_, text)| part_of(text));

    // A loop may have grown between its rescues.
    let is_member = |(record, owner): &(&RecordId, &String)| {
        range.contains(record.commit_ts) && Incident::first_in_id(owner) == Some(first)
    };
    let members = BTreeSet::from_iter(claims.iter().filter(is_member).map(|(record, _)| *record));
    let transactions =
        Some(members).filter(|all| count.parse() == Ok(all.len())).unwrap_or_default();
    Some(Plan { transactions, ..Plan::new(&incident, first, part) })
}

fn part_of(text: &str) -> Part {
    let (names, condition) = text.split_once(" where ").unzip();
    let names = names.unwrap_or(text).split(',').filter_map(|name| name.split_once('.'));
    Part {
        tables: names.map(|(database, table)| QualifiedName::new(database, table)).collect(),
        condition: condition.map(str::to_owned),
        references: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The plans after the first `writes` frozen writes.
    fn frozen(writes: usize) -> Vec<Plan> {
        let text = include_str!("../../../../testdata/formats/rescue-1-undos.json");
        let rows: Vec<BTreeMap<String, String>> = serde_json::from_str(text).unwrap();
        let mut undos: Vec<PastUndo> = Vec::new();
        for row in &rows[..writes] {
            undos.retain(|undo| undo.id != row["id"]);
            undos.push(PastUndo {
                id: row["id"].clone(),
                selection: row["selection"].clone(),
                planned_at: CommitTs::new(row["conflicts_through_ts"].parse().unwrap()),
                has_changed_rows: row["done_changes"] != "0",
                ..PastUndo::default()
            });
        }
        let record = RecordId { commit_ts: CommitTs::new(10), start_ts: StartTs::new(8) };
        plans(&undos, &[(record, "10x1".to_owned())].into())
    }

    fn runs(plan: &Plan) -> Vec<&str> {
        plan.runs.iter().map(|run| run.id.as_str()).collect()
    }

    #[test]
    fn a_reversal_reverts_a_plan_until_its_next_run() {
        let is_reverted = [2, 3, 4, 5, 6].map(|writes| frozen(writes)[0].is_reverted);
        assert_eq!(is_reverted, [false, true, true, false, false]);
    }

    #[test]
    fn the_whole_incident_a_part_and_a_ttl_each_have_their_plan() {
        let [whole, part, ttl] = frozen(9).try_into().unwrap();
        assert_eq!((&*whole.id, whole.transactions.len()), ("10x1", 1));
        assert_eq!(runs(&whole), ["a1", "b2", "d4", "rescue-10x1"]);
        assert_eq!((runs(&part), &part.transactions), (vec!["c3"], &whole.transactions));
        assert_eq!(part.part.unwrap().to_string(), "d.t where id IN (1, 2)");
        assert_eq!((runs(&ttl), ttl.first.raw()), (vec!["e5", "f6"], 70));
        assert!(ttl.is_reverted && ttl.transactions.is_empty());
    }
}
