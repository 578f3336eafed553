//! Describes an accident.

use binlog_types::RecordId;

/// What has happened.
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
    /// Its name in metrics and in JSON.
    pub fn name(self) -> &'static str {
        ["delete", "update", "drop", "truncate", "drop_column", "drop_partition"][self as usize]
    }

    /// Whether the binlogs have the rows, so that an undo can bring them back.
    pub fn can_be_undone(self) -> bool {
        matches!(self, AccidentKind::Delete | AccidentKind::Update)
    }
}

/// How much of an accident has been taken back. For rows, a sample decides.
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
    /// What has happened.
    pub kind: AccidentKind,
    /// As `db.table`, or `db.*` for a database.
    pub table: String,
    /// The number of deleted or updated rows. 0 for a DDL.
    pub rows: u64,
    /// The usual number. 0: the table has too few large transactions to tell.
    pub usual_rows: u64,
    /// The text of a DDL, on one line.
    pub statement: String,
    /// How much of it has been taken back.
    pub undone: Undone,
}

impl Accident {
    /// The command that writes the undo, or that says how to get the data back. `source` has
    /// reparo's flags for the binlogs.
    pub fn command(&self, source: &str) -> String {
        let RecordId { commit_ts, start_ts } = self.record;
        let undo = format!("reparo undo {source} -start {commit_ts} -txn {commit_ts}-{start_ts}");
        match self.kind {
            AccidentKind::Delete => format!("{undo} > undo-{commit_ts}.sql"),
            AccidentKind::Update => format!("{undo} -by-column > undo-{commit_ts}.sql"),
            AccidentKind::DropColumn => {
                format!(
                    "reparo restore {source} -before {commit_ts} -into sqlite:before-{commit_ts}.db"
                )
            }
            _ => format!("{undo} -dry-run"),
        }
    }
}
