//! The options that, together with a row's history, determine whether and how `reparo undo`
//! restores it. A *unit* is a set of rows that are restored together or not at all, and the
//! *digest* is the hash by which a resumed undo verifies that it has the same plan.

use binlog_selection::request::undo_options::UndoOptions;

/// The versions of the planner. An interrupted undo stores only the number of completed steps, so
/// it must resume with the planner that started it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum PlanVersion {
    /// For a table copy, which has no conflicts and needs no schedule.
    TableCopy,
    /// Version 1 of the digest. It keeps only the net change of each row.
    NetChanges,
    /// Version 2 of the digest. It plans each row independently.
    Rows,
    /// Version 3 of the digest, used by all new undos.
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

    /// There is no database to check whether a unique value is free, so the binlogs are used
    /// instead.
    pub(crate) checks_unique_values: bool,
}

impl Rules {
    pub(crate) fn has_units(self) -> bool {
        self.planner == PlanVersion::Units
    }
}
