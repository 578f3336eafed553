//! `reparo activity`: helps users find out when a mistake happened. Counts changed rows by table and time. Also lists
//! DROP and TRUNCATE statements, and the largest and longest transactions.

pub(crate) mod accidents;
pub(crate) mod chart;
pub(crate) mod interval;

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, fs};

use binlog_catalog::accidents::{Accident, Detector, Undone};
use binlog_catalog::ddl::{Statement, StatementEffect};
use binlog_catalog::{Ddl, Event, SchemaChange, TableKind, Transaction};
use binlog_range::{CheckedRange, CountedInterval, Counting, RangeSettings, ReadBytes};
use binlog_render::csv_field;
use binlog_types::{CommitTs, StartTs, Ts, local_time, utc};

use self::chart::interval_time;
use self::interval::{counted_interval, start_of_interval};
use crate::advice::shell::{self, SourceFlags};
use crate::context::Context;
use crate::error::Error;
use crate::reading::counts::RowCounts;
use crate::reading::read_events::read_events;
use crate::reading::summary::Summary;

const MAX_BAR_CHARS: u64 = 40;
/// The most intervals shown per table, and the most DROP and TRUNCATE statements listed. The CSV file contains all
/// intervals.
const MAX_LINES: usize = 200;
const MAX_STATEMENT_CHARS: usize = 160;

/// Describes one of the largest or longest transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransactionSummary {
    /// When it committed.
    pub commit_ts: CommitTs,
    /// When it began.
    pub start_ts: StartTs,
    /// The number of changed rows.
    pub rows: u64,
    /// All changed rows by their kind.
    pub kinds: RowCounts,
    /// The tables of these rows, as `db.table`.
    pub tables: Vec<String>,
}

/// Describes a DDL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DdlSummary {
    /// When it committed.
    pub commit_ts: CommitTs,
    /// The text of the statement on one line.
    pub statement: String,
}

/// What changed in a range.
#[derive(Clone, Debug, Default)]
pub struct Activity {
    /// The range, the sources, the gaps and the counts.
    pub summary: Summary,
    /// The length of an interval.
    pub interval: Duration,
    /// The changed rows by table, then by the start of the interval in milliseconds since 1970.
    pub tables: BTreeMap<String, BTreeMap<u64, RowCounts>>,
    /// The first and the last DROP and TRUNCATE statements. TiDB writes no binlogs for the rows that they delete.
    pub destructive_ddls: Vec<DdlSummary>,
    /// The first and the last of the other DDLs.
    pub other_ddls: Vec<DdlSummary>,
    /// What may have been a mistake, in commit order.
    #[doc(hidden)]
    pub accidents: Vec<Accident>,
    /// The transaction that deleted the most rows. Its `rows` counts only the deleted ones.
    pub largest_delete: Option<TransactionSummary>,
    /// The largest transactions, in descending order of row count.
    pub largest_transactions: Vec<TransactionSummary>,
    /// The longest transactions, in descending order of time from start to commit.
    pub longest_transactions: Vec<TransactionSummary>,
    /// How many bytes the pumps read and skipped for this report.
    pub bytes: ReadBytes,
    /// How many tables and transactions are shown.
    top: usize,
    /// The transaction whose chunks are arriving.
    unfinished: Option<TransactionSummary>,
    /// The flags that name the source of the binlogs, for suggested commands.
    source_flags: SourceFlags,
}

/// What to count, and where to write it.
#[derive(Clone, Debug)]
pub struct ActivitySettings {
    /// The range, and its tables.
    pub range: RangeSettings,
    /// The time that one bar of the histogram covers.
    pub interval: Duration,
    /// How many tables and transactions are shown.
    pub top: usize,
    /// A new file for the histogram of all tables. Empty: none.
    pub csv_path: PathBuf,
    /// A new file for a chart of the tables with the most changes. Empty: none.
    pub svg_path: PathBuf,
}

