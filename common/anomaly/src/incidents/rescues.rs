//! Tracks which incidents `reparo rescue` has repaired, for readers that have only the binlogs. A
//! rescue records its state in *marker rows*, whose changes appear in the binlogs.

use std::collections::HashMap;

use binlog_catalog::Transaction;
use binlog_catalog::undo_marks::UndoMark;

/// The ID in a rescue's marker row is this prefix, followed by the ID of its incident.
pub const RESCUE_PREFIX: &str = "rescue-";
/// The prefix of the marker IDs of the transactions that write a rescue's rows.
pub const RUN_PREFIX: &str = "run-";
/// Release 0.3.0 wrote such rows with an undo whose selection text contains this string.
pub const RELEASED_RUN: &str = ", a rescue of ";
/// The selection text of an `undo -of-undo` ends with this string, followed by the ID.
pub const OF_UNDO: &str = ", changes of the undo ";

/// The progress of an incident's rescue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RescueState {
    /// It is running, was interrupted, or left something unresolved.
    Begun,
    /// It has restored everything.
    Finished,
    /// It has been reverted.
    Reverted,
}

impl RescueState {
    /// The state as stored in the marker row.
    pub fn text(self) -> &'static str {
        match self {
            RescueState::Begun => "rescuing",
            RescueState::Finished => "rescued",
            RescueState::Reverted => "reverted",
        }
    }

    /// Parses the incident ID and the state from a rescue's marker row.
    pub(super) fn of(mark: UndoMark<'_>) -> Option<(&str, Self)> {
        let mut all = [Self::Begun, Self::Finished, Self::Reverted].into_iter();
        mark.id.strip_prefix(RESCUE_PREFIX).zip(all.find(|state| state.text() == mark.state))
    }
}

#[derive(Debug, Default)]
pub(super) struct Rescues {
    /// By incident, oldest first.
    states: HashMap<String, Vec<RescueState>>,
    /// The incidents of the last command. Only one runs at a time.
    current: Vec<String>,
    /// The incidents of each run.
    runs: HashMap<String, Vec<String>>,
}

impl Rescues {
    pub(super) fn add(&mut self, txn: &Transaction) {
        for (at, (incident, state)) in UndoMark::of(txn).filter_map(RescueState::of).enumerate() {
            self.current.truncate(at);
            self.current.push(incident.to_owned());
            self.set(incident, state);
        }
        for mark in UndoMark::of(txn) {
            if self.runs.contains_key(mark.id) || mark.text("done_changes").as_deref() == Some("0")
            {
                continue;
            }
            let selection = mark.text("selection").unwrap_or_default();
            let reversed = selection.rsplit_once(OF_UNDO).and_then(|(_, run)| self.runs.get(run));
            if let Some(incidents) = reversed.cloned() {
                incidents.iter().for_each(|incident| self.set(incident, RescueState::Reverted));
                self.runs.insert(mark.id.to_owned(), incidents);
            } else if mark.id.starts_with(RUN_PREFIX) || selection.contains(RELEASED_RUN) {
                self.runs.insert(mark.id.to_owned(), self.current.clone());
            }
        }
    }

    fn set(&mut self, incident: &str, state: RescueState) {
        let states = self.states.entry(incident.to_owned()).or_default();
        states.push(state);
        states.dedup();
    }

    pub(super) fn states(&self, incident: &str) -> &[RescueState] {
        self.states.get(incident).map_or(&[], Vec::as_slice)
    }
}
