//! Compares the expected rows and tables with the downstream.

use std::collections::{BTreeMap, HashMap, HashSet};

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Row, TableRef};
use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_net_changes::NetChangeBuilder;
use binlog_net_changes::codec::row_size;
use binlog_render::masks::Masks;
use binlog_render::row_text::key_text;
use binlog_runner::producer::Producer;
use binlog_sink::{Error as SinkError, Fingerprints, row_counts};
use binlog_sql_client::Session;
use binlog_types::{CommitTs, TableId};
use binlog_undo::FollowedTables;

use super::expected::ExpectedContents;
use super::report::{ProveReport, TableComparison};

const ROWS_PER_QUERY: usize = 100;
const MAX_DIFFERENCES: usize = 20;
/// When the buffered rows of all tables exceed this size, all chunks are sent.
const MAX_OPEN_BYTES: usize = 16 << 20;

/// A row to look up in the destination.
#[derive(Debug)]
struct ExpectedRow {
    table: TableRef,
    row: Row,
    has_key: bool,
    /// The number of copies that should exist. 0: the row should not exist.
    copies: u64,
}

/// Compares the destination with `expected`, and adds the results to `report`.
pub(super) async fn compare(
    mut expected: ExpectedContents,
    session: &mut Session,
    mut report: ProveReport,
    position: CommitTs,
    masks: &Masks,
) -> Result<ProveReport, Error> {
    let mut comparison = Comparison {
        session,
        masks,
        tables: BTreeMap::new(),
        existing_tables: HashMap::new(),
        differences: Vec::new(),
    };
    let created_tables = expected.created_tables.clone();
    let required_tables = std::mem::take(&mut expected.required_tables);
    let absent_tables = std::mem::take(&mut expected.absent_tables);
    let mut chunks = Producer::start(position, move |send| send_rows(expected, send));
    while let Some(chunk) = chunks.next().await {
        comparison.compare_rows(&chunk).await.map_err(Error::sink(position))?;
    }
    let TableFindings { tables, uncompared_rows, incomplete_tables, expected_totals } =
        chunks.finish().await?;
    for name in &absent_tables {
        comparison.check_existence(name, false).await.map_err(Error::sink(position))?;
    }
    for name in &required_tables {
        comparison.check_existence(name, true).await.map_err(Error::sink(position))?;
    }
    for table in tables.existing().filter(|table| created_tables.contains(&table.table.id)) {
        if !incomplete_tables.contains(&table.table.id) {
            comparison.count_rows(table, None).await.map_err(Error::sink(position))?;
        } else if let Some(total) = expected_totals.get(&table.table.id) {
            let total = u64::try_from(*total).unwrap_or(0);
            comparison.count_rows(table, Some(total)).await.map_err(Error::sink(position))?;
        }
    }
    report.differences = comparison.differences;
    report.uncompared_rows = uncompared_rows.values().sum();
    let notes = uncompared_rows.into_iter();
    report.notes.extend(
        notes.map(|(reason, rows)| format!("{} NOT compared: {reason}", counted(rows, "row"))),
    );
    report.dropped_tables = absent_tables.len() as u64;
    report.comparisons = Some(comparison.tables);
    Ok(report)
}

/// What [`send_rows`] has learned about the tables, for the checks that follow the rows.
struct TableFindings {
    tables: FollowedTables,
    /// The number of rows that cannot be compared, by reason.
    uncompared_rows: BTreeMap<String, u64>,
    /// The tables that have rows which cannot be compared.
    incomplete_tables: HashSet<TableId>,
    /// How many rows a table should have, if its rows can only be counted.
    expected_totals: HashMap<TableId, i64>,
}

/// Buffers rows in chunks that one query can compare. A chunk has rows of one table. If the table
/// has a key, rows that should exist and rows that should be absent go into separate chunks.
struct Chunks<'a> {
    sender: &'a dyn Fn(Vec<ExpectedRow>) -> Result<(), Error>,
    /// The unsent chunks, by table and by whether the chunk's keys should be absent.
    open: HashMap<(QualifiedName, bool), Vec<ExpectedRow>>,
    bytes: usize,
}