/// Reads the range, and writes the files that the settings name.
///
/// # Errors
/// [`Error`] if the range cannot be read, or a file cannot be written.
pub async fn activity(settings: &ActivitySettings, context: &Context) -> Result<Activity, Error> {
    let range = CheckedRange::open_with_gaps(&settings.range).await?;
    let mut activity = Activity {
        summary: Summary::new(&range),
        interval: settings.interval,
        top: settings.top,
        source_flags: SourceFlags::new(&settings.range),
        ..Activity::default()
    };
    if !range.range.is_empty() {
        let interval_millis = counted_interval(settings.interval).as_millis() as u64;
        // Pumps can count for us only without `-rename`, because they know only the original database names.
        let counting = Some(Counting { interval_millis, top: settings.top, ..Counting::default() });
        let counting = counting.filter(|_| settings.range.renames.is_empty());
        let mut reader = range.open_selective_reader(range.range, Vec::new(), counting).await?;
        let mut detector = Detector::default();
        let each = |event: &Event| {
            detector.add_event(event);
            activity.add_event(event);
            Ok(true)
        };
        read_events(range.range, &mut reader, "reading", context, each).await?;
        activity.finish_transaction();
        for (start_millis, counted) in reader.take_counted_intervals() {
            activity.add_counted(start_millis, counted);
        }
        activity.bytes = reader.read_bytes();
        activity.summary.gaps.extend_from_slice(reader.gaps());
        detector.end_transaction();
        if activity.bytes.skipped > 0 {
            Box::pin(accidents::follow_samples(&mut detector, &range, context)).await?;
        }
        activity.accidents = detector.accidents();
    }
    if !settings.csv_path.as_os_str().is_empty() {
        activity.write_csv(&settings.csv_path)?;
    }
    if !settings.svg_path.as_os_str().is_empty() {
        chart::draw(&settings.svg_path, activity.interval, &activity.busiest_tables())?;
    }
    Ok(activity)
}

impl Activity {
    fn add_event(&mut self, event: &Event) {
        self.summary.counts.add(event);
        let txn = match event {
            Event::Transaction(txn) => txn,
            Event::Ddl(ddl) => {
                let ddls = if deletes_rows(ddl) { &mut self.destructive_ddls } else { &mut self.other_ddls };
                if !ddl.early_index_drop {
                    // An accident is usually among the last ones.
                    if ddls.len() == MAX_LINES {
                        ddls.remove(MAX_LINES / 2);
                    }
                    let statement = ddl.query.split_whitespace().collect::<Vec<_>>().join(" ");
                    // The original drainer appends an extra semicolon to DDL in binlog files.
                    let statement = statement.trim_end_matches(';').to_owned();
                    ddls.push(DdlSummary { commit_ts: ddl.commit_ts, statement });
                }
                return;
            }
        };
        let interval_start = start_of_interval(txn.commit_ts.ts().physical(), self.interval);
        let mut tables: Vec<String> = Vec::new();
        for change in &txn.changes {
            let name = format!("{}.{}", change.table.schema, change.table.table.name);
            if tables.last() != Some(&name) && !tables.contains(&name) {
                tables.push(name.clone());
            }
            self.tables.entry(name).or_default().entry(interval_start).or_default().add(&change.kind);
        }
        self.add_transaction(txn, tables);
    }

    /// Adds changes that the pumps have counted. See [`counted_interval`].
    fn add_counted(&mut self, start_millis: u64, counted: CountedInterval) {
        let interval_start = start_of_interval(start_millis, self.interval);
        let counts = &mut self.summary.counts;
        counts.transactions += counted.transactions;
        for ((database, table), [inserted, updated, deleted]) in counted.tables {
            let intervals = self.tables.entry(format!("{database}.{table}")).or_default();
            for rows in [&mut counts.rows, intervals.entry(interval_start).or_default()] {
                rows.inserted += inserted;
                rows.updated += updated;
                rows.deleted += deleted;
            }
        }
    }

    /// Accumulates a transaction, or one chunk of it. Ranks the transaction after its last chunk.
    fn add_transaction(&mut self, txn: &Transaction, tables: Vec<String>) {
        let (commit_ts, start_ts) = (txn.commit_ts, txn.start_ts);
        if self
            .unfinished
            .as_ref()
            .is_some_and(|open| (open.commit_ts, open.start_ts) != (commit_ts, start_ts))
        {
            self.finish_transaction();
        }
        let summary = self.unfinished.get_or_insert_with(|| TransactionSummary {
            commit_ts,
            start_ts,
            ..Default::default()
        });
        summary.rows += txn.changes.len() as u64;
        txn.changes.iter().for_each(|change| summary.kinds.add(&change.kind));
        for table in tables {
            if !summary.tables.contains(&table) {
                summary.tables.push(table);
            }
        }
        if txn.chunk.through.is_none() {
            self.finish_transaction();
        }
    }

