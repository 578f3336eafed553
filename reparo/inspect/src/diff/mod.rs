//! `reparo diff`: shows how rows differ between the start and the end of a range. Intermediate
//! states are ignored.
//!
//! The command reduces the range to one net change per row. It then converts each row's first and
//! last image to the table's final definition, and compares them.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use binlog_catalog::{ChangeKind, Chunk, Event, RowChange, Transaction};
use binlog_cli::text::{counted, counted_as};
use binlog_error::Error;
use binlog_hints::loss::Loss;
use binlog_net_changes::{Image, MemoryLimits, NetChange, NetChangeBuilder, TableVersions};
use binlog_range::{CheckedRange, RangeSettings};
use binlog_render::masks::Masks;
use binlog_render::row_text::{change_text, values_text};
use binlog_runner::Context;
use binlog_runner::counts::RowCounts;
use binlog_runner::read_events::read_events;
use binlog_runner::summary::Summary;
use binlog_runner::text_output::Format;
use binlog_selection::change_filter::ChangeFilter;
use binlog_types::{CommitTs, SchemaVersion, StartTs, local_time};
use binlog_undo::{FollowedTables, UndoReport, changes_unique_key};

use crate::change_output::{self, ChangeFormat, Rows};

/// What to compare, and how to show it.
#[derive(Clone, Debug)]
pub struct DiffSettings {
    /// The range, and its tables.
    pub range: RangeSettings,
    /// The output format.
    pub format: ChangeFormat,
    /// The output file to create, or empty for stdout. For Parquet, a directory or a URL.
    pub output_path: PathBuf,
    /// Memory for rows.
    pub memory: MemoryLimits,
}

/// How many rows differ, and which rows could not be compared.
#[derive(Clone, Debug, Default)]
pub struct DiffReport {
    /// The range, the sources, the gaps, and the counts of all changes.
    pub summary: Summary,
    /// The counts of differing rows, keyed by the table's name at the end of the range.
    pub tables: BTreeMap<String, RowCounts>,
    /// The number of rows whose changes cancel out: they returned to their initial values, or were
    /// inserted and then deleted.
    pub equal_rows: u64,
    /// Tables that lost rows through a DDL. No binlog contains those rows.
    pub losses: Vec<Loss>,
    /// The number of changed rows that could not be compared, by reason.
    pub uncompared_rows: BTreeMap<String, u64>,
    /// DDL statements in the range.
    pub ddls: Vec<String>,
}

/// The difference for one row. In a keyless table, `copies` identical rows were inserted or
/// deleted.
struct Difference {
    change: RowChange,
    copies: u64,
}

/// Shows the rows that differ between the start and the end of the range. With `-changed`, a
/// row starts before its first update of that group, and ends after its last one.
///
/// # Errors
/// [`Error`] if the range cannot be read, or the output cannot be written.
pub async fn diff(settings: &DiffSettings, context: &Context) -> Result<DiffReport, Error> {
    let range = CheckedRange::open_with_gaps(&settings.range).await?;
    let mut report = DiffReport { summary: Summary::new(&range), ..DiffReport::default() };
    let mut filter = ChangeFilter::default();
    filter.set_changed(context.changed.clone());
    if range.range.is_empty() {
        filter.check_changed()?;
        return Ok(report);
    }
    let format = settings.format;
    let temp_dir = &settings.range.spool_dir;
    let mut writer = change_output::open(
        format,
        &settings.output_path,
        Rows::NetChanges,
        range.range,
        temp_dir,
        context,
    )?;
    let mut tables = FollowedTables::default();
    let mut ddl_report = UndoReport::new(range.range);
    let mut net_changes = NetChangeBuilder::new(settings.memory.clone());
    let mut reader = range.open_reader().await?;
    let counts = &mut report.summary.counts;
    read_events(range.range, &mut reader, "reading", context, |event| {
        counts.add(event);
        match event {
            Event::Ddl(ddl) => tables.add_ddl(ddl, true, &settings.range.tables, &mut ddl_report),
            Event::Transaction(txn) => {
                for change in &txn.changes {
                    if filter.selects(txn, change)? {
                        tables.add_change(change, true);
                        net_changes.add_change(txn.commit_ts, change, true)?;
                    }
                }
            }
        }
        Ok(true)
    })
    .await?;
    filter.check_changed()?;
    report.summary.gaps.extend_from_slice(reader.gaps());
    report.losses = ddl_report.losses;
    report.ddls = ddl_report.ddls;
    let mut net_changes = net_changes.finish()?;
    let passes = if matches!(format, ChangeFormat::Text(Format::Sql(_))) { SQL_PASSES } else { 1 };
    for pass in 0..passes {
        net_changes.for_each::<Error>(|versions, net| {
            let difference = compare_images(versions, &tables, net);
            if pass == 0 {
                report.add(&difference);
            }
            let Ok(Some(difference)) = difference else { return Ok(()) };
            match format {
                ChangeFormat::Description => {
                    writer.write_line(&difference.text(net, &context.masks))
                }
                ChangeFormat::Text(Format::Sql(_)) => {
                    let changes = difference
                        .sql_changes()
                        .into_iter()
                        .filter(|change| sql_pass(&change.kind) == pass);
                    // All rows belong to one transaction.
                    let chunk = Chunk { before: 0, through: Some(1) };
                    writer.write(transaction(range.range.through, chunk, changes.collect()))
                }
                ChangeFormat::Text(_) | ChangeFormat::Parquet => {
                    let changes =
                        (0..difference.copies).map(|_| difference.change.clone()).collect();
                    writer.write(transaction(net.last_commit_ts, Chunk::WHOLE, changes))
                }
            }
        })?;
    }
    writer.finish()?;
    Ok(report)
}

