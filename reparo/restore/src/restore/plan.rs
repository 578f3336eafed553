//! `reparo plan`: reads the range of a restore without applying it, and reports what the restore
//! would do.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use binlog_catalog::{ChangeKind, Chunk, Event, Row, Transaction, Value};
use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_range::{CheckedRange, RangeSettings};
use binlog_runner::Context;
use binlog_runner::counts::RowCounts;
use binlog_runner::read_events::read_events;
use binlog_runner::summary::Summary;
use binlog_types::{ByteSize, CommitTs, RecordId, local_time};
use tokio::time::Instant;

use super::next_ddl::NextDdlFinder;
use super::requirements::DestinationRequirements;
use super::settings::RestoreSettings;
use super::state::{RestorePreview, allow_idle_tables, continue_after};
use crate::restore::live::{InPlace, LiveDataCheck};

const MAX_DDL_LINES: usize = 200;
const MAX_TABLE_LINES: usize = 50;
const MAX_DDL_CHARS: usize = 160;
/// Used to estimate the time of the restore. The real speed depends on the server.
const ASSUMED_ROWS_PER_SECOND: u64 = 50_000;

/// What a restore would do.
#[derive(Clone, Debug, Default)]
pub struct Plan {
    /// The range, the sources, the gaps and the counts. `elapsed` is how long planning took.
    pub summary: Summary,
    /// The reasons why the restore would be refused. If empty, it would run.
    pub refusals: Vec<String>,
    /// The changes of each table, by `db.table`.
    pub tables: BTreeMap<String, TableChanges>,
    /// The first DDL statements.
    pub ddls: Vec<(CommitTs, String)>,
    /// The size of all values.
    pub value_bytes: u64,
    /// The transaction with the most rows: its commit_ts, and the number of rows.
    pub largest_transaction: Option<(CommitTs, u64)>,
    /// What loading the full backup would do.
    pub backup_lines: Vec<String>,
    into_database: bool,
    /// Each changed row is written only once.
    writes_net_changes: bool,
    requirements: DestinationRequirements,
    /// The last transaction, and how many of its rows were counted. A large one arrives in several
    /// chunks.
    last_transaction: Option<(RecordId, u64)>,
}

/// The changes that a restore would write to one table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TableChanges {
    /// Changed rows.
    pub rows: RowCounts,
    /// The size of their values.
    pub value_bytes: u64,
}

