//! All plans of a cluster.
//!
//! They are stored in `tables`, and only the command that holds the `turn` (the fenced write lock)
//! writes them. `undos` adds the effects of `undo -of-undo` on them, and `released` reconstructs
//! the plans of rescues run by release 0.3.0.

mod released;
pub(crate) mod tables;
pub(crate) mod turn;
mod undos;

use std::collections::{BTreeSet, HashMap};

use anyhow::{Context as _, Result};
use binlog_anomaly::incidents::{Incident, RESCUE_PREFIX, RescueState};
use binlog_catalog::undo_marks::DDL_UNDO_PREFIX;
use binlog_row_history::Plan;
use binlog_sql_client::{Session, literal};
use binlog_state_tables::own_tables::marker_row_upsert;
use binlog_types::{CommitTs, Range, RecordId, StartTs};

use self::tables::{PLANS, TRANSACTIONS};
use self::turn::Turn;
use self::undos::PastUndo;

const ROWS_PER_INSERT: usize = 2000;

#[derive(Debug, Default)]
pub(crate) struct Plans {
    /// The transactions of a stored plan with tables are loaded lazily, by
    /// [`Plans::load_transactions`].
    pub(crate) all: Vec<Plan>,
    undos: Vec<PastUndo>,
    /// The IDs of the interrupted runs that this command has found.
    stopped: BTreeSet<String>,
    /// The IDs of the stored plans, each with the number of its stored transactions if known.
    stored: HashMap<String, Option<usize>>,
}

impl Plans {
    pub(crate) async fn read(session: &mut Session) -> Result<Self> {
        if session.is_sqlite() {
            return Ok(Plans::default());
        }
        let undos = undos::read(session).await?;
        let mut all = Vec::new();
        for text in PLANS.select_column(session, "plan", "ORDER BY id").await? {
            let damaged = || format!("{} has a damaged row", PLANS.quoted(session));
            let mut plan: Plan = serde_json::from_str(&text).with_context(damaged)?;
            undos.iter().for_each(|undo| undos::add_reversal(&mut plan, undo));
            all.push(plan);
        }
        let stored = all.iter().map(|plan| (plan.id.clone(), None)).collect();
        let known: BTreeSet<&String> =
            all.iter().flat_map(|plan| &plan.runs).map(|run| &run.id).collect();
        let mut older = released::plans(&undos, &released::read_claims(session).await?);
        older.retain(|plan| plan.runs.iter().all(|run| !known.contains(&run.id)));
        released::add_references(session, &mut older).await?;
        all.append(&mut older);
        let mut plans = Plans { all, undos, stored, stopped: BTreeSet::new() };
        for at in 0..plans.all.len() {
            if plans.all[at].tables.is_empty() {
                plans.load_transactions(session, at).await?;
            }
        }
        Ok(plans)
    }

    /// Fences off the runs of earlier commands so that they cannot change any more rows, and then
    /// reads the plans.
    pub(crate) async fn read_in_turn(session: &mut Session, turn: &Turn) -> Result<Self> {
        let plans = Self::read(session).await?;
        let runs =
            plans.all.iter().flat_map(|plan| &plan.runs).filter_map(|run| plans.undo(&run.id));
        let stopped = BTreeSet::from_iter(
            runs.filter(|undo| undo.state == "running").map(|undo| undo.id.clone()),
        );
        if stopped.is_empty() {
            return Ok(plans);
        }
        for id in &stopped {
            turn.stop_run(session, id).await?;
        }
        Ok(Plans { stopped, ..Self::read(session).await? })
    }

    /// The number of rows that interrupted runs of these plans changed in the plans' current
    /// direction (rescue or revert).
    pub(crate) fn rows_of_stopped_runs(&self, positions: &[usize]) -> u64 {
        let has = |plan: &Plan, id: &str| {
            plan.runs.iter().any(|run| run.id == id && run.reverts == plan.is_reverted)
        };
        let own =
            self.stopped.iter().filter(|id| positions.iter().any(|at| has(&self.all[*at], id)));
        own.filter_map(|id| self.undo(id)).map(|undo| undo.changed_rows).sum()
    }

    pub(crate) async fn read_undos_again(&mut self, session: &mut Session) -> Result<()> {
        self.undos = undos::read(session).await?;
        Ok(())
    }

    pub(crate) fn undo(&self, id: &str) -> Option<&PastUndo> {
        self.undos.iter().find(|undo| undo.id == id)
    }

    pub(crate) async fn load_transactions(
        &mut self,
        session: &mut Session,
        at: usize,
    ) -> Result<()> {
        let plan = &mut self.all[at];
        if let Some(count @ None) = self.stored.get_mut(&plan.id) {
            let rows =
                transactions_where(session, &format!("plan = {}", literal::text(&plan.id))).await?;
            *count = Some(rows.len());
            plan.transactions.extend(rows.into_iter().map(|(record, _)| record));
        }
        Ok(())
    }

