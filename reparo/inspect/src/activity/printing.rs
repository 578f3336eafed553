//! Writes the result of `reparo activity` as text and as CSV.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;
use std::{fmt, fs};

use binlog_anomaly::Undone;
use binlog_anomaly::incidents::Incident;
use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_render::csv_field;
use binlog_runner::counts::RowCounts;
use binlog_types::{Ts, local_time, utc};

use super::accidents::{self, MAX_ACCIDENTS};
use super::authors::{Authorship, LoggedStatement};
use super::chart::interval_time;
use super::groups::UpdateGroup;
use super::remedies::Remedy;
use super::report::{Activity, DdlSummary, TransactionSummary};
use super::undo_commands;
use crate::incidents::{search_start, title};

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
        accidents::write(f, &self.accidents)?;
        self.write_groups(f)?;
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
            writeln!(
                f,
                "and {} (-top shows more)",
                counted(tables.len() - self.top, "more table")
            )?;
        }
        writeln!(f, "largest transactions:")?;
        for transaction in &self.largest_transactions {
            let TransactionSummary { commit_ts, start_ts, rows, .. } = transaction;
            let time = local_time(commit_ts.ts());
            let tables = self.tables_text(transaction);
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
            let TransactionSummary { commit_ts, start_ts, rows, .. } = transaction;
            let time = local_time(commit_ts.ts());
            let tables = self.tables_text(transaction);
            let seconds = transaction.duration_millis() as f64 / 1000.0;
            writeln!(
                f,
                "  {seconds:>8.3} s  {time}  commit_ts {commit_ts}  start_ts {start_ts}  {rows} \
                 rows  {tables}"
            )?;
        }
        if let Some(TransactionSummary { commit_ts, rows, tables, .. }) = &self.largest_delete {
            let time = local_time(commit_ts.ts());
            writeln!(f, "largest DELETE:")?;
            writeln!(f, "  {rows:>8} rows  {time}  commit_ts {commit_ts}  {}", tables.join(", "))?;
        }
        let remedies = self.remedies();
        self.write_authors(f, &remedies)?;
        let open = self.incidents.iter().filter(|incident| incident.undone != Undone::Yes);
        let open: Vec<&Incident> = open.filter(|_| !self.common_flags.is_files).collect();
        self.write_incidents(f, &open)?;
        if !open.is_empty() && (remedies.is_empty() || self.guessed_delete().is_some()) {
            // The largest DELETE may be one batch of a loop, or an innocent one.
            return write!(f, "It shows what is left to do, and asks before it changes anything.");
        }
        self.write_commands(f, &remedies)
    }
}

impl Activity {
    fn tables_text(&self, transaction: &TransactionSummary) -> String {
        let origin = if self.is_undo(transaction) { " (an undo by reparo)" } else { "" };
        transaction.tables.join(", ") + origin
    }

    fn write_groups(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.has_grouped && self.summary.counts.rows.updated > 0 {
            return writeln!(f, "to find wrong updates among good ones, add -table DB.TABLE");
        }
        if !self.groups.is_empty() {
            writeln!(f, "updates by changed columns (-changed selects one group):")?;
        }
        for group in self.groups.iter().take(self.top) {
            write_group(f, group)?;
        }
        if self.groups.len() > self.top {
            writeln!(f, "  and {} more groups (-top shows more)", self.groups.len() - self.top)?;
        }
        if self.ungrouped_updates > 0 {
            writeln!(
                f,
                "  NOT GROUPED: {} updates, because there are too many groups. Select fewer \
                 tables, or a shorter range",
                self.ungrouped_updates
            )?;
        }
        Ok(())
    }

    fn write_incidents(&self, f: &mut fmt::Formatter<'_>, open: &[&Incident]) -> fmt::Result {
        let Some(oldest) = open.last() else { return Ok(()) };
        writeln!(f, "incidents:")?;
        for incident in open.iter().take(MAX_ACCIDENTS) {
            writeln!(f, "  {}", title(incident))?;
        }
        if open.len() > MAX_ACCIDENTS {
            writeln!(f, "  and {} earlier ones", open.len() - MAX_ACCIDENTS)?;
        }
        let start = search_start(oldest, self.summary.range);
        let command = self.common_flags.selective_rescue_command(start);
        let extent =
            if self.common_flags.has_selection() { "in these tables" } else { "as a whole" };
        writeln!(f, "`{command}` undoes each of them {extent}.")
    }

    fn write_authors(&self, f: &mut fmt::Formatter<'_>, remedies: &[Remedy]) -> fmt::Result {
        if !self.authors.is_empty() {
            writeln!(f, "who ran it:")?;
        }
        for Remedy { title, search, .. } in remedies {
            if let Some(author) = self.authors.get(&search.records) {
                writeln!(f, "  {title}:")?;
                write_author(f, author)?;
            }
        }
        Ok(())
    }

    /// Ends the report with one command for each mistake. They must run from the newest back.
    fn write_commands(&self, f: &mut fmt::Formatter<'_>, remedies: &[Remedy]) -> fmt::Result {
        if remedies.is_empty() {
            return self.write_template(f);
        }
        let (earlier, shown) = remedies.split_at(remedies.len().saturating_sub(MAX_ACCIDENTS));
        if !earlier.is_empty() {
            writeln!(f, "-format json has the commands for {} earlier ones.", earlier.len())?;
        }
        if self.guessed_delete().is_some() {
            write!(f, "No open accident was found. If the largest DELETE was a mistake, run:")?;
        } else if shown.len() == 1 {
            write!(f, "If this was a mistake, recover the data:")?;
        } else {
            write!(f, "If these were mistakes, recover the data, in this order:")?;
        }
        for Remedy { title, command, .. } in shown.iter().rev() {
            write!(f, "\n  {title}:\n    {command}")?;
        }
        Ok(())
    }

    fn write_template(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "No open accident was found.")?;
        match undo_commands::undo_template(&self.common_flags) {
            Some(undo) => write!(f, " To undo another transaction:\n    {undo}"),
            None => Ok(()),
        }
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

fn write_group(f: &mut fmt::Formatter<'_>, group: &UpdateGroup) -> fmt::Result {
    let UpdateGroup { table, columns, rows, transactions, first, last, example, .. } = group;
    let mark = if group.is_new { "NEW" } else { "" };
    let state = accidents::undone_suffix(group.undone);
    let (rows, transactions) = (counted(*rows, "row"), counted(*transactions, "transaction"));
    writeln!(f, "  {mark:3} {table}  {columns}: {rows} in {transactions}{state}")?;
    writeln!(f, "        first {}, last {}", local_time(first.ts()), local_time(last.ts()))?;
    writeln!(f, "        {example}")
}

fn write_author(f: &mut fmt::Formatter<'_>, author: &Authorship) -> fmt::Result {
    match author {
        Authorship::Logged(statements) => {
            for LoggedStatement { user, host, statement, start_ts } in statements {
                writeln!(f, "    {user}@{host}  start_ts {start_ts}  {statement}")?;
            }
        }
        Authorship::Unknown { reason, queries } => {
            writeln!(f, "    not known: {reason}. Ask TiDB:")?;
            for query in queries {
                writeln!(f, "      {query}")?;
            }
        }
    }
    Ok(())
}