/// Reads the range and counts its events. Writes nothing. If the restore would be refused, the plan
/// says why, and still counts the binlogs that exist.
///
/// # Errors
/// [`Error`] if the binlogs or the downstream cannot be read.
pub async fn plan(settings: &RestoreSettings, context: &Context) -> Result<Plan, Error> {
    let started = Instant::now();
    let allow_gaps = settings.range.allow_gaps;
    let preview = RestorePreview::open(settings).await?;
    let start = match &preview {
        Some(preview) if settings.continue_last => {
            Some(continue_after(&preview.last_restore, &settings.tables_text)?)
        }
        None if settings.continue_last => return Err(Error::ContinueNeedsDatabase),
        _ => None,
    };
    // Allow gaps, because the plan lists all of them. A restore would stop at the first.
    let mut range_settings = RangeSettings { allow_gaps: true, ..settings.range_after(start)? };
    let last_restore = preview.as_ref().and_then(|preview| preview.last_restore.as_ref());
    allow_idle_tables(&mut range_settings, settings, last_restore);
    let mut checked_range = CheckedRange::open_unchecked(&range_settings).await?;
    let mut refusals: Vec<String> = Vec::new();
    if let Err(refusal) = settings.check_stop() {
        refusals.push(refusal.to_string());
    }
    let in_place = InPlace::select(settings, &mut checked_range, context).await;
    let has_refused_selection = in_place.is_err();
    let in_place = in_place.unwrap_or_else(|refusal| {
        refusals.push(refusal.to_string());
        None
    });
    let settings = in_place.as_ref().map_or(settings, |in_place| &in_place.settings);
    let mut live_check =
        match LiveDataCheck::open(settings, &checked_range, in_place.as_ref()).await {
            Err(refusal @ Error::SourceCluster { .. }) => {
                // The selection may have refused this cluster already.
                if !has_refused_selection {
                    refusals.push(refusal.to_string());
                }
                None
            }
            live_check => live_check?,
        };
    let mut resumed_after = None;
    let mut earlier_gaps = Vec::new();
    if let Some(preview) = &preview {
        match preview.resume_point(settings, &checked_range).await {
            Ok(point) => {
                resumed_after = point.resumed_after;
                earlier_gaps = point.earlier_gaps;
            }
            Err(refusal) => refusals.push(refusal.to_string()),
        }
    }
    // A resumed restore does not check for live data.
    if resumed_after.is_some() {
        live_check = None;
    }
    let requested = checked_range.requested_range;
    let gaps = checked_range.accept_gaps(resumed_after.unwrap_or(requested.after)).await?;
    if !allow_gaps {
        refusals.extend(gaps.iter().map(ToString::to_string));
    }
    let mut plan = Plan {
        summary: Summary::new(&checked_range),
        refusals,
        into_database: settings.database().is_some(),
        writes_net_changes: settings.writes_net_changes(),
        requirements: DestinationRequirements::new(settings),
        ..Plan::default()
    };
    if let Some(in_place) = &in_place {
        plan.summary.notes.extend_from_slice(&in_place.selection.notes);
    }
    plan.summary.resumed_after = resumed_after.filter(|after| *after > requested.after);
    if !checked_range.range.is_empty() {
        let mut reader = checked_range.open_reader().await?;
        let mut next_ddl_finder = NextDdlFinder::new(settings.until_next_ddl);
        let mut next_ddl = None;
        let each = |event: &Event| {
            if next_ddl_finder.add_event(event)
                && let Event::Ddl(ddl) = event
            {
                next_ddl = Some((ddl.commit_ts, ddl.query.clone()));
                return Ok(false);
            }
            plan.add_event(event);
            if let Some(live_check) = &mut live_check {
                live_check.add_event(event);
            }
            Ok(true)
        };
        let skipped =
            read_events(checked_range.range, &mut reader, "planning", context, each).await?;
        plan.summary.counts.skipped = skipped;
        if let Some((commit_ts, _)) = &next_ddl {
            plan.summary.range.through = commit_ts.ts().prev().into();
        }
        plan.summary.next_ddl = next_ddl;
        if !allow_gaps {
            let gaps = reader.gaps().iter();
            plan.refusals.extend(gaps.map(|gap| binlog_range::Error::Gap(gap.clone()).to_string()));
        }
        plan.summary.gaps.extend_from_slice(reader.gaps());
    }
    if let Some(live_check) = live_check
        && let Err(refusal) = live_check.finish(&checked_range, context).await
    {
        plan.refusals.push(refusal.to_string());
    }
    if let Some(database) = settings.database() {
        let missing = plan.requirements.missing_objects(settings).await?;
        plan.refusals.extend(missing.iter().map(Error::to_string));
        plan.summary.notes.extend(plan.requirements.privilege_notes(database).await?);
    }
    plan.summary.set_earlier_gaps(earlier_gaps);
    plan.summary.elapsed = started.elapsed();
    Ok(plan)
}

impl Plan {
    fn add_event(&mut self, event: &Event) {
        self.summary.counts.add(event);
        self.requirements.add_event(event);
        match event {
            Event::Ddl(ddl) => {
                if self.ddls.len() < MAX_DDL_LINES && !ddl.early_index_drop {
                    self.ddls.push((ddl.commit_ts, ddl.query.clone()));
                }
            }
            Event::Transaction(txn) => self.add_rows(txn),
        }
    }

    fn add_rows(&mut self, txn: &Transaction) {
        let id = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
        let earlier_chunks =
            self.last_transaction.filter(|(last, _)| *last == id && txn.chunk != Chunk::WHOLE);
        let rows = earlier_chunks.map_or(0, |(_, rows)| rows) + txn.changes.len() as u64;
        self.last_transaction = Some((id, rows));
        if self.largest_transaction.is_none_or(|(_, most_rows)| rows > most_rows) {
            self.largest_transaction = Some((txn.commit_ts, rows));
        }
        for change in &txn.changes {
            let value_bytes = match &change.kind {
                ChangeKind::Insert(row) | ChangeKind::Delete(row) => row_size(row),
                ChangeKind::Update { before, after } => row_size(before) + row_size(after),
            };
            let name = format!("{}.{}", change.table.schema, change.table.table.name);
            let table = self.tables.entry(name).or_default();
            table.rows.add(&change.kind);
            table.value_bytes += value_bytes;
            self.value_bytes += value_bytes;
        }
    }