    /// The transactions of the active, non-partial plans that satisfy `is_wanted` and have run
    /// since `start`.
    pub(crate) async fn mistakes_since(
        &mut self,
        session: &mut Session,
        start: CommitTs,
        is_wanted: impl Fn(&Plan) -> bool,
    ) -> Result<BTreeSet<RecordId>> {
        let mut records = BTreeSet::new();
        for at in 0..self.all.len() {
            let plan = &self.all[at];
            let is_recent = plan.ended_at.is_none_or(|end| end >= start);
            if is_recent && !plan.is_reverted && plan.part.is_none() && is_wanted(plan) {
                self.load_transactions(session, at).await?;
                records.extend(&self.all[at].transactions);
            }
        }
        Ok(records)
    }

    /// Adds a plan, or merges it into the existing plan with the same ID. Returns its index.
    pub(crate) fn add(&mut self, new: &Plan) -> usize {
        let at = self.all.iter().position(|plan| plan.id == new.id).unwrap_or_else(|| {
            self.all.push(new.clone());
            self.all.len() - 1
        });
        let plan = &mut self.all[at];
        plan.transactions.extend(&new.transactions);
        plan.inferred.clone_from(&new.inferred);
        if plan.is_reverted {
            plan.kept_groups.clear();
            plan.dismissed = None;
        }
        plan.kept_groups.extend(new.kept_groups.clone());
        if plan.tables.is_empty() {
            plan.tables.clone_from(&new.tables);
            plan.part.clone_from(&new.part);
        }
        self.adopt_released_runs(at);
        at
    }

    /// Moves the runs of matching 0.3.0 rescues into the plan `at`. For a load or a TTL, that
    /// release stored only the starting point.
    pub(crate) fn adopt_released_runs(&mut self, at: usize) {
        for other in 0..self.all.len() {
            let Ok([plan, older]) = self.all.get_disjoint_mut([at, other]) else { continue };
            let is_unknown = older.transactions.is_empty() && !self.stored.contains_key(&older.id);
            if is_unknown && plan.transactions.iter().any(|one| one.commit_ts == older.first) {
                older.runs.iter_mut().for_each(|run| run.shared = [plan.id.clone()].into());
                plan.runs.append(&mut older.runs);
            }
        }
    }

    /// Stores these plans in one transaction, and sets the marker rows of their incidents to
    /// `state`.
    pub(crate) async fn save(
        &mut self,
        session: &mut Session,
        turn: &Turn,
        positions: &[usize],
        state: impl Fn(&Plan) -> Option<RescueState>,
    ) -> Result<()> {
        for &at in positions {
            self.save_transactions(session, at).await?;
        }
        turn.begin(session).await?;
        for plan in positions.iter().map(|at| &self.all[*at]) {
            let [id, json] =
                [&plan.id, &serde_json::to_string(plan)?].map(|one| literal::text(one));
            session
                .execute(&format!("REPLACE INTO {} VALUES ({id}, {json})", PLANS.quoted(session)))
                .await?;
            if let Some(state) = state(plan) {
                let mark = format!("{RESCUE_PREFIX}{}", plan.incident);
                session
                    .execute(&marker_row_upsert(session, &mark, state.text(), &mark, plan.first))
                    .await?;
            }
        }
        Ok(session.execute("COMMIT").await.map(drop)?)
    }

    async fn save_transactions(&mut self, session: &mut Session, at: usize) -> Result<()> {
        self.load_transactions(session, at).await?;
        let Plan { id, transactions, .. } = &self.all[at];
        let count = Some(transactions.len());
        if self.stored.insert(id.clone(), count) == Some(count) {
            return Ok(());
        }
        let id = literal::text(id);
        for chunk in Vec::from_iter(transactions).chunks(ROWS_PER_INSERT) {
            let values =
                chunk.iter().map(|one| format!("({id}, {}, {})", one.commit_ts, one.start_ts));
            let values = Vec::from_iter(values).join(", ");
            let table = TRANSACTIONS.quoted(session);
            session
                .execute_with_retry(&format!("INSERT IGNORE INTO {table} VALUES {values}"))
                .await?;
        }
        Ok(())
    }

    pub(crate) fn was_begun_by_release(&self, incident: &str) -> bool {
        let mut own = self.all.iter().filter(|plan| plan.incident == incident).peekable();
        let has_only_a_mark =
            own.peek().is_none() && self.undo(&format!("{RESCUE_PREFIX}{incident}")).is_some();
        has_only_a_mark || own.flat_map(|plan| &plan.runs).any(|run| run.lacks_answers)
    }

    /// Whether release 0.3.0 fully rescued this incident. The answers that it used are unknown.
    pub(crate) fn was_finished_by_release(&self, incident: &str) -> bool {
        let mark = self.undo(&format!("{RESCUE_PREFIX}{incident}"));
        let is_newer =
            |plan: &Plan| plan.incident == incident && self.stored.contains_key(&plan.id);
        // A plan without transactions may be the load or the TTL of this incident.
        let may_reopen = |plan: &Plan| {
            let is_unknown = plan.transactions.is_empty() && !self.stored.contains_key(&plan.id);
            plan.is_reverted && (plan.incident == incident || is_unknown)
                || plan.incident == incident && !is_unknown && self.has_undone_ddl_after(plan.first)
        };
        mark.is_some_and(|mark| mark.state == RescueState::Finished.text())
            && !self.all.iter().any(|plan| is_newer(plan) || may_reopen(plan))
    }

