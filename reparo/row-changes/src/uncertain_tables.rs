//! Finds the tables whose selected changes may differ from what the upstream executed.
//!
//! The interpreter flags a table if it had to guess the effect of a write during a DDL, for example
//! whether a row went into a dropped partition. An undo or a rescue of that write inherits the guess.

use std::collections::HashMap;

use binlog_catalog::TableRef;
use binlog_types::{CommitTs, Doubt, DoubtCause, TableId};

/// The last selected change of each table.
#[derive(Debug, Default)]
pub struct UncertainTables {
    last_selected: HashMap<TableId, (TableRef, CommitTs)>,
}

impl UncertainTables {
    /// Records a selected change.
    pub fn add_selected(&mut self, table: &TableRef, commit_ts: CommitTs) {
        let entry = self.last_selected.entry(table.table.id);
        entry.or_insert_with(|| (table.clone(), commit_ts)).1 = commit_ts;
    }

    /// Whether the suspect flag `doubt` may affect a selected change. A batch carries one flag for
    /// consecutive uncertain writes to a table, with the timestamp of the first, so call this after
    /// processing the batch's events.
    ///
    /// The interpreter may have discarded every row of that first write, so the caller indicates
    /// whether its transaction is selected.
    pub fn is_affected_by(&self, doubt: &Doubt, is_first_write_selected: bool) -> bool {
        // A suspect flag that waits for a job is about the order in which a replica applies rows
        // and DDL.
        if doubt.cause != DoubtCause::DdlUnderWrites || doubt.after_job.is_some() {
            return false;
        }
        is_first_write_selected
            || self.last_selected.values().any(|(table, commit_ts)| {
                let is_same_table =
                    *table.schema == *doubt.database && table.table.name == doubt.table;
                *commit_ts == doubt.since || is_same_table && *commit_ts > doubt.since
            })
    }
}