    /// Ranks the accumulated transaction among the largest and longest ones.
    fn finish_transaction(&mut self) {
        let Some(summary) = self.unfinished.take() else { return };
        let deleted_rows = summary.kinds.deleted;
        if deleted_rows > self.largest_delete.as_ref().map_or(0, |largest| largest.rows) {
            self.largest_delete = Some(TransactionSummary { rows: deleted_rows, ..summary.clone() });
        }
        insert_sorted(&mut self.largest_transactions, self.top, &summary, |transaction| transaction.rows);
        // Binlog files contain no start_ts.
        if summary.start_ts.raw() > 0 {
            insert_sorted(&mut self.longest_transactions, self.top, &summary, TransactionSummary::millis);
        }
    }

    /// Suggests commands that bring back the rows of the largest DELETE and of the first DROP or TRUNCATE.
    fn write_commands(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.largest_delete.is_none() && self.destructive_ddls.is_empty() {
            return match shell::undo(&self.source_flags, "COMMIT_TS") {
                Some(undo) => write!(f, "No rows were deleted. To undo another transaction:\n    {undo}"),
                None => write!(f, "No rows were deleted."),
            };
        }
        let can_restore = !self.source_flags.is_tikv;
        let with_backup = " (if you have a full backup, restore with -full-backup DIR -into mysql://…)";
        write!(f, "To bring rows back, run one of these{}:", if can_restore { with_backup } else { "" })?;
        if let Some(TransactionSummary { commit_ts, rows, tables, .. }) = &self.largest_delete {
            let (time, tables) = (local_time(commit_ts.ts()), tables.join(", "));
            let is_undone = |accident: &Accident| {
                accident.record.commit_ts == *commit_ts && accident.undone == Undone::Yes
            };
            if let Some(undo) =
                shell::undo(&self.source_flags, commit_ts).filter(|_| !self.accidents.iter().any(is_undone))
            {
                write!(
                    f,
                    "\n  undo the transaction that deleted {rows} rows of {tables} ({time}), and keep everything else:"
                )?;
                write!(f, "\n    {undo}")?;
            }
            if can_restore {
                write!(f, "\n  restore the state before {rows} rows of {tables} were deleted ({time}):")?;
                write!(f, "\n    {}", shell::restore(&self.source_flags, *commit_ts, ""))?;
            }
        }
        if let Some(DdlSummary { commit_ts, statement }) = self.destructive_ddls.first() {
            let statement: String = statement.chars().take(MAX_STATEMENT_CHARS).collect();
            let time = local_time(commit_ts.ts());
            if can_restore {
                write!(f, "\n  restore the state before {statement} ({time}):")?;
                write!(f, "\n    {}", shell::restore(&self.source_flags, *commit_ts, ""))?;
            } else {
                write!(f, "\n  show the FLASHBACK statement for {statement} ({time}):")?;
                write!(f, "\n    reparo undo {} -txn {commit_ts}", self.source_flags)?;
            }
        }
        Ok(())
    }

    /// The command with which the way back from an accident begins.
    #[doc(hidden)]
    pub fn command_for(&self, accident: &Accident) -> Option<String> {
        accidents::command(accident, &self.source_flags)
    }

    /// Adds up the intervals of a table.
    pub fn sum_rows(intervals: &BTreeMap<u64, RowCounts>) -> RowCounts {
        intervals.values().fold(RowCounts::default(), |sum, rows| RowCounts {
            inserted: sum.inserted + rows.inserted,
            updated: sum.updated + rows.updated,
            deleted: sum.deleted + rows.deleted,
        })
    }

    /// Returns the tables with their intervals, in descending order of changed rows.
    pub fn busiest_tables(&self) -> Vec<(&String, &BTreeMap<u64, RowCounts>)> {
        let mut tables: Vec<_> = self.tables.iter().collect();
        tables.sort_by_key(|(name, intervals)| (std::cmp::Reverse(Self::sum_rows(intervals).total()), *name));
        tables
    }

    fn write_csv(&self, path: &Path) -> Result<(), Error> {
        let output_error = |source| Error::Output { path: path.display().to_string(), source };
        let mut out = std::io::BufWriter::new(fs::File::create_new(path).map_err(output_error)?);
        writeln!(out, "from,table,inserted,updated,deleted").map_err(output_error)?;
        for (name, intervals) in &self.tables {
            for (interval_start, RowCounts { inserted, updated, deleted }) in intervals {
                let (time, table) = (utc(Ts::compose(*interval_start, 0)), csv_field(name));
                writeln!(out, "{time},{table},{inserted},{updated},{deleted}").map_err(output_error)?;
            }
        }
        out.flush().map_err(output_error)
    }
}

