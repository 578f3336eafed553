//! Writes the result of `reparo activity` as text and as CSV.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;
use std::{fmt, fs};

use binlog_catalog::accidents::{Accident, Undone};
use binlog_render::csv_field;
use binlog_types::{Ts, local_time, utc};

use super::accidents;
use super::chart::interval_time;
use super::report::{Activity, DdlSummary, TransactionSummary};
use crate::advice::suggestions;
use crate::error::Error;
use crate::reading::counts::RowCounts;

const MAX_BAR_CHARS: u64 = 40;
/// The most intervals shown per table. The CSV file contains all intervals.
const MAX_LINES: usize = 200;
const MAX_STATEMENT_CHARS: usize = 160;

impl fmt::Display for Activity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let summary = &self.summary;
        writeln!(f, "activity {}", summary.range_text())?;
        writeln!(f, "{}", summary.counts)?;
        summary.write_remarks(f)?;
        if !self.destructive_ddls.is_empty() {
            writeln!(f, "DROP and TRUNCATE statements:")?;
        }
        for DdlSummary { commit_ts, statement } in &self.destructive_ddls {
            let statement: String = statement.chars().take(MAX_STATEMENT_CHARS).collect();
            writeln!(f, "  {}  commit_ts {commit_ts}  {statement}", local_time(commit_ts.ts()))?;
        }
        accidents::write(f, &self.accidents, &self.common_flags)?;
        let tables = self.busiest_tables();
        let most_rows = self.tables.values().flat_map(BTreeMap::values).map(RowCounts::total).max();
        let most_rows = most_rows.unwrap_or(1).max(1);
        writeln!(
            f,
            "changed rows per {} s (+ inserted, ~ updated, - deleted):",
            self.interval.as_secs()
        )?;
        for (name, intervals) in tables.iter().take(self.top) {
            writeln!(f, "{name}: {}", Self::sum_rows(intervals))?;
            for (interval_start, RowCounts { inserted, updated, deleted }) in
                intervals.iter().take(MAX_LINES)
            {
                let bar = |count: &u64, character: &str| {
                    character.repeat((count * MAX_BAR_CHARS).div_ceil(most_rows) as usize)
                };
                writeln!(
                    f,
                    "  {}  {inserted:>8} {updated:>8} {deleted:>8}  {}{}{}",
                    interval_time(*interval_start),
                    bar(inserted, "+"),
                    bar(updated, "~"),
                    bar(deleted, "-")
                )?;
            }
            if intervals.len() > MAX_LINES {
                writeln!(
                    f,
                    "  and {} more intervals; -csv writes all of them, and -by=1h makes them \
                     longer",
                    intervals.len() - MAX_LINES
                )?;
            }
        }
        if tables.len() > self.top {
            writeln!(f, "and {} more tables (-top shows more)", tables.len() - self.top)?;
        }
        writeln!(f, "largest transactions:")?;
        for transaction in &self.largest_transactions {
            let TransactionSummary { commit_ts, start_ts, rows, tables, .. } = transaction;
            let time = local_time(commit_ts.ts());
            let tables = tables.join(", ");
            writeln!(
                f,
                "  {rows:>8} rows  {time}  commit_ts {commit_ts}  start_ts {start_ts}  {tables}"
            )?;
        }
        // The list is empty for binlog files, which contain no start_ts.
        if !self.longest_transactions.is_empty() {
            writeln!(f, "longest transactions:")?;
        }
        for transaction in &self.longest_transactions {
            let TransactionSummary { commit_ts, start_ts, rows, tables, .. } = transaction;
            let time = local_time(commit_ts.ts());
            let tables = tables.join(", ");
            let seconds = transaction.duration_millis() as f64 / 1000.0;
            writeln!(
                f,
                "  {seconds:>8.3} s  {time}  commit_ts {commit_ts}  start_ts {start_ts}  {rows} \
                 rows  {tables}"
            )?;
        }
        self.write_commands(f)
    }
}

impl Activity {
    /// Suggests commands that bring back the rows of the largest DELETE and of the first DROP or
    /// TRUNCATE.
    fn write_commands(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.largest_delete.is_none() && self.destructive_ddls.is_empty() {
            return match suggestions::undo_template(&self.common_flags) {
                Some(undo) => {
                    write!(f, "No rows were deleted. To undo another transaction:\n    {undo}")
                }
                None => write!(f, "No rows were deleted."),
            };
        }
        let can_restore = !self.common_flags.is_tikv;
        let with_backup =
            " (if you have a full backup, restore with -full-backup DIR -into mysql://…)";
        write!(
            f,
            "To bring rows back, run one of these{}:",
            if can_restore { with_backup } else { "" }
        )?;
        if let Some(TransactionSummary { commit_ts, rows, tables, .. }) = &self.largest_delete {
            let time = local_time(commit_ts.ts());
            let tables = tables.join(", ");
            let is_undone = |accident: &Accident| {
                accident.record.commit_ts == *commit_ts && accident.undone == Undone::Yes
            };
            if !self.accidents.iter().any(is_undone)
                && let Some(undo) = suggestions::undo(&self.common_flags, *commit_ts)
            {
                write!(
                    f,
                    "\n  undo the transaction that deleted {rows} rows of {tables} ({time}), and \
                     keep everything else:"
                )?;
                write!(f, "\n    {undo}")?;
            }
            if can_restore {
                write!(
                    f,
                    "\n  restore the state before {rows} rows of {tables} were deleted ({time}):"
                )?;
                write!(f, "\n    {}", suggestions::restore(&self.common_flags, *commit_ts, None))?;
            }
        }
        if let Some(DdlSummary { commit_ts, statement }) = self.destructive_ddls.first() {
            let statement: String = statement.chars().take(MAX_STATEMENT_CHARS).collect();
            let time = local_time(commit_ts.ts());
            if can_restore {
                write!(f, "\n  restore the state before {statement} ({time}):")?;
                write!(f, "\n    {}", suggestions::restore(&self.common_flags, *commit_ts, None))?;
            } else {
                write!(f, "\n  show the FLASHBACK statement for {statement} ({time}):")?;
                write!(f, "\n    {}", suggestions::show_flashback(&self.common_flags, *commit_ts))?;
            }
        }
        Ok(())
    }

    /// Returns the first command to run to recover from `accident`.
    #[doc(hidden)]
    pub fn command_for(&self, accident: &Accident) -> Option<String> {
        suggestions::for_accident(&self.common_flags, accident)
    }

    pub(super) fn write_csv(&self, path: &Path) -> Result<(), Error> {
        let output_error = |source| Error::Output { path: path.display().to_string(), source };
        let mut out = std::io::BufWriter::new(fs::File::create_new(path).map_err(output_error)?);
        writeln!(out, "from,table,inserted,updated,deleted").map_err(output_error)?;
        for (name, intervals) in &self.tables {
            for (interval_start, RowCounts { inserted, updated, deleted }) in intervals {
                let time = utc(Ts::compose(*interval_start, 0));
                let table = csv_field(name);
                writeln!(out, "{time},{table},{inserted},{updated},{deleted}")
                    .map_err(output_error)?;
            }
        }
        out.flush().map_err(output_error)
    }
}
