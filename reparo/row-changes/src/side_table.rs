//! The format of a *side table*, in which a DDL undo stages a table's old rows until it restores
//! them. A rescue reads these rows from the binlogs, as the start of their history.

use std::collections::BTreeMap;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Row, Table, Value};
use binlog_types::{CommitTs, JobId, TableId};

/// The column that numbers the rows. It is the primary key.
pub const ROW: &str = "_reparo_row";
/// The column with the [`RowState`].
pub const STATE: &str = "_reparo_state";
/// The column that lists the old IDs of the dropped columns that have newer values in this row. A
/// negative ID marks a column that has been restored while the row is waiting for another column.
pub const WRITTEN: &str = "_reparo_written";

/// Why a row is in the side table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowState {
    /// Not restored yet.
    Waiting,
    /// A newer row or value is in its place.
    Conflict,
    /// The live table cannot store it unchanged.
    Refused,
    /// Its live row has since been deleted.
    Deleted,
    /// Deleted, and another row has had its key since.
    Reused,
    /// The binlogs do not identify its live row.
    Ambiguous,
    /// A rescue determined that the row must not be restored as it is.
    Held,
}

impl RowState {
    /// All states.
    pub const ALL: [Self; 7] = [
        Self::Waiting,
        Self::Conflict,
        Self::Refused,
        Self::Deleted,
        Self::Reused,
        Self::Ambiguous,
        Self::Held,
    ];

    /// The value in the [`STATE`] column.
    pub fn text(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Conflict => "conflict",
            Self::Refused => "refused",
            Self::Deleted => "deleted",
            Self::Reused => "reused",
            Self::Ambiguous => "ambiguous",
            Self::Held => "held",
        }
    }

    /// Returns SQL that is valid both as a condition and as an assignment.
    pub fn sql(self) -> String {
        format!("{STATE} = '{}'", self.text())
    }

    /// Explains to the user why rows in this state were not restored.
    pub fn reason(self) -> &'static str {
        match self {
            Self::Waiting => "the live table is missing their rows, or these keep changing",
            Self::Conflict => "they conflict with newer rows or values",
            Self::Held => "later changes of these rows, or of their parents, are in their way",
            Self::Refused => "the live table cannot store them unchanged",
            Self::Deleted | Self::Reused => "their rows were deleted since",
            Self::Ambiguous => {
                "the binlogs do not tell which live rows they belong to, or what a \
                 transaction during the DDL did to them"
            }
        }
    }
}

/// A table whose old rows have been copied, and whose definition is being or has been restored.
#[derive(Clone, Debug)]
pub struct CopiedTable {
    /// The job ID of the DDL.
    pub job: JobId,
    /// Its position in the binlogs.
    pub commit_ts: CommitTs,
    /// The table before the DDL.
    pub table: TableId,
    /// The side table. It is dropped once it is empty.
    pub side: QualifiedName,
    /// The number of rows that were copied into it.
    pub rows: u64,
    /// The snapshot timestamp of the copied rows, if the side table holds whole rows.
    pub moment: CommitTs,
    /// The new IDs that a rescue assigned to rows, keyed by their old IDs.
    pub new_ids: BTreeMap<i128, i128>,
}

/// The metadata of a row in a side table.
#[derive(Clone, Copy, Debug)]
pub struct SideRow {
    /// Its primary key.
    pub number: u64,
    /// No commit during the DDL has made its values uncertain.
    pub is_plain: bool,
}

impl SideRow {
    /// Parses a row image from the binlogs. Returns `None` if `table` is not a side table.
    pub fn of(table: &Table, row: &Row) -> Option<Self> {
        let value = |name| row.get(table.column(name)?.offset)?.as_ref();
        let text = |name| match value(name) {
            Some(Value::Text(text)) => &text[..],
            _ => &[],
        };
        let Value::Int(number) = value(ROW)? else { return None };
        let is_plain =
            text(STATE) == RowState::Waiting.text().as_bytes() && text(WRITTEN).is_empty();
        Some(SideRow { number: number.unsigned_abs(), is_plain })
    }
}

impl CopiedTable {
    /// Creates a placeholder for a copy that the DDL undo has not made yet.
    pub fn foreseen(job: JobId, commit_ts: CommitTs, table: TableId) -> Self {
        let side = QualifiedName::default();
        CopiedTable {
            job,
            commit_ts,
            table,
            side,
            rows: 0,
            moment: commit_ts,
            new_ids: BTreeMap::new(),
        }
    }

    /// See [`CopiedTable::foreseen`].
    pub fn is_foreseen(&self) -> bool {
        self.side.table.is_empty()
    }
}