impl Chunks<'_> {
    fn add(&mut self, row: ExpectedRow) -> Result<(), Error> {
        let max_rows = if row.has_key { ROWS_PER_QUERY } else { Fingerprints::MAX_ROWS };
        let chunk = self
            .open
            .entry((QualifiedName::of(&row.table), row.has_key && row.copies == 0))
            .or_default();
        self.bytes += row_size(&row.row);
        chunk.push(row);
        if chunk.len() >= max_rows {
            self.bytes -= chunk.iter().map(|row| row_size(&row.row)).sum::<usize>();
            (self.sender)(std::mem::take(chunk))?;
        }
        if self.bytes > MAX_OPEN_BYTES { self.send_all() } else { Ok(()) }
    }

    fn send_all(&mut self) -> Result<(), Error> {
        self.bytes = 0;
        self.open.drain().try_for_each(|(_, chunk)| (self.sender)(chunk))
    }
}

/// Sends the expected rows in chunks. Call this on a blocking thread, because it may read temporary
/// files.
fn send_rows(
    expected: ExpectedContents,
    sender: &dyn Fn(Vec<ExpectedRow>) -> Result<(), Error>,
) -> Result<TableFindings, Error> {
    let ExpectedContents {
        net_changes,
        limits,
        tables,
        created_tables,
        dropped_tables,
        countable_tables,
        mut uncompared_rows,
        ..
    } = expected;
    let mut chunks = Chunks { sender, open: HashMap::new(), bytes: 0 };
    let mut incomplete_tables = HashSet::new();
    let mut expected_totals = HashMap::<TableId, i64>::new();

    let mut net_changes = net_changes.finish()?;
    let altered_keyless_tables = net_changes.versions.altered_keyless_tables();
    let mut altered_keyless_rows = NetChangeBuilder::new(limits);
    net_changes.for_each::<Error>(|versions, net| {
        let Some(image) = net.after.as_ref().or(net.before.as_ref()) else {
            return Ok(());
        };
        let Some(version) = versions.get(image.version) else { return Ok(()) };
        let id = version.table.table.id;
        if dropped_tables.contains(&id) {
            return Ok(());
        }
        let mut leave_out = |reason: String| {
            incomplete_tables.insert(id);
            *uncompared_rows.entry(reason).or_default() += 1;
            Ok(())
        };
        if let Some(reason) = countable_tables.get(&id) {
            *expected_totals.entry(id).or_default() += net.added_copies;
            return leave_out(reason.clone());
        }
        let table = match tables.present_version(id) {
            Ok(table) => table.clone(),
            Err(reason) => return leave_out(reason.to_owned()),
        };
        let has_key = version.key.is_some();
        if !has_key && !created_tables.contains(&id) {
            let schema = &table.schema;
            let name = &table.table.name;
            return leave_out(format!(
                "{schema}.{name} has no key, and the range did not create it, so its earlier rows \
                 are not known"
            ));
        }
        if altered_keyless_tables.contains(&id) {
            // The range may insert a row under one version of the table and delete it under
            // another. So count all copies under the last version.
            return match tables.convert_image(versions, image, true) {
                Ok(row) => Ok(altered_keyless_rows.add_copies(&table, &row, net.added_copies)?),
                Err(reason) => leave_out(reason),
            };
        }
        let exists = net.after.is_some();
        let copies =
            if has_key { u64::from(exists) } else { u64::try_from(net.added_copies).unwrap_or(0) };
        let row = match tables.convert_image(versions, image, exists) {
            Ok(row) => row,
            Err(reason) => return leave_out(reason),
        };
        chunks.add(ExpectedRow { table, row, has_key, copies })
    })?;
    altered_keyless_rows.finish()?.for_each::<Error>(|versions, net| {
        let Some(image) = net.after.as_ref() else { return Ok(()) };
        let Some(version) = versions.get(image.version) else { return Ok(()) };
        let table = version.table.clone();
        let row = image.row.clone();
        let copies = u64::try_from(net.added_copies).unwrap_or(0);
        chunks.add(ExpectedRow { table, row, has_key: false, copies })
    })?;
    chunks.send_all()?;
    Ok(TableFindings { tables, uncompared_rows, incomplete_tables, expected_totals })
}

/// Compares rows with the destination, and collects the results.
struct Comparison<'a> {
    session: &'a mut Session,
    masks: &'a Masks,
    /// The results, by `db.table`.
    tables: BTreeMap<String, TableComparison>,
    /// The cached results of `check_existence`.
    existing_tables: HashMap<QualifiedName, bool>,
    differences: Vec<String>,
}

