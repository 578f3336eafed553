//! Finds the earlier rescues of an incident, and what `undo -of-undo` has done to them.
//!
//! The selection text of an undo tells what it belongs to. `testdata/formats/rescue-1-undos.json`
//! has frozen examples.

use std::collections::BTreeMap;

use binlog_catalog::internals::RESCUE_PREFIX;
use binlog_types::CommitTs;

use super::Run;
use super::incident::Incident;

/// The id of the mark of a stopped TTL is this text, followed by the commit_ts of its DDL.
pub const TTL_PREFIX: &str = "ttl-";

/// The undos that have changed rows in a database, and the marks of its rescues.
#[derive(Debug, Default)]
pub struct PastUndos(BTreeMap<String, PastUndo>);

/// A row of reparo's table of undos.
#[derive(Debug)]
pub struct PastUndo {
    /// What `-of-undo` takes.
    pub id: String,
    selection: String,
    /// The last transaction that it has undone. The mark of a TTL has its last delete.
    through: CommitTs,
    /// A mark has that of the last reversal which its rescue has made up for.
    pub planned_at: CommitTs,
    has_changed_rows: bool,
    /// It has skipped rows, or is interrupted.
    has_rest: bool,
    take_back: String,
}

/// All undos of one incident, oldest first.
#[derive(Debug)]
pub struct History<'a> {
    steps: Vec<Step<'a>>,
    mark: Option<&'a PastUndo>,
}

#[derive(Clone, Copy, Debug)]
struct Step<'a> {
    undo: &'a PastUndo,
    /// `None`: the whole incident.
    part: Option<&'a str>,
    is_of_load: bool,
    /// 0 for a rescue, 1 for its reversal, 2 for the reversal of that, and so on.
    depth: u32,
}

impl Step<'_> {
    fn repeats_the_mistake(&self) -> bool {
        self.depth % 2 == 1
    }
}

impl PastUndo {
    /// What [`PastUndo::of_row`] takes.
    pub const COLUMNS: [&str; 8] = [
        "id",
        "selection",
        "through_ts",
        "conflicts_through_ts",
        "done_changes",
        "total_changes",
        "skipped_changes",
        "take_back",
    ];
    /// In the selection text of a rescue, this precedes the id of the last reversal before it.
    pub const SINCE: &str = ", since the undo ";
    /// This precedes the chosen part, with which the text ends.
    pub const ONLY: &str = ", only ";

    /// `None`: the row is damaged.
    pub fn of_row(row: Vec<Option<String>>) -> Option<Self> {
        let [id, selection, through, planned_at, done, total, skipped, take_back] =
            row.try_into().ok()?;
        let done = done?;
        Some(PastUndo {
            id: id?,
            selection: selection?,
            through: CommitTs::new(through?.parse().ok()?),
            planned_at: CommitTs::new(planned_at?.parse().ok()?),
            has_changed_rows: done != "0",
            has_rest: total.is_some_and(|total| total != done)
                || skipped.is_some_and(|rows| rows != "0"),
            take_back: take_back?,
        })
    }

    /// Whether this is the mark of a TTL that was still deleting at `moment`.
    fn is_ttl_around(&self, moment: CommitTs) -> bool {
        let start = self.id.strip_prefix(TTL_PREFIX).and_then(|text| text.parse().ok());
        start.is_some_and(|start| CommitTs::new(start) < moment && moment <= self.through)
    }

    /// Reads the text that a rescue gives its undos.
    fn as_rescue_of(&self, incident: &Incident, ttl_ends: &[CommitTs]) -> Option<Step<'_>> {
        let (_, rest) = self.selection.split_once(", a rescue of ")?;
        let (_, rest) = rest.split_once(" transactions")?;
        let choice = rest.split(',').next().filter(|choice| !choice.is_empty());
        let part = rest.split_once(Self::ONLY).map(|(_, part)| part);
        if ttl_ends.contains(&self.through) {
            return Some(Step { undo: self, part, is_of_load: false, depth: 0 });
        }
        // With another -start or -stop, a loop has another first or last member.
        let start = format!("after {},", incident.first().ts().prev());
        let is_own = choice == incident.run.choice.as_deref()
            && (self.selection.starts_with(&start) || incident.has_member(self.through));
        is_own.then_some(Step { undo: self, part, is_of_load: !incident.ddls.is_empty(), depth: 0 })
    }
}

impl PastUndos {
    /// Adds a row, or a newer version of it.
    pub fn add(&mut self, undo: PastUndo) {
        let is_mark = undo.id.starts_with(RESCUE_PREFIX) || undo.id.starts_with(TTL_PREFIX);
        if undo.has_changed_rows || is_mark {
            self.0.insert(undo.id.clone(), undo);
        }
    }