    /// Rows that 0.3.0 restored before a column was restored are missing their values in that
    /// column.
    fn has_undone_ddl_after(&self, first: CommitTs) -> bool {
        let mut ddls = self.undos.iter().filter_map(|undo| undo.id.strip_prefix(DDL_UNDO_PREFIX));
        ddls.any(|commit_ts| commit_ts.parse().is_ok_and(|at| CommitTs::new(at) > first))
    }

    /// Whether the last rescue of this incident left nothing unresolved.
    pub(crate) fn is_finished(&self, incident: &str) -> bool {
        let mark = self.undo(&format!("{RESCUE_PREFIX}{incident}"));
        mark.is_some_and(|mark| mark.state == RescueState::Finished.text())
            && !self.is_reverted(incident)
            && self
                .all
                .iter()
                .all(|plan| plan.incident != incident || !plan.is_reverted || plan.part.is_none())
            && (self.all.iter().any(|plan| plan.incident == incident)
                || self.was_finished_by_release(incident))
    }

    pub(crate) fn is_reverted(&self, incident: &str) -> bool {
        let whole = self.all.iter().filter(|plan| plan.incident == incident && plan.part.is_none());
        whole.map(|plan| plan.is_reverted).min().unwrap_or(false)
    }

    /// Whether the user has dismissed findings of a rescue of this whole incident.
    pub(crate) fn is_dismissed(&self, incident: &str) -> bool {
        let mut whole =
            self.all.iter().filter(|plan| plan.incident == incident && plan.part.is_none());
        whole.any(|plan| !plan.is_reverted && plan.dismissed.is_some())
    }

    /// Describes the rescues and reverts of the incident that begins at `first`.
    pub(crate) fn history(&self, first: CommitTs) -> Vec<String> {
        let mut lines = Vec::new();
        for plan in
            self.all.iter().filter(|plan| Incident::first_in_id(&plan.incident) == Some(first))
        {
            let part = plan.part.as_ref().map_or("it".to_owned(), ToString::to_string);
            for run in &plan.runs {
                let Some(undo) = self.undo(&run.id).filter(|undo| undo.has_changed_rows) else {
                    continue;
                };
                let fate = match (run.reverts, undo.has_rest) {
                    (true, true) => "was taken back in part",
                    (true, false) => "was taken back",
                    (false, _) => "has run",
                };
                lines.push((undo.planned_at, format!("a rescue of {part} {fate}")));
            }
        }
        lines.sort();
        lines.dedup_by(|next, last| next.1 == last.1);
        lines.into_iter().map(|(_, line)| line).collect()
    }
}

/// Maps each transaction in `range` that belongs to a plan to the first such plan.
pub(crate) async fn owners(
    session: &mut Session,
    range: Range,
) -> Result<HashMap<RecordId, String>> {
    let condition =
        format!("commit_ts > {} AND commit_ts <= {} ORDER BY plan", range.after, range.through);
    let mut stored = transactions_where(session, &condition).await?;
    // A later condition can only select a subset of one plan's transactions, so the largest plan is
    // the earliest.
    let mut sizes = HashMap::<String, usize>::new();
    stored.iter().for_each(|(_, plan)| *sizes.entry(plan.clone()).or_default() += 1);
    stored.sort_by_key(|(_, plan)| sizes[plan]);
    Ok(stored.into_iter().chain(released::read_claims(session).await?).collect())
}

async fn transactions_where(
    session: &mut Session,
    condition: &str,
) -> Result<Vec<(RecordId, String)>> {
    let parse = |row: Vec<Option<String>>| {
        let [commit, start, plan] = row.try_into().ok()?;
        let commit_ts = CommitTs::new(commit?.parse().ok()?);
        Some((RecordId { commit_ts, start_ts: StartTs::new(start?.parse().ok()?) }, plan?))
    };
    let rows = TRANSACTIONS
        .select(session, "commit_ts, start_ts, plan", &format!("WHERE {condition}"))
        .await?;
    let all = rows.into_iter().map(parse).collect::<Option<_>>();
    all.with_context(|| format!("{} has a damaged row", TRANSACTIONS.quoted(session)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frozen_plan_is_read_whole_and_keeps_its_id() {
        let text = include_str!("../../../../testdata/formats/rescue-plans-1.json");
        let frozen: serde_json::Value = serde_json::from_str(text).unwrap();
        let plan: Plan = serde_json::from_str(text).unwrap();
        assert_eq!(serde_json::to_value(&plan).unwrap(), frozen);
        assert_eq!(Plan::new(&plan.incident, plan.first, plan.part).id, plan.id);
    }
}
