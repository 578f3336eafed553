//! The report of `reparo restore -live`.

use std::fmt;
use std::time::Duration;

use binlog_cli::text::counted;
use binlog_types::{CommitTs, Doubt, SourceGap, local_time};

/// A copied table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopiedTable {
    /// The live table, as `db.table`.
    pub source: String,
    /// The copy, as `db.table`.
    pub copy: String,
    /// The number of rows in the copy.
    pub rows: u64,
}

/// The result of a copy.
#[derive(Debug)]
pub struct TableCopy {
    /// What was copied.
    pub report: TableCopyReport,
    /// The columns whose values an ALTER may have rounded or truncated since the snapshot
    /// timestamp, as `db.table.column`.
    pub narrowed_columns: Vec<String>,
    /// The tables flagged by imports after the snapshot timestamp. The copies include the imported
    /// rows.
    pub imports: Vec<Doubt>,
}

/// The copied tables, and how their rows were obtained.
#[derive(Clone, Debug, Default)]
pub struct TableCopyReport {
    /// The snapshot timestamp: the copies include all transactions at or below it. If `None`, they
    /// reflect the state when reparo started.
    pub moment: Option<CommitTs>,
    /// Whether the rows were read directly as of `moment`, because TiDB still had those versions.
    pub reads_moment: bool,
    /// The tables.
    pub tables: Vec<CopiedTable>,
    /// The number of row changes after `moment`, which must be undone in the copies.
    pub changes_to_take_back: u64,
    /// Accepted gaps after `moment`. Changes in them are not undone.
    pub gaps: Vec<SourceGap>,
    /// Nothing was written.
    pub is_dry_run: bool,
    /// How long it took.
    pub elapsed: Duration,
}

impl fmt::Display for TableCopyReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let moment = match self.moment {
            Some(moment) => format!("as of {} (commit_ts {moment})", local_time(moment.ts())),
            None => "as it is now".to_owned(),
        };
        for CopiedTable { source, copy, rows } in &self.tables {
            if self.is_dry_run {
                writeln!(f, "{copy} would be {source} {moment}")?;
            } else {
                writeln!(f, "{copy} is {source} {moment}: {}", counted(*rows, "row"))?;
            }
        }
        match (self.moment, self.reads_moment) {
            (Some(_), true) => writeln!(f, "TiDB still has these rows")?,
            (Some(_), false) => writeln!(
                f,
                "{} later row changes, by the binlogs; the live tables have these rows as the \
                 binlogs left them\n\
                 if an import that no pump has noticed has added rows since then, the copy has \
                 them, too: imports leave no binlogs",
                self.changes_to_take_back
            )?,
            (None, _) => {}
        }
        for gap in &self.gaps {
            writeln!(f, "GAP: {gap}. The copy still has the changes in this gap")?;
        }
        if self.is_dry_run {
            write!(f, "nothing was written")
        } else {
            write!(f, "copied in {:.1} s", self.elapsed.as_secs_f64())
        }
    }
}
