//! What decides about a row, besides its history.

use binlog_task::request::undo_options::UndoOptions;

/// The ways to plan. An interrupted undo knows only how many of its steps are done. So it must
/// resume with the planner that began it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum PlanVersion {
    /// For the copy of a table, which has no conflicts and needs no schedule.
    TableCopy,
    /// Version 1 of the digest. It keeps only the net change of each row.
    NetChanges,
    /// Version 2 of the digest. It decides about each row alone.
    Rows,
    /// Version 3 of the digest, for each new undo.
    #[default]
    Units,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rules {
    pub(crate) planner: PlanVersion,
    pub(crate) options: UndoOptions,
    pub(crate) overwrite_conflicts: bool,
    /// Skip rows that change while the undo runs.
    pub(crate) skip_conflicts: bool,
    /// This undo has run before, and the binlogs do not show all that it did.
    pub(crate) has_unseen_run: bool,

    /// No database tells whether a unique value is free, so the binlogs must.
    pub(crate) checks_unique_values: bool,
}

impl Rules {
    pub(crate) fn has_units(self) -> bool {
        self.planner == PlanVersion::Units
    }
}
