//! What the undo of a DDL does differently in a rescue.

use std::collections::BTreeMap;

use binlog_catalog::internals::QualifiedName;

/// One call in a rescue. It also fills a table or a column that has taken the name of a dropped
/// one, and lets a required column return as nullable.
#[derive(Clone, Debug, Default)]
pub struct RescueStep {
    /// Where the call ends.
    pub goal: Goal,
    /// The tables whose old rows get new ids if newer rows have theirs, as `DB.TABLE`.
    pub new_ids: Vec<String>,
    /// The columns whose newer values are right, as `DB.TABLE.COLUMN`.
    pub keep_newer: Vec<String>,
    /// The ids below these belong to rows that other DDLs have removed. The names are folded.
    pub next_ids: BTreeMap<QualifiedName, u64>,
    /// An earlier call has raised the id counters, such as AUTO_INCREMENT.
    pub has_counters: bool,
}

/// How far a [`RescueStep`] goes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Goal {
    /// The side tables have the old rows.
    Copy,
    /// The tables, partitions and columns exist, and hand out no old ids.
    Definitions,
    /// The rows that still wait are back, and then the indexes.
    #[default]
    Rows,
}
