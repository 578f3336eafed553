//! A row's current state, its target state, and whatever prevents it from reaching that state.
//!
//! A rescue [`Plan`](crate::Plan) labels some changes as *mistakes*. All other changes are *kept*.
//! The *target* is the state that the row would have without the mistakes. A *side table* stages
//! the old rows during the undo of a DDL.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::RangeInclusive;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Row, Table, TableRef};
use binlog_row_changes::guarded_change::{Guard, GuardedChange};
use binlog_row_changes::split_updates::Link;
use binlog_types::{CommitTs, local_time};

use crate::inputs::PlanSet;

/// One keyed row, or several identical keyless rows. All images have the current columns, and are
/// `None` if the row does not exist at that point.
#[derive(Clone, Debug)]
pub struct Target {
    /// The current table definition.
    pub table: TableRef,
    /// The row at the end of the history.
    pub now: Option<Row>,
    /// The row without the mistakes. Values with a conflict stay as the kept change left them.
    pub wanted: Option<Row>,
    /// The row before the first mistake.
    pub original: Option<Row>,
    /// The row after the last mistake.
    pub damaged: Option<Row>,
    /// The number of identical rows, which can exceed 1 only in a keyless table.
    pub copies: u64,
    /// How the row gets from `now` to `wanted`.
    pub fate: Fate,
    /// Why `wanted` still has a mistake of one of this command's plans.
    pub conflict: Option<Conflict>,
    /// Why a row that a mistake has deleted would be gone anyway.
    pub removal: Option<Removal>,
    /// The side table rows that become obsolete once the row has reached its target.
    pub old_rows: Vec<OldRow>,
    /// The offsets of the columns whose conflicts were resolved by an answer.
    pub answered: Vec<usize>,
    /// The columns of `answered` that are counters.
    pub counters: Vec<usize>,
    /// A kept change happened to write the target value.
    pub is_reset_by_others: bool,
    /// The columns in which that may be a counter returning to its old value by coincidence, as
    /// `DB.TABLE.COLUMN`.
    pub reset_numbers: BTreeSet<String>,
    /// Why a column may be wrong even though the row is at its target. Each text completes "These
    /// rows…".
    pub stale_columns: Vec<String>,
    /// A referential action has changed `wanted`.
    pub follows_parent: bool,
    /// The row exists only because the table was mistakenly dropped and reloaded, for example from
    /// a dump. The dropped table did not contain it.
    pub exists_only_in_reload: bool,
    /// One of its mistakes is among [`Plan::inferred`](crate::Plan::inferred).
    pub is_inferred: bool,
    /// Rows with a common link may be the halves of an update: a delete of the old row and an
    /// insert of the new one.
    pub links: Vec<Link>,
    /// The plans that label a change of this row as a mistake.
    pub plans: PlanSet,
    pub(crate) past: Past,
}

/// The part of a row's history that the cross-row constraint check needs. Times are TSOs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Past {
    /// The interval from the first mistake until the row last returned to its target.
    pub(crate) wrong: Option<RangeInclusive<u64>>,
    /// A mistake has deleted the row, and no kept change has written it since.
    pub(crate) was_away: bool,
    /// A kept change has removed or replaced this half of an update, or the other half is kept.
    pub(crate) is_torn: bool,
    /// The commit_ts of the last kept change.
    pub(crate) written_at: u64,
    /// The row before its first kept update.
    pub(crate) before_updates: Option<Row>,
    pub(crate) deletion: Option<Deletion>,
    /// The delete of the previous row with this key.
    pub(crate) predecessor: Option<Deletion>,
    /// The target that cannot be restored because another row holds its key, and the time at which
    /// that row took it.
    pub(crate) displaced: Option<(Row, u64)>,
}

/// The kept delete of a row.
#[derive(Clone, Debug)]
pub(crate) struct Deletion {
    pub(crate) row: Row,
    /// The transaction's start_ts through its commit_ts. The cascade misses a child that is
    /// restored during this interval.
    pub(crate) time: RangeInclusive<u64>,
    /// The row may have moved to another key.
    pub(crate) may_move: bool,
}

/// What happens to a row next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It is already at its target.
    Stays,
    /// The guarded writer changes it.
    Write,
    /// Its history consists only of a DDL, so the undo of that DDL moves it out of its side table.
    Move,
    /// It is blocked, and is left unchanged.
    Left(Obstacle),
}

/// Why a row cannot change.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum Obstacle {
    Definition(String),
    OtherHalf,
    ValueTaken { index: String, holder: String },
    IdTaken { holder: String },
    NoParent { key: String, parent: String },
    HasChild { key: String, child: String },
}

/// A kept change that is inconsistent with the history once the mistakes are removed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum Conflict {
    Written(Vec<Question>),
    Deleted(Vec<Question>),
    KeyTaken,
    InsertInUse,
    Moved,
    EqualRow(Question),
}

/// A column with a conflict that an answer would resolve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// `DB.TABLE.COLUMN`, using the names at the time of the mistake.
    pub column: String,
    /// If false, only `-keep-newer` resolves the conflict.
    pub may_be_counter: bool,
}

/// The pseudo-column used in questions about identical rows of a keyless table. The number of
/// copies behaves like a counter, unless it was repaired manually.
pub fn whole_rows_of(table: &QualifiedName) -> String {
    format!("{table}.*")
}

/// A kept change that would have removed a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Removal {
    /// The delete of its parent.
    Cascade,
    /// A DROP or a TRUNCATE.
    Ddl(CommitTs),
}

