//! One incident in the list that `reparo rescue` prints, as text or JSON, with the command that
//! rescues it.
//!
//! An *incident* consists of the transactions and DDLs of one mistake, and a *rescue* undoes it.

use std::fmt;

use binlog_anomaly::Undone;
use binlog_anomaly::incidents::Incident;
use binlog_inspect::incidents::{details, incident_json, title, title_with_suffix};
use binlog_render::masks::Masks;
use binlog_txn_correlation::GroupId;
use serde_json::{Value, json};

use super::deadline::Deadline;

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) incident: Incident,
    /// Its rescues so far.
    pub(super) history: Vec<String>,
    /// Whether `-dismiss` has closed it despite the problems (*findings*) in its final report, so
    /// that some rows may still be damaged.
    pub(super) is_dismissed: bool,
    /// Its tables that the user has not selected.
    pub(super) left_out: Vec<String>,
    pub(super) author: Option<String>,
    pub(super) deadline: Option<Deadline>,
    pub(super) command: String,
}

impl Entry {
    /// Whether it has not been fully undone.
    pub(super) fn is_open(&self) -> bool {
        self.incident.undone != Undone::Yes
    }

    pub(super) fn title(&self) -> String {
        title_of(&self.incident, self.is_dismissed)
    }

    pub(super) fn to_json(&self, masks: &Masks) -> Value {
        let mut object = incident_json(&self.incident, masks);
        object["history"] = json!(self.history);
        object["dismissed"] = json!(self.is_dismissed);
        object["author"] = json!(self.author);
        object["rescue"] = json!(self.is_open().then_some(&self.command));
        object["undoable_until"] = json!(self.deadline.and_then(Deadline::time));
        object
    }

    /// Writes the entry as text. `is_ordinary` is true for the groups of other transactions that
    /// are listed after the incidents, which may be normal workload.
    pub(super) fn write(
        &self,
        f: &mut fmt::Formatter<'_>,
        is_ordinary: bool,
        masks: &Masks,
    ) -> fmt::Result {
        writeln!(f, "{}", self.title())?;
        if self.is_open() {
            for line in details(&self.incident, masks) {
                writeln!(f, "  {line}")?;
            }
            if let Some(warning) = warning_of_choice(&self.incident) {
                writeln!(f, "  {warning}")?;
            } else if let rows @ 1.. = self.incident.run.matching_rows {
                writeln!(f, "  -where selects {rows} of its changed rows")?;
            }
            if !self.incident.ddls.is_empty() && !self.left_out.is_empty() {
                writeln!(f, "  the command leaves out {}", self.left_out.join(", "))?;
            }
            self.history.iter().try_for_each(|line| writeln!(f, "  {line}"))?;
            if let Some(author) = &self.author {
                writeln!(f, "  run by {author}")?;
            }
            if let Some(deadline) = self.deadline {
                writeln!(f, "  {deadline}")?;
            }
            match is_ordinary {
                // A script that appends -yes to each command must not revert normal workload.
                true => writeln!(f, "  its plan: {} -dry-run", self.command)?,
                false => writeln!(f, "    {}", self.command)?,
            }
        }
        writeln!(f)
    }
}

/// The title of an incident. A dismissed incident is shown as closed rather than undone.
pub(crate) fn title_of(incident: &Incident, is_dismissed: bool) -> String {
    match is_dismissed {
        true => title_with_suffix(incident, " (closed, with dismissed findings)"),
        false => title(incident),
    }
}

/// Warns that rescuing the transactions selected by `-where` also reverts rows that do not match
/// it.
pub(crate) fn warning_of_choice(incident: &Incident) -> Option<String> {
    let run = &incident.run;
    (run.choice.is_some() && GroupId::parse(&incident.id()).is_none()).then(|| {
        format!(
            "only -where has chosen these transactions, by {} of their {} changed rows. The rescue \
             undoes ALL their changes",
            run.matching_rows,
            run.rows.values().sum::<u64>()
        )
    })
}