impl TransactionSummary {
    /// The time from start to commit.
    fn millis(&self) -> u64 {
        self.commit_ts.ts().physical().saturating_sub(self.start_ts.ts().physical())
    }
}

/// Whether a DDL deletes rows. TiDB writes no binlogs for these rows.
pub fn deletes_rows(ddl: &Ddl) -> bool {
    if ddl.changes.is_empty() {
        // A DDL from binlog files has only its text.
        let is_destructive = |effect: &StatementEffect| {
            matches!(
                effect,
                StatementEffect::DropDatabase(_)
                    | StatementEffect::Drop(_)
                    | StatementEffect::Truncate(_)
                    | StatementEffect::ChangePartitions(_)
            )
        };
        return Statement::parse(&ddl.query).effects().iter().any(is_destructive);
    }
    ddl.changes.iter().any(|change| match change {
        SchemaChange::DropTable(table) => table.table.kind == TableKind::Table,
        SchemaChange::DropDatabase { .. }
        | SchemaChange::TruncateTable { .. }
        | SchemaChange::DropPartitions { .. } => true,
        _ => false,
    })
}

/// Inserts `transaction` into `list`, which is sorted by `measure` in descending order. Keeps the first `top` entries.
fn insert_sorted(
    list: &mut Vec<TransactionSummary>,
    top: usize,
    transaction: &TransactionSummary,
    measure: impl Fn(&TransactionSummary) -> u64,
) {
    let value = measure(transaction);
    if list.len() == top && list.last().is_some_and(|least| measure(least) >= value) {
        return;
    }
    let index = list.partition_point(|other| measure(other) >= value);
    list.insert(index, transaction.clone());
    list.truncate(top);
}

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
        accidents::write(f, &self.accidents, &self.source_flags)?;
        let tables = self.busiest_tables();
        let most_rows = self.tables.values().flat_map(BTreeMap::values).map(RowCounts::total).max();
        let most_rows = most_rows.unwrap_or(1).max(1);
        writeln!(f, "changed rows per {} s (+ inserted, ~ updated, - deleted):", self.interval.as_secs())?;
        for (name, intervals) in tables.iter().take(self.top) {
            writeln!(f, "{name}: {}", Self::sum_rows(intervals))?;
            for (interval_start, RowCounts { inserted, updated, deleted }) in intervals.iter().take(MAX_LINES)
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
                    "  and {} more intervals; -csv writes all of them, and -by=1h makes them longer",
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
            let (time, tables) = (local_time(commit_ts.ts()), tables.join(", "));
            writeln!(f, "  {rows:>8} rows  {time}  commit_ts {commit_ts}  start_ts {start_ts}  {tables}")?;
        }
        // The list is empty for binlog files, which contain no start_ts.
        if !self.longest_transactions.is_empty() {
            writeln!(f, "longest transactions:")?;
        }
        for transaction in &self.longest_transactions {
            let TransactionSummary { commit_ts, start_ts, rows, tables, .. } = transaction;
            let (time, tables) = (local_time(commit_ts.ts()), tables.join(", "));
            let seconds = transaction.millis() as f64 / 1000.0;
            writeln!(
                f,
                "  {seconds:>8.3} s  {time}  commit_ts {commit_ts}  start_ts {start_ts}  {rows} rows  {tables}"
            )?;
        }
        self.write_commands(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_of_pumps_are_added_to_the_interval_that_contains_them() {
        let interval = Duration::from_secs(3600);
        let mut activity = Activity { interval, ..Activity::default() };
        let table = ("shop".to_owned(), "orders".to_owned());
        for quarter in 0..5 {
            let tables = BTreeMap::from([(table.clone(), [1, 0, 0])]);
            activity.add_counted(quarter * 900_000, CountedInterval { transactions: 1, tables });
        }
        let rows: Vec<(u64, u64)> =
            activity.tables["shop.orders"].iter().map(|(start, rows)| (*start, rows.inserted)).collect();
        assert_eq!(rows, [(0, 4), (3_600_000, 1)]);
    }

    #[test]
    fn lists_keep_the_greatest() {
        let transaction = |rows| TransactionSummary {
            kinds: RowCounts::default(),
            commit_ts: CommitTs::new(2),
            start_ts: StartTs::new(1),
            rows,
            tables: vec![],
        };
        let mut list = Vec::new();
        for rows in [3, 9, 1, 9, 4] {
            insert_sorted(&mut list, 3, &transaction(rows), |n| n.rows);
        }
        assert_eq!(list.iter().map(|n| n.rows).collect::<Vec<_>>(), [9, 9, 4]);
    }
}
