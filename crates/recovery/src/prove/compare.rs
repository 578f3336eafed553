//! Compares the expected rows and tables with the destination.

use std::collections::{BTreeMap, HashMap, HashSet};

use binlog_catalog::{Row, TableRef};
use binlog_changes::NetChangeBuilder;
use binlog_database::Session;
use binlog_sink::{Error as SinkError, row_counts};
use binlog_types::{CommitTs, TableId};
use tokio::sync::mpsc;

use super::expected::{ExpectedContents, TableName, table_name};
use super::report::{ProveReport, TableComparison};
use crate::error::Error;
use crate::row_text::key_text;
use crate::undo::FollowedTables;

const ROWS_PER_QUERY: usize = 100;
const MAX_DIFFERENCES: usize = 20;
const MAX_WAITING_QUERIES: usize = 16;

/// A row to look up in the destination.
#[derive(Debug)]
struct ExpectedRow {
    table: TableRef,
    row: Row,
    has_key: bool,
    /// The number of copies that should exist. 0: the row should not exist.
    copies: u64,
}

pub(super) async fn compare(
    mut expected: ExpectedContents,
    session: &mut Session,
    mut report: ProveReport,
    position: CommitTs,
) -> Result<ProveReport, Error> {
    let mut comparison = Comparison {
        session,
        tables: BTreeMap::new(),
        existing_tables: HashMap::new(),
        differences: Vec::new(),
    };
    let created_tables = expected.created_tables.clone();
    let required_tables = std::mem::take(&mut expected.required_tables);
    let absent_tables = std::mem::take(&mut expected.absent_tables);
    let (sender, mut chunks) = mpsc::channel(MAX_WAITING_QUERIES);
    let reader = tokio::task::spawn_blocking(move || send_rows(expected, &sender));
    let compared = async {
        while let Some(chunk) = chunks.recv().await {
            comparison.compare_rows(&chunk).await?;
        }
        Ok::<_, SinkError>(())
    };
    let compared = compared.await;
    drop(chunks);
    let sent = reader.await.unwrap_or(Err(Error::ReaderPanicked { position }));
    compared.map_err(Error::sink(position))?;
    let SentRows { tables, uncompared_rows, incomplete_tables, expected_totals } = sent?;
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
    report.notes.extend(notes.map(|(reason, rows)| format!("{rows} row(s) NOT compared: {reason}")));
    report.dropped_tables = absent_tables.len() as u64;
    report.comparisons = Some(comparison.tables);
    Ok(report)
}

struct SentRows {
    tables: FollowedTables,
    /// The number of rows that cannot be compared, by reason.
    uncompared_rows: BTreeMap<String, u64>,
    /// The tables that have rows which cannot be compared.
    incomplete_tables: HashSet<TableId>,
    /// How many rows a table should have, if its rows can only be counted.
    expected_totals: HashMap<TableId, i64>,
}

/// Sends the expected rows to `sender` in chunks. The rows of a chunk belong to one table, and either all or none of
/// them should exist. Call this on a blocking thread, because it may read temporary files.
fn send_rows(expected: ExpectedContents, sender: &mpsc::Sender<Vec<ExpectedRow>>) -> Result<SentRows, Error> {
    let ExpectedContents {
        net_changes,
        limits,
        mut tables,
        created_tables,
        dropped_tables,
        countable_tables,
        mut uncompared_rows,
        ..
    } = expected;
    let mut chunks: HashMap<(TableName, bool), Vec<ExpectedRow>> = HashMap::new();
    let (mut incomplete_tables, mut expected_totals) = (HashSet::new(), HashMap::<TableId, i64>::new());
    let mut receiver_open = true;
    let mut net_changes = net_changes.finish()?;
    let altered_keyless_tables = net_changes.versions.altered_keyless_tables();
    let mut altered_keyless_rows = NetChangeBuilder::new(limits);
    net_changes.for_each::<Error>(|versions, net| {
        let Some(image) = net.after.as_ref().or(net.before.as_ref()).filter(|_| receiver_open) else {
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
            let (schema, name) = (&table.schema, &table.table.name);
            return leave_out(format!(
                "{schema}.{name} has no key, and the range did not create it, so its earlier rows are not known"
            ));
        }
        if altered_keyless_tables.contains(&id) {
            // The range may insert a row under one version of the table and delete it under another. So count all
            // copies under the last version.
            return match tables.convert_image(versions, image, true) {
                Ok(row) => Ok(altered_keyless_rows.add_copies(&table, &row, net.added_copies)?),
                Err(reason) => leave_out(reason),
            };
        }
        let exists = net.after.is_some();
        let copies = if has_key { u64::from(exists) } else { u64::try_from(net.added_copies).unwrap_or(0) };
        let row = match tables.convert_image(versions, image, exists) {
            Ok(row) => row,
            Err(reason) => return leave_out(reason),
        };
        let chunk = chunks.entry((table_name(&table), copies == 0)).or_default();
        chunk.push(ExpectedRow { table, row, has_key, copies });
        // The copies of a keyless row need a query of their own.
        if chunk.len() >= if has_key { ROWS_PER_QUERY } else { 1 } {
            receiver_open = sender.blocking_send(std::mem::take(chunk)).is_ok();
        }
        Ok(())
    })?;
    altered_keyless_rows.finish()?.for_each::<Error>(|versions, net| {
        let Some(image) = net.after.as_ref().filter(|_| receiver_open) else { return Ok(()) };
        let Some(version) = versions.get(image.version) else { return Ok(()) };
        let (table, row) = (version.table.clone(), image.row.clone());
        let copies = u64::try_from(net.added_copies).unwrap_or(0);
        receiver_open =
            sender.blocking_send(vec![ExpectedRow { table, row, has_key: false, copies }]).is_ok();
        Ok(())
    })?;
    for chunk in chunks.into_values().filter(|chunk| !chunk.is_empty()) {
        if sender.blocking_send(chunk).is_err() {
            break;
        }
    }
    Ok(SentRows { tables, uncompared_rows, incomplete_tables, expected_totals })
}