    /// Estimates how long a restore into a database takes. Returns `None` for text output.
    fn estimate(&self) -> Option<Duration> {
        let writing = self.summary.counts.rows.total() as f64 / ASSUMED_ROWS_PER_SECOND as f64;
        self.into_database.then(|| Duration::from_secs_f64(writing).max(self.summary.elapsed))
    }
}

fn row_size(row: &Row) -> u64 {
    let value_size = |value: &Value| match value {
        Value::Null => 0,
        Value::Decimal(text) => text.len(),
        Value::Text(bytes) | Value::Bytes(bytes) => bytes.len(),
        Value::Json(json) => json.body.len() + 1,
        _ => 8,
    };
    row.iter().flatten().map(|value| value_size(value) as u64).sum()
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let summary = &self.summary;
        writeln!(f, "plan: all changes {}", summary.range_text())?;
        for line in &self.backup_lines {
            writeln!(f, "{line}")?;
        }
        writeln!(f, "read from {}", summary.sources.join(", "))?;
        writeln!(f, "{}, {} skipped", summary.counts, summary.counts.skipped)?;
        let tables = counted(self.tables.len(), "table");
        writeln!(f, "{} of values in {tables}", ByteSize(self.value_bytes))?;
        if let Some((commit_ts, rows)) = self.largest_transaction {
            let time = local_time(commit_ts.ts());
            let rows = counted(rows, "row");
            writeln!(f, "largest transaction: {rows} at commit_ts {commit_ts} ({time})")?;
        }
        self.write_tables(f)?;
        self.write_ddls(f)?;
        summary.write_remarks(f)?;
        summary.write_next(f)?;
        for refusal in &self.refusals {
            writeln!(f, "A RESTORE WOULD BE REFUSED: {refusal}")?;
        }
        match self.estimate() {
            None => write!(
                f,
                "reading took {}; writing text takes about as long",
                seconds_text(summary.elapsed)
            ),
            Some(estimate) => write!(
                f,
                "reading took {}; restoring takes {} {}, if the downstream writes \
                 {ASSUMED_ROWS_PER_SECOND} rows per second",
                seconds_text(summary.elapsed),
                if self.writes_net_changes { "at most" } else { "about" },
                seconds_text(estimate)
            ),
        }
    }
}

impl Plan {
    fn write_tables(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut tables: Vec<(&String, &TableChanges)> = self.tables.iter().collect();
        tables.sort_by_key(|(name, table)| (std::cmp::Reverse(table.rows.total()), *name));
        if !tables.is_empty() {
            writeln!(f, "tables, the most changed first:")?;
        }
        let all_rows = self.summary.counts.rows.total().max(1) as f64;
        for (name, TableChanges { rows, value_bytes }) in tables.iter().take(MAX_TABLE_LINES) {
            let total = rows.total();
            let size = ByteSize(*value_bytes);
            let percent = total as f64 * 100.0 / all_rows;
            let total = counted(total, "row");
            writeln!(f, "  {name}: {total}, {percent:.0} % ({rows}), {size}")?;
        }
        if tables.len() > MAX_TABLE_LINES {
            writeln!(f, "  and {} more", tables.len() - MAX_TABLE_LINES)?;
        }
        Ok(())
    }

    fn write_ddls(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.ddls.is_empty() {
            writeln!(f, "DDL statements:")?;
        }
        for (commit_ts, query) in &self.ddls {
            writeln!(f, "  {commit_ts}  {}  {}", local_time(commit_ts.ts()), one_line(query))?;
        }
        let more = self.summary.counts.ddls.saturating_sub(self.ddls.len() as u64);
        if more > 0 {
            writeln!(f, "  and {more} more")?;
        }
        Ok(())
    }
}

fn seconds_text(time: Duration) -> String {
    format!("{:.1} s", time.as_secs_f64())
}

/// Formats a statement as one line, and truncates it if it is long.
fn one_line(query: &str) -> String {
    let mut text: String = query.split_whitespace().collect::<Vec<_>>().join(" ");
    if let Some((end, _)) = text.char_indices().nth(MAX_DDL_CHARS) {
        text.truncate(end);
        text.push('…');
    }
    text
}
