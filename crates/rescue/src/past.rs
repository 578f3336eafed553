//! Finds the earlier rescues of an incident, and what `undo -of-undo` has done to them.

use anyhow::{Context as _, Result};
use binlog_accidents::incidents::Incident;
use binlog_catalog::internals::RESCUE_PREFIX;
use binlog_database::Session;
use binlog_task::RescueRules;
use binlog_task::bookkeeping::own_tables::UNDO;
use binlog_types::CommitTs;

/// In the selection text of a rescue, this precedes the id of the last reversal before it.
pub(crate) const SINCE: &str = ", since the undo ";
/// This precedes the chosen part, with which the text ends.
pub(crate) const ONLY: &str = ", only ";

/// The undos that have changed rows in a database, and the marks of its rescues.
#[derive(Debug, Default)]
pub(crate) struct PastUndos(Vec<PastUndo>);

#[derive(Debug)]
struct PastUndo {
    id: String,
    selection: String,
    /// The last transaction that it has undone.
    through: CommitTs,
    /// A mark has that of the last reversal which its rescue has made up for.
    planned_at: CommitTs,
    take_back: String,
}

/// All undos of one incident, oldest first.
pub(crate) struct History<'a> {
    steps: Vec<Step<'a>>,
    mark: Option<&'a PastUndo>,
}

#[derive(Clone, Copy)]
struct Step<'a> {
    undo: &'a PastUndo,
    /// `None`: the whole incident.
    part: Option<&'a str>,
    /// 0 for a rescue, 1 for its reversal, 2 for the reversal of that, and so on.
    depth: u32,
}

impl Step<'_> {
    fn repeats_the_mistake(&self) -> bool {
        self.depth % 2 == 1
    }
}

impl PastUndo {
    fn of_row(row: Vec<Option<String>>) -> Option<Self> {
        let [id, selection, through, planned_at, take_back] = row.try_into().ok()?;
        Some(PastUndo {
            id: id?,
            selection: selection?,
            through: CommitTs::new(through?.parse().ok()?),
            planned_at: CommitTs::new(planned_at?.parse().ok()?),
            take_back: take_back?,
        })
    }

    /// Reads the text that `plan` gives its undos.
    fn as_rescue_of(&self, incident: &Incident) -> Option<Step<'_>> {
        let (_, rest) = self.selection.split_once(", a rescue of ")?;
        let (_, rest) = rest.split_once(" transactions")?;
        let choice = rest.split(',').next().filter(|choice| !choice.is_empty());
        let part = rest.split_once(ONLY).map(|(_, part)| part);
        // With another -start or -stop, a loop has another first or last member.
        let start = format!("after {},", incident.first().ts().prev());
        let is_own = choice == incident.run.choice.as_deref()
            && (self.selection.starts_with(&start) || incident.has_member(self.through));
        is_own.then_some(Step { undo: self, part, depth: 0 })
    }
}

impl PastUndos {
    pub(crate) async fn read(session: &mut Session) -> Result<Self> {
        let columns = "id, selection, through_ts, conflicts_through_ts, take_back";
        let wanted = format!(
            "WHERE done_changes > 0 OR id LIKE '{RESCUE_PREFIX}%' ORDER BY conflicts_through_ts"
        );
        let rows = UNDO.select(session, columns, &wanted).await?;
        let undos: Option<Vec<_>> = rows.into_iter().map(PastUndo::of_row).collect();
        Ok(PastUndos(undos.with_context(|| format!("{} has a damaged row", UNDO.quoted(session)))?))
    }

    /// The commands that take back the runs with this selection text, newest first.
    pub(crate) fn take_back_commands(&self, selection: &str) -> Vec<&str> {
        let own = self.0.iter().rev().filter(|undo| undo.selection == selection);
        own.map(|undo| undo.take_back.as_str()).filter(|line| !line.is_empty()).collect()
    }

    /// `incident` may be a part of the one with this id.
    pub(crate) fn of(&self, id: &str, incident: &Incident) -> History<'_> {
        let mut open = Vec::from_iter(self.0.iter().filter_map(|one| one.as_rescue_of(incident)));
        let mut steps = Vec::new();
        while let Some(step) = open.pop() {
            let ending = format!(", changes of the undo {}", step.undo.id);
            let reversals = self.0.iter().filter(|other| other.selection.ends_with(&ending));
            open.extend(reversals.map(|undo| Step { undo, depth: step.depth + 1, ..step }));
            steps.push(step);
        }
        steps.sort_by_key(|step| (step.undo.planned_at, step.depth, &step.undo.id));
        let mark = format!("{RESCUE_PREFIX}{id}");
        History { steps, mark: self.0.iter().find(|one| one.id == mark) }
    }
}

impl History<'_> {
    fn last_reversal(&self) -> Option<&PastUndo> {
        self.steps.iter().rfind(|step| step.depth > 0).map(|step| step.undo)
    }

    pub(crate) fn last_reversal_id(&self) -> Option<&str> {
        self.last_reversal().map(|reversal| reversal.id.as_str())
    }

    /// Whether no rescue has finished the incident since its last reversal.
    pub(crate) fn is_reopened(&self) -> bool {
        let closed_at = self.mark.map(|mark| mark.planned_at);
        self.last_reversal().is_some_and(|reversal| closed_at < Some(reversal.planned_at))
    }

    /// Notes that the rescue `id` has made up for all these reversals.
    pub(crate) async fn close(&self, session: &mut Session, id: &str) -> Result<()> {
        let Some(reversal) = self.last_reversal() else { return Ok(()) };
        let sql = format!(
            "UPDATE {} SET conflicts_through_ts = {} WHERE id = '{RESCUE_PREFIX}{id}'",
            UNDO.quoted(session),
            reversal.planned_at
        );
        session.execute_with_retry(&sql).await?;
        Ok(())
    }

    /// The command that takes a reversal back, if there is one that nobody has taken back.
    pub(crate) fn repeating_command(&self) -> Option<&str> {
        let is_reversed =
            |id: &str| self.steps.iter().any(|other| other.undo.selection.ends_with(id));
        let standing =
            self.steps.iter().rfind(|one| one.repeats_the_mistake() && !is_reversed(&one.undo.id));
        standing.map(|step| step.undo.take_back.as_str())
    }

    /// Tells the undo with this selection text what the others have done.
    pub(crate) fn rules_for(&self, selection: &str) -> RescueRules {
        let mut rules = RescueRules::default();
        for step in self.steps.iter().filter(|step| step.undo.selection != selection) {
            if step.repeats_the_mistake() {
                rules.reversals.push(step.undo.id.clone());
            } else {
                rules.other_rescues.push(step.undo.id.clone());
            }
        }
        rules
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let line = |step: &Step<'_>| {
            let fate = if step.repeats_the_mistake() { "was taken back" } else { "has run" };
            format!("a rescue of {} {fate}", step.part.unwrap_or("it"))
        };
        let mut lines = Vec::from_iter(self.steps.iter().map(line));
        lines.dedup();
        lines
    }
}
