//! Determines until when an incident can be undone.

use std::fmt;

use binlog_anomaly::damage::damaged_tables;
use binlog_anomaly::incidents::{HarmfulDdl, Incident};
use binlog_catalog::TableFilter;
use binlog_range::saved::SavedCopies;
use binlog_types::{Ts, local_time};

use crate::cluster::HeldVersions;

/// The data that expires first, and when.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Deadline {
    Binlogs(Ts),
    SavedCopy(Ts),
    Tikv(Ts),
    Passed,
}

impl Deadline {
    /// Returns `None` if the source does not report its retention.
    pub(crate) fn of(
        incident: &Incident,
        selected: &TableFilter,
        copies: &SavedCopies,
        held: HeldVersions,
        needs_tikv: bool,
    ) -> Option<Self> {
        let first = incident.first().ts();
        let losses = Vec::from_iter(
            incident.ddls.iter().filter(|harmful| has_lost_values(harmful, selected)),
        );
        let is_saved = |harmful: &&HarmfulDdl| {
            copies.of_job(harmful.ddl.job_id).any(|copy| copy.is_complete())
        };
        if needs_tikv || !losses.iter().all(is_saved) {
            return Some(if held.since < first {
                Deadline::Tikv(held.until)
            } else {
                Deadline::Passed
            });
        }
        let end = Ts::compose(first.physical().saturating_add(copies.retention_millis?), 0);
        Some(if losses.is_empty() { Deadline::Binlogs(end) } else { Deadline::SavedCopy(end) })
    }

    pub(crate) fn time(self) -> Option<String> {
        match self {
            Deadline::Binlogs(end) | Deadline::SavedCopy(end) | Deadline::Tikv(end) => {
                Some(local_time(end))
            }
            Deadline::Passed => None,
        }
    }
}

fn has_lost_values(harmful: &HarmfulDdl, selected: &TableFilter) -> bool {
    let tables = damaged_tables(&harmful.ddl, selected);
    harmful.loses_data && tables.iter().any(|one| one.damage.has_values(&one.before.table))
}

impl fmt::Display for Deadline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let condition = match self {
            Deadline::Binlogs(_) => "or as long as the pumps keep the binlogs",
            Deadline::SavedCopy(_) => "from a saved copy, unless -save-dropped runs out of space",
            Deadline::Tikv(_) => "while TiKV has the old rows",
            Deadline::Passed => {
                return f.write_str("TiKV has deleted the old rows, so this may need -full-backup");
            }
        };
        write!(f, "can be undone until {}, {condition}", self.time().unwrap_or_default())
    }
}
