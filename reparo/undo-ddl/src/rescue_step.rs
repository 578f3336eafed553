//! How a DDL undo behaves differently as part of a *rescue*: a run of `reparo rescue`, which
//! reverts all transactions and DDLs of one incident.

use std::collections::BTreeMap;

use binlog_catalog::names::QualifiedName;

/// One DDL undo call within a rescue. Unlike a plain undo, it also fills a table or column that has
/// reused the name of a dropped one, and may re-add a required column as nullable.
#[derive(Clone, Debug, Default)]
pub struct RescueStep {
    /// The stage after which the call returns.
    pub goal: Goal,
    /// The tables whose old rows get new IDs if newer rows have reused theirs, as `DB.TABLE`.
    pub new_ids: Vec<String>,
    /// The columns whose newer values are correct, as `DB.TABLE.COLUMN`.
    pub keep_newer: Vec<String>,
    /// IDs below these values belong to rows that other DDLs removed. The names are case-folded.
    pub next_ids: BTreeMap<QualifiedName, u64>,
    /// An earlier call has raised the id counters, such as AUTO_INCREMENT.
    pub has_counters: bool,
}

/// How far a [`RescueStep`] goes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Goal {
    /// The side tables have the old rows.
    Copy,
    /// The tables, partitions and columns exist, and no longer allocate old IDs.
    Definitions,
    /// The remaining rows have been restored, followed by the indexes.
    #[default]
    Rows,
}