/// Compares rows with the destination, and collects the results.
struct Comparison<'a> {
    session: &'a mut Session,
    /// The results, by `db.table`.
    tables: BTreeMap<String, TableComparison>,
    /// The cached results of `check_existence`.
    existing_tables: HashMap<TableName, bool>,
    differences: Vec<String>,
}

impl Comparison<'_> {
    fn table(&mut self, (schema, table): &TableName) -> &mut TableComparison {
        self.tables.entry(format!("{schema}.{table}")).or_default()
    }

    fn add_difference(&mut self, difference: String) {
        if self.differences.len() < MAX_DIFFERENCES {
            self.differences.push(difference);
        }
    }

    /// Returns whether a table exists. Records a difference if the answer is not `should_exist`.
    async fn check_existence(&mut self, name: &TableName, should_exist: bool) -> Result<bool, SinkError> {
        if let Some(known) = self.existing_tables.get(name) {
            return Ok(*known);
        }
        let exists = self.session.has_table(&name.0, &name.1).await?;
        self.existing_tables.insert(name.clone(), exists);
        self.table(name).wrong_existence = exists != should_exist;
        if exists != should_exist {
            let problem =
                if should_exist { "is not there, but should be" } else { "is there, but was dropped" };
            self.add_difference(format!("the table {}.{} {problem}", name.0, name.1));
        }
        Ok(exists)
    }

    /// Compares rows of one table. All of them should exist, or none.
    async fn compare_rows(&mut self, rows: &[ExpectedRow]) -> Result<(), SinkError> {
        let Some(first) = rows.first() else { return Ok(()) };
        let name = (first.table.schema.to_string(), first.table.table.name.clone());
        let exists = self.check_existence(&name, true).await?;
        let table = self.table(&name);
        table.expected_rows += rows.iter().map(|row| row.copies).sum::<u64>();
        table.deleted_rows += rows.iter().filter(|row| row.copies == 0).count() as u64;
        if !exists {
            table.different_rows += rows.iter().filter(|row| row.copies > 0).count() as u64;
            return Ok(());
        }
        if count_different(self.session, rows).await? == 0 {
            return Ok(());
        }
        for row in rows {
            if count_different(self.session, std::slice::from_ref(row)).await? > 0 {
                self.table(&name).different_rows += 1;
                self.add_difference(row.describe_difference());
            }
        }
        Ok(())
    }

    /// Counts all rows of a table. `expected_total` is the expected count. If it is `None`, expects the number of
    /// compared rows that should exist.
    async fn count_rows(&mut self, table: &TableRef, expected_total: Option<u64>) -> Result<(), SinkError> {
        let name = (table.schema.to_string(), table.table.name.clone());
        if !self.check_existence(&name, true).await? {
            return Ok(());
        }
        let sql = format!("SELECT COUNT(*) FROM {}", self.session.quoted_table_name(&name.0, &name.1));
        let found = self.session.fetch_number(&sql).await?;
        let table = self.table(&name);
        table.expected_total = Some(expected_total.unwrap_or(table.expected_rows));
        table.found_total = Some(found);
        Ok(())
    }
}

impl ExpectedRow {
    fn describe_difference(&self) -> String {
        let table = &self.table.table;
        let key = table.key_columns();
        let row = key_text(key.as_deref(), table, &self.row);
        let problem =
            if self.copies == 0 { "is there, but should not be" } else { "differs from the binlogs" };
        format!("{}.{} {row} {problem}", self.table.schema, table.name)
    }
}

/// Asks the server how many of these rows are not as they should be.
async fn count_different(session: &mut Session, rows: &[ExpectedRow]) -> Result<u64, SinkError> {
    let Some(first) = rows.first() else { return Ok(0) };
    let images: Vec<&Row> = rows.iter().map(|row| &row.row).collect();
    if first.copies == 0 && first.has_key {
        return row_counts::count_by_key(session, &first.table, &images).await;
    }
    let expected: u64 = rows.iter().map(|row| row.copies).sum();
    Ok(row_counts::count_equal(session, &first.table, &images).await?.abs_diff(expected))
}