/// A row that is still in a side table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OldRow {
    /// The index into [`Inputs::copies`](crate::Inputs::copies).
    pub copy: usize,
    /// Its row number in the side table.
    pub number: u64,
    /// If false, it holds only some columns of a row that the DDL left in its table.
    pub is_whole: bool,
    /// The row has not been rejected or held back.
    pub is_untried: bool,
}

impl Target {
    pub(crate) fn new(table: &TableRef, now: Option<Row>, wanted: Option<Row>) -> Self {
        let is_there = is_as_wanted(&table.table, now.as_ref(), wanted.as_ref());
        Target {
            table: table.clone(),
            now,
            wanted,
            original: None,
            damaged: None,
            copies: 1,
            fate: if is_there { Fate::Stays } else { Fate::Write },
            conflict: None,
            removal: None,
            old_rows: Vec::new(),
            answered: Vec::new(),
            counters: Vec::new(),
            is_reset_by_others: false,
            reset_numbers: BTreeSet::new(),
            stale_columns: Vec::new(),
            follows_parent: false,
            exists_only_in_reload: false,
            is_inferred: false,
            links: Vec::new(),
            plans: PlanSet::new(),
            past: Past::default(),
        }
    }

    /// The change from `now` to `wanted`.
    pub fn change(&self) -> GuardedChange {
        let is_update = self.now.is_some() && self.wanted.is_some();
        GuardedChange {
            table: self.table.clone(),
            expected: self.now.clone(),
            wanted: self.wanted.clone(),
            copies: self.copies,
            guard: if is_update { Guard::Columns } else { Guard::Row },
        }
    }

    /// An image with the row's key.
    pub fn any_image(&self) -> Option<&Row> {
        let images = [&self.original, &self.damaged, &self.wanted, &self.now];
        images.into_iter().flatten().next().or(self.past.deletion.as_ref().map(|one| &one.row))
    }

    /// Why the row still contains a mistake after the rescue, or `None` if it does not.
    pub fn why_not_restored(&self) -> Option<String> {
        match &self.fate {
            Fate::Left(obstacle) => Some(obstacle.to_string()),
            _ => self.conflict.as_ref().map(ToString::to_string),
        }
    }

    /// Whether the row has no mistake of its own, and changes only to follow its parent's key.
    pub fn is_only_a_child(&self) -> bool {
        self.follows_parent && self.original.is_none() && self.damaged.is_none()
    }

    /// Why the row may be wrong even at its target. Each text completes "These rows…".
    pub fn suspicions(&self) -> impl Iterator<Item = String> {
        let numbers = self
            .reset_numbers
            .iter()
            .map(|column| format!("may have the old {column} again by chance"));
        numbers.chain(self.stale_columns.iter().cloned()).filter(|_| self.wanted.is_some())
    }

    /// The columns about which only the user can decide.
    pub fn questions(&self) -> &[Question] {
        match &self.conflict {
            Some(Conflict::Written(questions) | Conflict::Deleted(questions)) => questions,
            Some(Conflict::EqualRow(question)) => std::slice::from_ref(question),
            _ => &[],
        }
    }
}

/// The offsets of the writable columns in which `row` differs from a known value of `wanted`.
pub(crate) fn differences<'a>(
    table: &'a Table,
    row: &'a Row,
    wanted: &'a Row,
) -> impl Iterator<Item = usize> + 'a {
    (0..table.columns.len()).filter(|&at| {
        wanted[at].is_some() && row[at] != wanted[at] && table.columns[at].is_writable()
    })
}

pub(crate) fn is_as_wanted(table: &Table, row: Option<&Row>, wanted: Option<&Row>) -> bool {
    match (row, wanted) {
        (Some(row), Some(wanted)) => differences(table, row, wanted).next().is_none(),
        _ => row.is_none() && wanted.is_none(),
    }
}

impl Obstacle {
    /// Whether the obstacle may merely be a consequence of another row being left unchanged.
    pub fn only_follows(&self) -> bool {
        matches!(self, Obstacle::OtherHalf | Obstacle::NoParent { .. })
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::Definition(reason) => f.write_str(reason),
            Obstacle::OtherHalf => f.write_str(
                "it may be one half of an update, and the other half has changed since, is left, \
                 or is not selected",
            ),
            Obstacle::ValueTaken { index, holder } => {
                write!(f, "{holder} has its value in the unique key {index}")
            }
            Obstacle::IdTaken { holder } => write!(f, "{holder} has its AUTO_INCREMENT value"),
            Obstacle::NoParent { key, parent } => {
                write!(f, "its foreign key {key} needs {parent}, which does not return")
            }
            Obstacle::HasChild { key, child } => {
                write!(f, "{child} refers to it, by the foreign key {key}")
            }
        }
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Conflict::Written(questions) if !questions.is_empty() => {
                let columns = Vec::from_iter(questions.iter().map(|one| one.column.as_str()));
                return write!(f, "other transactions have changed {} since", columns.join(", "));
            }
            Conflict::Written(_) => "it has a conflict that another rescue must answer",
            Conflict::Deleted(_) => "another transaction has deleted it with its wrong values",
            Conflict::KeyTaken => "another row has its key",
            Conflict::InsertInUse => "it would not exist, but another transaction has updated it",
            Conflict::Moved => {
                "another transaction may have made another row of it, with a new key"
            }
            Conflict::EqualRow(_) => {
                "an equal row was inserted since, which may be a repair by hand"
            }
        })
    }
}

impl fmt::Display for Removal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Removal::Cascade => f.write_str("the DELETE of their parents"),
            Removal::Ddl(at) => write!(f, "the DROP or TRUNCATE of {}", local_time(at.ts())),
        }
    }
}