/// SQL output has three passes: deletes, updates, inserts. This order avoids duplicate-key errors.
const SQL_PASSES: usize = 3;

/// Returns the pass of the SQL output that writes this kind of change.
fn sql_pass(kind: &ChangeKind) -> usize {
    match kind {
        ChangeKind::Delete(_) => 0,
        ChangeKind::Update { .. } => 1,
        ChangeKind::Insert(_) => 2,
    }
}

fn transaction(commit_ts: CommitTs, chunk: Chunk, changes: Vec<RowChange>) -> Event {
    let start_ts = StartTs::new(0);
    let schema_version = SchemaVersion(0);
    Event::Transaction(Transaction { start_ts, commit_ts, schema_version, chunk, changes })
}

/// Compares the first and the last image of a row. Returns `None` if they are equal.
///
/// # Errors
/// The reason why they cannot be compared.
fn compare_images(
    versions: &TableVersions,
    tables: &FollowedTables,
    net: &NetChange,
) -> Result<Option<Difference>, String> {
    let Some(image) = net.after.as_ref().or(net.before.as_ref()) else { return Ok(None) };
    let Some(version) = versions.get(image.version) else { return Ok(None) };
    let table = tables.present_version(version.table.table.id)?.clone();
    let convert = |image: &Option<Image>, exists: bool| {
        image.as_ref().map(|image| tables.convert_image(versions, image, exists)).transpose()
    };
    let (kind, copies) = if version.key.is_none() {
        match (convert(&net.after, net.added_copies > 0)?, net.added_copies) {
            (None, _) | (_, 0) => return Ok(None),
            (Some(row), 1..) => (ChangeKind::Insert(row), net.added_copies.unsigned_abs()),
            (Some(row), _) => (ChangeKind::Delete(row), net.added_copies.unsigned_abs()),
        }
    } else {
        // An ADD COLUMN gives its default to all existing rows. Do the same for the comparison.
        let filled_before = convert(&net.before, true)?;
        let kind = match (convert(&net.before, false)?, convert(&net.after, true)?) {
            (None, None) => return Ok(None),
            (None, Some(row)) => ChangeKind::Insert(row),
            (Some(row), None) => ChangeKind::Delete(row),
            (Some(_), Some(after))
                if filled_before
                    .iter()
                    .flatten()
                    .zip(&after)
                    .all(|(old, new)| old.is_none() || old == new) =>
            {
                return Ok(None);
            }
            (Some(before), Some(after)) => ChangeKind::Update { before, after },
        };
        (kind, 1)
    };
    Ok(Some(Difference { change: RowChange { table, kind }, copies }))
}

impl Difference {
    /// Describes the row and how it differs, on two lines.
    fn text(&self, net: &NetChange, masks: &Masks) -> String {
        let last = net.last_commit_ts;
        let changes = net.selected_count;
        let times = if changes == 1 {
            "changed once".to_owned()
        } else {
            format!("changed {changes} times, last")
        };
        let copies =
            if self.copies > 1 { format!("  {} copies", self.copies) } else { String::new() };
        format!(
            "{}{copies}  {times} at {}, commit_ts {last}\n    {}",
            change_text(&self.change, masks),
            local_time(last.ts()),
            values_text(&self.change, masks)
        )
    }

    /// Returns the changes to write as SQL. An update of a unique key becomes a delete and an
    /// insert, because another row may still hold the new value.
    fn sql_changes(&self) -> Vec<RowChange> {
        let change = |kind| RowChange { table: self.change.table.clone(), kind };
        match &self.change.kind {
            ChangeKind::Update { before, after }
                if changes_unique_key(&self.change.table.table, after, before) =>
            {
                vec![
                    change(ChangeKind::Delete(before.clone())),
                    change(ChangeKind::Insert(after.clone())),
                ]
            }
            _ => (0..self.copies).map(|_| self.change.clone()).collect(),
        }
    }
}

impl DiffReport {
    fn add(&mut self, difference: &Result<Option<Difference>, String>) {
        match difference {
            Ok(None) => self.equal_rows += 1,
            Ok(Some(Difference { change, copies })) => {
                let name = format!("{}.{}", change.table.schema, change.table.table.name);
                let rows = self.tables.entry(name).or_default();
                match &change.kind {
                    ChangeKind::Insert(_) => rows.inserted += copies,
                    ChangeKind::Update { .. } => rows.updated += copies,
                    ChangeKind::Delete(_) => rows.deleted += copies,
                }
            }
            Err(reason) => *self.uncompared_rows.entry(reason.clone()).or_default() += 1,
        }
    }
}

impl fmt::Display for DiffReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "differences {}", self.summary.range_text())?;
        self.summary.write_remarks(f)?;
        for ddl in &self.ddls {
            writeln!(f, "DDL inside the range: {ddl}")?;
        }
        for Loss { table, cause, commit_ts } in &self.losses {
            let time = local_time(commit_ts.ts());
            writeln!(
                f,
                "NOT SHOWN: {table} {cause} at {commit_ts} ({time}): the rows that it lost are in \
                 no binlog"
            )?;
        }
        for (reason, rows) in &self.uncompared_rows {
            writeln!(f, "NOT SHOWN: {}: {reason}", counted(*rows, "changed row"))?;
        }
        for (table, rows) in &self.tables {
            writeln!(f, "{table}: {rows}")?;
        }
        if self.equal_rows > 0 {
            writeln!(f, "{} changed, and then changed back", counted(self.equal_rows, "row"))?;
        }
        let rows: u64 = self.tables.values().map(RowCounts::total).sum();
        write!(
            f,
            "{}, after {}",
            counted_as(rows, "row differs", "rows differ"),
            counted(self.summary.counts.rows.total(), "change")
        )
    }
}

#[cfg(test)]
mod tests;