impl Comparison<'_> {
    fn result_mut(&mut self, name: &QualifiedName) -> &mut TableComparison {
        self.tables.entry(name.to_string()).or_default()
    }

    fn add_difference(&mut self, difference: String) {
        if self.differences.len() < MAX_DIFFERENCES {
            self.differences.push(difference);
        }
    }

    /// Returns whether a table exists. Records a difference if the answer is not `should_exist`.
    async fn check_existence(
        &mut self,
        name: &QualifiedName,
        should_exist: bool,
    ) -> Result<bool, SinkError> {
        if let Some(known) = self.existing_tables.get(name) {
            return Ok(*known);
        }
        let exists = self.session.has_table(&name.database, &name.table).await?;
        self.existing_tables.insert(name.clone(), exists);
        self.result_mut(name).wrong_existence = exists != should_exist;
        if exists != should_exist {
            let problem = if should_exist {
                "is not there, but should be"
            } else {
                "is there, but was dropped"
            };
            self.add_difference(format!("the table {name} {problem}"));
        }
        Ok(exists)
    }

    /// Compares the rows of one chunk.
    async fn compare_rows(&mut self, rows: &[ExpectedRow]) -> Result<(), SinkError> {
        let Some(first) = rows.first() else { return Ok(()) };
        let name = QualifiedName::of(&first.table);
        let exists = self.check_existence(&name, true).await?;
        let table = self.result_mut(&name);
        table.expected_rows += rows.iter().map(|row| row.copies).sum::<u64>();
        table.deleted_rows += rows.iter().filter(|row| row.copies == 0).count() as u64;
        if !exists {
            table.different_rows += rows.iter().filter(|row| row.copies > 0).count() as u64;
            return Ok(());
        }
        if !first.has_key {
            let images: Vec<&Row> = rows.iter().map(|row| &row.row).collect();
            let is_expected = |index: usize, count| rows[index].copies == count;
            let counts =
                row_counts::count_keyless(self.session, &first.table, &images, is_expected).await?;
            for (row, _) in rows.iter().zip(counts).filter(|(row, count)| row.copies != *count) {
                self.result_mut(&name).different_rows += 1;
                self.add_difference(row.describe_difference(self.masks));
            }
            return Ok(());
        }
        if count_different(self.session, rows).await? == 0 {
            return Ok(());
        }
        for row in rows {
            if count_different(self.session, std::slice::from_ref(row)).await? > 0 {
                self.result_mut(&name).different_rows += 1;
                self.add_difference(row.describe_difference(self.masks));
            }
        }
        Ok(())
    }

    /// Counts all rows of a table. `expected_total` is the expected count. If it is `None`, expects
    /// the number of compared rows that should exist.
    async fn count_rows(
        &mut self,
        table: &TableRef,
        expected_total: Option<u64>,
    ) -> Result<(), SinkError> {
        let name = QualifiedName::of(table);
        if !self.check_existence(&name, true).await? {
            return Ok(());
        }
        let sql = format!(
            "SELECT COUNT(*) FROM {}",
            self.session.quoted_table_name(&name.database, &name.table)
        );
        let found = self.session.fetch_number(&sql).await?;
        let table = self.result_mut(&name);
        table.expected_total = Some(expected_total.unwrap_or(table.expected_rows));
        table.found_total = Some(found);
        Ok(())
    }
}

impl ExpectedRow {
    fn describe_difference(&self, masks: &Masks) -> String {
        let table = &self.table.table;
        let key = table.key_columns();
        let row = key_text(key.as_deref(), table, &self.row, masks);
        let problem = if self.copies == 0 {
            "is there, but should not be"
        } else {
            "differs from the binlogs"
        };
        format!("{}.{} {row} {problem}", self.table.schema, table.name)
    }
}

/// Asks the server how many of these rows are not as they should be.
async fn count_different(session: &mut Session, rows: &[ExpectedRow]) -> Result<u64, SinkError> {
    let Some(first) = rows.first() else { return Ok(0) };
    let images: Vec<&Row> = rows.iter().map(|row| &row.row).collect();
    if first.copies == 0 {
        return row_counts::count_by_key(session, &first.table, &images).await;
    }
    let expected: u64 = rows.iter().map(|row| row.copies).sum();
    Ok(row_counts::count_equal(session, &first.table, &images).await?.abs_diff(expected))
}