    /// Whether no undo or rescue is known.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The commands that take back the runs with this selection text, newest first.
    pub fn take_back_commands(&self, selection: &str) -> Vec<&str> {
        let mut own = Vec::from_iter(self.0.values().filter(|undo| undo.selection == selection));
        own.sort_by_key(|undo| undo.planned_at);
        let commands = own.iter().rev().map(|undo| undo.take_back.as_str());
        commands.filter(|line| !line.is_empty()).collect()
    }

    /// `incident` may be a part of the one with this id.
    pub fn of(&self, id: &str, incident: &Incident) -> History<'_> {
        // The deletes of a TTL are no members of their incident.
        let ttl_ids = incident.ddls.iter().map(|one| format!("{TTL_PREFIX}{}", one.ddl.commit_ts));
        let ttl_ends = Vec::from_iter(ttl_ids.filter_map(|id| Some(self.0.get(&id)?.through)));
        let steps = self.steps(incident, &ttl_ends);
        History { steps, mark: self.0.get(&format!("{RESCUE_PREFIX}{id}")) }
    }

    /// The undos that may have taken back changes of `run`, which `incident` has made. With
    /// capture, each job of a TTL is an incident, and the TTL's DDL is one that has them all.
    pub fn related_to(&self, incident: &Incident, run: &Run) -> History<'_> {
        let ttl_ends: Vec<CommitTs> = if incident.ddls.is_empty() {
            let marks = self.0.values().filter(|mark| mark.is_ttl_around(incident.first()));
            marks.map(|mark| mark.through).collect()
        } else {
            run.records.iter().map(|record| record.commit_ts).collect()
        };
        History { steps: self.steps(incident, &ttl_ends), mark: None }
    }

    fn steps(&self, incident: &Incident, ttl_ends: &[CommitTs]) -> Vec<Step<'_>> {
        let rescues = self.0.values().filter_map(|one| one.as_rescue_of(incident, ttl_ends));
        let mut open = Vec::from_iter(rescues);
        let mut steps = Vec::new();
        while let Some(step) = open.pop() {
            let ending = format!(", changes of the undo {}", step.undo.id);
            let reversals = self.0.values().filter(|other| other.selection.ends_with(&ending));
            open.extend(reversals.map(|undo| Step { undo, depth: step.depth + 1, ..step }));
            steps.push(step);
        }
        steps.sort_by_key(|step| (step.undo.planned_at, step.depth, &step.undo.id));
        steps
    }
}

impl History<'_> {
    /// The newest `-of-undo`, in either direction.
    pub fn last_reversal(&self) -> Option<&PastUndo> {
        self.steps.iter().rfind(|step| step.depth > 0).map(|step| step.undo)
    }

    /// Whether no rescue has finished the incident since its last reversal.
    pub fn is_reopened(&self) -> bool {
        let closed_at = self.mark.map(|mark| mark.planned_at);
        self.last_reversal().is_some_and(|reversal| closed_at < Some(reversal.planned_at))
    }

    /// If a reversal has inserted loaded rows again: the command that takes it back.
    pub fn command_against_load(&self) -> Option<&str> {
        let is_reversed =
            |id: &str| self.steps.iter().any(|other| other.undo.selection.ends_with(id));
        let mut loads = self.steps.iter().filter(|one| one.is_of_load && one.repeats_the_mistake());
        loads.rfind(|one| !is_reversed(&one.undo.id)).map(|step| step.undo.take_back.as_str())
    }

    /// The ids of the undos that have made the mistake again.
    pub fn reversals(&self) -> Vec<String> {
        let steps = self.steps.iter().filter(|step| step.repeats_the_mistake());
        steps.map(|step| step.undo.id.clone()).collect()
    }

    /// The ids of the other undos, except for those with this selection text.
    pub fn rescues_besides(&self, selection: &str) -> Vec<String> {
        let rescues = self.steps.iter().filter(|step| !step.repeats_the_mistake());
        let others = rescues.filter(|step| step.undo.selection != selection);
        others.map(|step| step.undo.id.clone()).collect()
    }

    /// Tells the user what has happened.
    pub fn lines(&self) -> Vec<String> {
        let line = |step: &Step<'_>| {
            let fate = match (step.repeats_the_mistake(), step.undo.has_rest) {
                (true, true) => "was taken back in part",
                (true, false) => "was taken back",
                (false, _) => "has run",
            };
            format!("a rescue of {} {fate}", step.part.unwrap_or("it"))
        };
        let mut lines = Vec::from_iter(self.steps.iter().map(line));
        lines.dedup();
        lines
    }
}
