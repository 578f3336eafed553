//! What the undo of a DDL has done, or would do.

use std::fmt;

use binlog_catalog::Ddl;
use binlog_state_tables::action_log::ActionOutcome;
use binlog_types::{Range, local_time};

/// The result of [`undo_ddl`](crate::undo_ddl). It contains no row values.
#[derive(Clone, Debug)]
pub struct DdlUndoReport {
    pub(super) range: Range,
    /// The number of rows that this run restored.
    pub returned_rows: u64,
    /// The number of rows that remain in side tables.
    pub left_rows: u64,
    /// The tables in which `-new-ids` would restore more rows.
    pub tables_for_new_ids: Vec<String>,
    /// The columns for which `-keep-newer` would leave fewer rows.
    pub newer_columns: std::collections::BTreeSet<String>,
    /// The lines that the user must read even if no rows are left.
    pub warnings: Vec<String>,
    /// The problems, and the locations of the remaining rows.
    pub differences: Vec<String>,
    /// After [`Goal::Copy`](crate::Goal::Copy): the first free id of each table.
    pub next_ids: Vec<(binlog_catalog::names::QualifiedName, u64)>,
    /// After a dry run: the old rows of each table that has lost values.
    pub old_rows: Vec<OldRowCount>,
    lines: Vec<String>,
    problem_count: usize,
    is_dry_run: bool,
}

/// The rows that the undo would restore in one table, if none has a conflict.
#[derive(Clone, Debug)]
pub struct OldRowCount {
    /// The current name of the table.
    pub table: binlog_catalog::names::QualifiedName,
    /// `None`: only the undo itself can count them.
    pub rows: Option<u64>,
    /// The rows still exist, and have only lost some columns.
    pub are_columns: bool,
}

impl DdlUndoReport {
    pub(super) fn new(ddl: &Ddl, is_dry_run: bool) -> Self {
        let through = ddl.commit_ts;
        let words: Vec<&str> = ddl.query.split_whitespace().collect();
        let time = local_time(through.ts());
        DdlUndoReport {
            range: Range { after: through.ts().prev().into(), through },
            returned_rows: 0,
            left_rows: 0,
            warnings: Vec::new(),
            differences: Vec::new(),
            tables_for_new_ids: Vec::new(),
            newer_columns: Default::default(),
            lines: vec![format!("the DDL at {through} ({time}): {}", words.join(" "))],
            next_ids: Vec::new(),
            old_rows: Vec::new(),
            problem_count: 0,
            is_dry_run,
        }
    }

    pub(super) fn say(&mut self, line: String) {
        self.lines.push(line);
    }

    /// Reports something that differs from its state before the DDL.
    pub(super) fn problem(&mut self, text: String) {
        self.problem_count += 1;
        self.lines.push(format!("NOT UNDONE: {text}"));
        self.differences.push(text);
    }

    pub(super) fn warn(&mut self, line: String) {
        self.warnings.push(line.clone());
        self.lines.push(line);
    }

    /// Reports where some rows remain, and why.
    pub(super) fn leave(&mut self, text: String) {
        self.lines.push(format!("LEFT: {text}"));
        self.differences.push(text);
    }

    /// Whether all rows and definitions have been restored. For a dry run, whether no obstacle is
    /// known.
    pub fn is_complete(&self) -> bool {
        self.left_rows == 0 && self.problem_count == 0
    }

    /// What the undo has done and found, without the line that names the DDL.
    pub fn lines(&self) -> &[String] {
        &self.lines[1..]
    }

    /// Returns the summary line.
    pub fn outcome(&self) -> String {
        let DdlUndoReport { returned_rows, left_rows, .. } = self;
        match (self.is_dry_run, self.problem_count) {
            (true, 0) => "nothing was changed; only the undo itself finds conflicts".to_owned(),
            (true, _) => "nothing was changed; the DDL cannot be undone completely".to_owned(),
            (false, 1..) if *left_rows == 0 => {
                format!("{returned_rows} rows came back, but a part of the DDL is not undone")
            }
            (false, _) => format!("{returned_rows} rows came back, {left_rows} are left"),
        }
    }

    /// Returns the result for the action log.
    pub fn action_outcome(&self) -> ActionOutcome {
        let detail = if self.is_complete() { "" } else { "a part of the DDL is not undone" };
        ActionOutcome { range: self.range, rows: self.returned_rows, detail }
    }
}

impl fmt::Display for DdlUndoReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.lines.join("\n"))
    }
}
