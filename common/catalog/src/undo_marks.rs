//! Recognizes the transactions of an undo by their marker row (*mark*): the row that stores the
//! undo's progress, which each of its transactions updates along with the user's rows.

use binlog_types::{CommitTs, JobId};

use crate::{ChangeKind, Ddl, Row, RowChange, Table, Transaction, Value};

/// The database in which reparo keeps its progress.
pub const REPARO_SCHEMA: &str = "tidb_binlog_reparo";
/// The table in [`REPARO_SCHEMA`] that contains the marker rows.
pub(crate) const MARK_TABLE: &str = "undo";
/// The name prefix of the scratch tables and databases that reparo creates and drops.
pub const SCRATCH_PREFIX: &str = "_reparo_";
/// The ID of a DDL undo is this prefix, followed by the DDL's commit_ts.
pub const DDL_UNDO_PREFIX: &str = "ddl-";
/// The state of a DDL undo while it fills a side table.
pub const DDL_UNDO_COPYING: &str = "ddl-copying";
/// The state of a DDL undo that has restored everything.
pub const DDL_UNDO_FINISHED: &str = "ddl-finished";

const MARKER_START: &str = "/* reparo undoes job ";

/// Returns the comment that tags the DDLs that undo `job`. It is persisted in binlogs, so its
/// format must not change.
pub fn marker(job: JobId) -> String {
    format!("{MARKER_START}{} */", job.0)
}

/// Returns the job that the [`marker`] in `ddl` names.
pub fn undone_job(ddl: &Ddl) -> Option<JobId> {
    let (_, rest) =
        ddl.user_query.split_once(MARKER_START).or(ddl.query.split_once(MARKER_START))?;
    rest.split_once(" */")?.0.parse().ok().map(JobId)
}

/// Whether this is the marker table. The other tables of [`REPARO_SCHEMA`] may contain copies of
/// user rows, which a pump must not capture unless they are selected.
pub fn is_undo_mark(database: &str, table: &str) -> bool {
    database == REPARO_SCHEMA && table == MARK_TABLE
}

/// An undo's marker row, as written by one transaction.
#[derive(Clone, Copy, Debug)]
pub struct UndoMark<'a> {
    /// The undo's ID.
    pub id: &'a str,
    /// The undo's state after the transaction.
    pub state: &'a str,
    table: &'a Table,
    row: &'a Row,
}

impl<'a> UndoMark<'a> {
    /// The marks in a transaction, or in one of its chunks.
    pub fn of(txn: &'a Transaction) -> impl Iterator<Item = Self> {
        txn.changes.iter().filter_map(Self::of_change)
    }

    fn of_change(change: &'a RowChange) -> Option<Self> {
        if !is_undo_mark(&change.table.schema, &change.table.table.name) {
            return None;
        }
        let (ChangeKind::Update { after: row, .. }
        | ChangeKind::Insert(row)
        | ChangeKind::Delete(row)) = &change.kind;
        let text = |offset: usize| match row.get(offset)? {
            Some(Value::Text(text)) => str::from_utf8(text).ok(),
            _ => None,
        };
        let state = text(1).unwrap_or_default();
        Some(UndoMark { id: text(0)?, state, table: &change.table.table, row })
    }

    /// The value of a column, as a SELECT would show it.
    pub fn text(self, column: &str) -> Option<String> {
        let column = self.table.column(column)?;
        let value = self.row.get(column.offset)?.as_ref()?;
        String::from_utf8(value.to_text(column)?).ok()
    }

    /// The commit_ts of the DDL whose undo ends with this mark.
    pub fn undone_ddl(self) -> Option<CommitTs> {
        let commit_ts = self.id.strip_prefix(DDL_UNDO_PREFIX)?.parse().ok()?;
        (self.state == DDL_UNDO_FINISHED).then_some(CommitTs::new(commit_ts))
    }
}
