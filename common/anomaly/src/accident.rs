//! Describes an *accident*: a DDL that removes data, or a transaction that deletes or updates far
//! more rows than is usual for its table. The pump's alert and `reparo activity` report them.

use binlog_types::RecordId;

/// The kind of statement that caused an accident.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs, reason = "the names say it")]
pub enum AccidentKind {
    Delete,
    Update,
    Drop,
    Truncate,
    DropColumn,
    DropPartition,
}

impl AccidentKind {
    /// The kind's name in metrics and in JSON.
    pub fn name(self) -> &'static str {
        ["delete", "update", "drop", "truncate", "drop_column", "drop_partition"][self as usize]
    }

    /// Whether the binlogs contain the lost rows, so that an undo can restore them.
    pub fn can_be_undone(self) -> bool {
        matches!(self, AccidentKind::Delete | AccidentKind::Update)
    }
}

/// How much of an accident has been undone. For deletes and updates, this is estimated from a
/// sample of the rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names say it")]
pub enum Undone {
    No,
    Partly,
    Yes,
}

/// What a transaction or a DDL has done to one table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accident {
    /// The transaction or the DDL.
    pub record: RecordId,
    /// The kind of statement.
    pub kind: AccidentKind,
    /// The table as `db.table`, or `db.*` for a whole database.
    pub table: String,
    /// The number of deleted or updated rows. 0 for a DDL.
    pub rows: u64,
    /// The usual number of rows for this table, or 0 if the table has too few large transactions to
    /// establish one.
    pub usual_rows: u64,
    /// The text of a DDL, on one line.
    pub statement: String,
    /// How much of the accident has been undone.
    pub undone: Undone,
}

impl Accident {
    /// Returns the reparo command that writes the undo script, or that helps to recover the data.
    /// `source` holds the flags that tell reparo where the binlogs are.
    pub fn command(&self, source: &str) -> String {
        let RecordId { commit_ts, start_ts } = self.record;
        let undo = format!("reparo undo {source} -start {commit_ts} -txn {commit_ts}-{start_ts}");
        match self.kind {
            AccidentKind::Delete => format!("{undo} > undo-{commit_ts}.sql"),
            AccidentKind::Update => format!("{undo} -by-column > undo-{commit_ts}.sql"),
            _ => format!("{undo} -dry-run"),
        }
    }
}
