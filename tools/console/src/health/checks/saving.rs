//! Checks that a pump saves copies of the data that DDLs remove.

use std::time::Duration;

use binlog_saved_copies::{State as CopyState, describe_state};
use binlog_types::Ts;

use crate::health::finding::Findings;
use crate::health::finding::Severity::{Note, Warning};
use crate::health::state::{Pump, State};
use crate::health::words::time_text;

/// How long a lost copy is worth a finding.
const DAY: Duration = Duration::from_hours(24);
const MAX_NAMED: usize = 5;

pub(super) fn check(state: &State, pump: &Pump, findings: &mut Findings<'_>) {
    if let Some(problem) = &pump.saving_problem {
        let text = format!("It cannot save what DDLs remove: {problem}.");
        let advice = "It keeps trying. If DATA-DIR/dropped is damaged, move that folder away. That \
                      gives up the copies in it.";
        findings.add(Warning, "saved-copies", text, advice);
    }
    let mut others = state.pumps.iter().filter_map(|node| node.server.answer.given());
    if !pump.saves_dropped && !state.captures() && others.any(|other| other.saves_dropped) {
        let text = "It does not save what DDLs remove, and TiDB sends each DDL to only one pump.";
        findings.add(Warning, "saved-copies", text, "Give it -save-dropped, as the others have.");
    }
    let rescue = "If the DDL was a mistake, run `reparo rescue -live mysql://USER@HOST:PORT` now: \
                  TiKV may still have the data.";
    let enlarge = "To keep repeated copies, raise -save-dropped.";
    for (fate, severity, advice) in
        [(CopyState::GivenUp, Warning, rescue), (CopyState::Evicted, Note, enlarge)]
    {
        let mut lost = Vec::from_iter(pump.saved_copies.iter().rev());
        lost.retain(|copy| copy.state() == fate && state.age(Ts::new(copy.ended_ts)) < DAY);
        let mut sentences = Vec::from_iter(lost.iter().take(MAX_NAMED).map(|copy| {
            let time = time_text(Ts::new(copy.commit_ts));
            format!("Its copy of {} from {time} {}.", copy.subject, describe_state(copy))
        }));
        if lost.len() > MAX_NAMED {
            sentences.push(format!("Its page /saved has {} more.", lost.len() - MAX_NAMED));
        }
        if !lost.is_empty() {
            findings.add(severity, "saved-copies", sentences.join(" "), advice);
        }
    }
}
