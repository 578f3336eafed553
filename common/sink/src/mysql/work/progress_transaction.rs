//! Plans and runs transactions that change rows and save the row progress.
//!
//! These transactions are needed for keyless tables, where a change must not be applied twice. With
//! `keep_transactions_whole`, they contain the changes of all tables.

use std::collections::HashSet;
use std::sync::Arc;

use binlog_catalog::{ChangeKind, Row};
use binlog_sql_client::connection::Retries;
use binlog_sql_client::error_class::{ErrorClass, classify};
use binlog_sql_client::server_identity::LostCommits;
use binlog_sql_client::{NotApplied, shorten_sql};
use binlog_types::CommitTs;

use crate::dml::copy_counts::{CopyCount, net_copy_counts};
use crate::dml::json_types::{is_rewritable, is_skipped_update};
use crate::dml::ordered_change::OrderedChange;
use crate::dml::statement;
use crate::doubts::Copies;
use crate::error::{BEGIN, COMMIT};
use crate::mysql::session::sink_connection::Connection;
use crate::mysql::tables::sink_tables::SinkTables;
use crate::mysql::work::bulk_delete::{BulkDelete, PlannedDelete, plan_deletes};
use crate::mysql::work::mass_delete::MassDelete;
use crate::mysql::work::row_statement::{
    Limits, RowError, RowStatement, SingleRowStatement, check_length, is_duplicate,
    without_colliding_rows, without_unplaced_rows,
};
use crate::position::RowProgress;
use crate::sql::layout::Layout;
use crate::{Error, ErrorLocation};

/// The approximate size limit of a transaction on keyless tables. It is high because each
/// transaction may scan its tables twice, but stays below TiDB's limit of 100 MB. Does not apply
/// with `keep_transactions_whole` or `late_rows`.
pub(crate) const MAX_KEYLESS_BYTES: usize = 32 << 20;

/// A step of a [`ProgressTransaction`].
#[derive(Debug)]
pub(crate) enum TxnPart {
    /// Any statement. With `expected_rows`, the number of changed rows is checked.
    Sql {
        sql: Arc<String>,
        location: ErrorLocation,
        expected_rows: Option<ExpectedRows>,
    },
    /// A change of one row that another drainer may have applied.
    Unsure {
        sql: Arc<String>,
        location: ErrorLocation,
        action: &'static str,
    },
    /// An INSERT. If a row exists, its `on_duplicate` says what to do.
    Insert(RowStatement),
    SingleRow(SingleRowStatement),
    BulkDelete(BulkDelete),
    MassDelete(Box<MassDelete>),
}

/// The number of rows that a statement must change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExpectedRows {
    /// The verb for error messages.
    action: &'static str,
    pub(super) count: u64,
}

/// A failed attempt to run a [`ProgressTransaction`].
struct FailedAttempt {
    error: RowError,
    /// If the COMMIT was sent, the transaction may have taken effect.
    commit_sent: bool,
}

#[derive(Debug)]
pub(crate) struct ProgressTransaction {
    pub(crate) parts: Vec<TxnPart>,
    /// Location of the last row.
    pub(crate) location: ErrorLocation,
    /// The row progress to save. `None`: the transaction changes no keyless table, and may run
    /// twice.
    pub(crate) progress_after: Option<RowProgress>,
}

impl ProgressTransaction {
    pub(crate) async fn run(
        &self,
        connection: &mut Connection,
        sink_tables: Option<&SinkTables>,
    ) -> Result<(), Error> {
        let mut retries = Retries::default();
        let mut overwrite_duplicates = false;
        loop {
            let Err(FailedAttempt { error, commit_sent }) =
                self.run_once(connection, sink_tables, overwrite_duplicates).await
            else {
                self.record_progress(sink_tables);
                return Ok(());
            };
            connection.rollback().await;
            let source = match error {
                // TiDB checks for duplicate keys only at the COMMIT of an optimistic transaction.
                RowError::Sql { source, .. }
                    if commit_sent && !overwrite_duplicates && is_duplicate(&source) =>
                {
                    overwrite_duplicates = true;
                    continue;
                }
                RowError::Sql { source, .. } if classify(&source) != ErrorClass::Permanent => {
                    source
                }
                other => return Err(other.into_error()),
            };
            if commit_sent && let Some(after) = self.progress_after {
                match sink_tables {
                    // The COMMIT may still be running on the server. If so, `read_progress` blocks
                    // on the row lock until it ends.
                    Some(sink_tables)
                        if sink_tables.read_progress(connection).await?.0 == after =>
                    {
                        self.record_progress(Some(sink_tables));
                        return Ok(());
                    }
                    None if classify(&source) == ErrorClass::ConnectionLost => {
                        return Err(Error::OutcomeUnknown {
                            location: self.location.clone(),
                            source,
                        });
                    }
                    Some(_) | None => {}
                }
            }
            if !retries.wait(&source).await {
                return Err(Error::statement(&self.location, COMMIT, source));
            }
        }
    }

    pub(super) fn record_progress(&self, sink_tables: Option<&SinkTables>) {
        if let (Some(sink_tables), Some(after)) = (sink_tables, self.progress_after) {
            sink_tables.set_stored_progress(after);
        }
    }

    /// Runs the transaction once. With `overwrite_duplicates`, an INSERT overwrites existing rows.
    async fn run_once(
        &self,
        connection: &mut Connection,
        sink_tables: Option<&SinkTables>,
        overwrite_duplicates: bool,
    ) -> Result<(), FailedAttempt> {
        let before_commit = |error| FailedAttempt { error, commit_sent: false };
        let begun = connection.begin().await.map_err(RowError::sql(&self.location, BEGIN));
        begun.map_err(before_commit)?;
        self.write(connection, sink_tables, overwrite_duplicates).await.map_err(before_commit)?;
        let committed = connection.commit().await.map_err(RowError::sql(&self.location, COMMIT));
        committed.map_err(|error| FailedAttempt { error, commit_sent: true })
    }

    /// Does all but BEGIN and COMMIT. The progress goes first: if it is wrong, so are the rows.
    pub(super) async fn write(
        &self,
        connection: &mut Connection,
        sink_tables: Option<&SinkTables>,
        overwrite_duplicates: bool,
    ) -> Result<(), RowError> {
        if let (Some(sink_tables), Some(after)) = (sink_tables, self.progress_after) {
            let progress_error = Error::cannot("write the row progress");
            let sql = sink_tables.save_progress_statement(sink_tables.stored_progress(), after);
            let changed_rows =
                connection.execute_once(&sql).await.map_err(|source| match classify(&source) {
                    ErrorClass::Permanent => RowError::Permanent(progress_error(source)),
                    _ => RowError::sql(&self.location, &sql)(source),
                })?;
            if changed_rows == 0 {
                let lost = LostCommits::error(
                    "the row progress is not the one that the sink wrote last".to_owned(),
                );
                return Err(RowError::Permanent(progress_error(lost)));
            }
        }
        for part in &self.parts {
            if !connection.leaves_out(&part.location()) {
                part.run(connection, overwrite_duplicates).await?;
            }
        }
        // A later run skips these rows, and so would not find their suspect flags again.
        connection.doubts.save().await.map_err(RowError::Permanent)
    }
}

impl TxnPart {
    /// The table that the part changes, with the commit_ts of one of its rows.
    pub(crate) fn location(&self) -> ErrorLocation {
        match self {
            TxnPart::Sql { location, .. } | TxnPart::Unsure { location, .. } => location.clone(),
            TxnPart::Insert(statement) => statement.location.clone(),
            TxnPart::SingleRow(statement) => statement.location.clone(),
            TxnPart::BulkDelete(bulk) => bulk.location.clone(),
            TxnPart::MassDelete(mass) => mass.location(),
        }
    }

    /// Runs the part in the open transaction.
    pub(super) async fn run(
        &self,
        connection: &mut Connection,
        overwrite_duplicates: bool,
    ) -> Result<(), RowError> {
        match self {
            TxnPart::Sql { sql, location, expected_rows } => {
                let ignoring = if overwrite_duplicates {
                    without_colliding_rows(connection, location, sql)
                } else {
                    None
                };
                let mut result =
                    connection.execute_in_transaction(ignoring.as_ref().unwrap_or(sql)).await;
                if result.as_ref().is_err_and(is_duplicate)
                    && let Some(sql) = without_colliding_rows(connection, location, sql)
                {
                    result = connection.execute_in_transaction(&sql).await;
                }
                if let Some(sql) = without_unplaced_rows(connection, location, sql, &result) {
                    result = connection.execute_in_transaction(&sql).await;
                }
                let found = result.map_err(RowError::sql(location, sql))?;
                connection.doubt_changed_value(location).await;
                if let Some(ExpectedRows { action, count: expected }) = *expected_rows {
                    connection
                        .doubts
                        .check_copies(location, action, Copies { expected, found }, sql)
                        .map_err(RowError::Permanent)?;
                }
            }
            TxnPart::Unsure { sql, location, action } => {
                let changed_rows = match connection.execute_in_transaction(sql).await {
                    Err(error) if is_duplicate(&error) => 0,
                    result => result.map_err(RowError::sql(location, sql))?,
                };
                connection.doubt_changed_value(location).await;
                if changed_rows == 0 {
                    tracing::warn!(
                        %location, action, statement = shorten_sql(sql),
                        "skipped a change: another drainer most likely applied it before it was \
                         killed"
                    );
                    connection.report_not_applied(NotApplied::Row);
                }
            }
            TxnPart::Insert(statement) => {
                let overwriting =
                    if overwrite_duplicates { statement.overwriting_sql() } else { None };
                let sql = overwriting.as_ref().unwrap_or(&statement.sql);
                let mut result = connection.execute_in_transaction(sql).await;
                if result.as_ref().is_err_and(is_duplicate)
                    && let Some(sql) = statement.overwriting_sql()
                {
                    result = connection.execute_in_transaction(&sql).await;
                }
                if let Some(sql) =
                    without_unplaced_rows(connection, &statement.location, sql, &result)
                {
                    result = connection.execute_in_transaction(&sql).await;
                }
                let found = result.map_err(RowError::sql(&statement.location, &statement.sql))?;
                if found < statement.deleted_rows {
                    connection.doubts.add_suspect(&statement.location);
                }
                connection.doubt_changed_value(&statement.location).await;
            }
            TxnPart::SingleRow(statement) => statement.apply(connection, true).await?,
            TxnPart::BulkDelete(bulk) => bulk.run(connection).await?,
            TxnPart::MassDelete(mass) => {
                let counts = mass.run(connection).await?;
                let rest = plan_net_changes(&counts, mass.limits, Search::ByValues);
                for part in rest {
                    Box::pin(part.run(connection, overwrite_duplicates)).await?;
                }
            }
        }
        Ok(())
    }
}

/// Plans the changes of keyless tables.
///
/// # Errors
/// If the statement for a single row exceeds `max_allowed_packet`.
pub(crate) fn plan_parts(
    chunk: &[OrderedChange<'_>],
    limits: Limits,
) -> Result<Vec<TxnPart>, Error> {
    let (unsure, certain) =
        chunk.split_at(chunk.partition_point(|row| row.commit_ts <= limits.unsure_through));
    // Another drainer may have applied some of these changes. Apply them one by one, to find out
    // which.
    let mut parts = plan_one_by_one(unsure, limits, Applied::Maybe);
    // Net changes turn an update into a DELETE and an INSERT, which would lose the values of
    // destination-only columns. So if a table has both such columns and updates, apply its changes
    // one by one.
    let is_unsafe_update = |row: &&OrderedChange<'_>| {
        row.layout.has_extra_columns && matches!(row.kind, ChangeKind::Update { .. })
    };
    let updated_layouts: HashSet<_> =
        certain.iter().filter(is_unsafe_update).map(|row| Arc::as_ptr(&row.layout)).collect();
    let (one_by_one, certain): (Vec<_>, Vec<_>) =
        certain.iter().partition(|row| updated_layouts.contains(&Arc::as_ptr(&row.layout)));
    parts.extend(plan_one_by_one(one_by_one, limits, Applied::No));
    parts.extend(match net_copy_counts(certain.iter().copied()) {
        Some(counts) => plan_net_changes(&counts, limits, Search::FingerprintsFirst),
        None => plan_one_by_one(certain, limits, Applied::No),
    });
    for part in &parts {
        if let TxnPart::Sql { sql, location, .. } | TxnPart::Unsure { sql, location, .. } = part {
            check_length(sql, location, limits.max_packet_bytes)?;
        }
    }
    Ok(parts)
}

/// Collects parts. Inserted rows with the same table and columns become one INSERT.
#[derive(Default)]
struct PartsBuilder {
    parts: Vec<TxnPart>,
    /// The unfinished INSERT, to which the next row may be appended.
    open_insert: Option<OpenInsert>,
}

struct OpenInsert {
    layout: *const Layout,
    columns: Vec<usize>,
    sql: String,
    location: ErrorLocation,
}

impl PartsBuilder {
    fn insert(&mut self, layout: &Arc<Layout>, row: &Row, commit_ts: CommitTs, max_bytes: usize) {
        let columns = layout.columns_with_value(row);
        let mut values = String::new();
        statement::push_row(&mut values, layout, &columns, row);
        match &mut self.open_insert {
            Some(open)
                if open.layout == Arc::as_ptr(layout)
                    && open.columns == columns
                    && open.sql.len() + values.len() < max_bytes =>
            {
                open.sql.push(',');
                open.sql.push_str(&values);
                open.location.commit_ts = commit_ts;
            }
            _ => {
                self.finish_insert();
                let sql = statement::insert_head("INSERT", layout, &columns) + &values;
                let location = layout.location_at(commit_ts);
                self.open_insert =
                    Some(OpenInsert { layout: Arc::as_ptr(layout), columns, sql, location });
            }
        }
    }

    fn finish_insert(&mut self) {
        if let Some(OpenInsert { sql, location, .. }) = self.open_insert.take() {
            self.parts.push(TxnPart::Sql { sql: Arc::new(sql), location, expected_rows: None });
        }
    }

    fn push(&mut self, part: TxnPart) {
        self.finish_insert();
        self.parts.push(part);
    }

    fn finish(mut self) -> Vec<TxnPart> {
        self.finish_insert();
        self.parts
    }
}

/// How to find the rows to delete.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Search {
    FingerprintsFirst,
    ByValues,
}

/// Plans deletes and then inserts.
fn plan_net_changes(counts: &[CopyCount<'_>], limits: Limits, search: Search) -> Vec<TxnPart> {
    let mut parts = PartsBuilder::default();
    let (removed, added) = counts.split_at(counts.partition_point(|count| count.difference < 0));
    let mut tables: Vec<(&Arc<Layout>, Vec<&CopyCount<'_>>)> = Vec::new();
    for row in removed {
        match tables.iter_mut().find(|(layout, _)| Arc::ptr_eq(layout, &row.layout)) {
            Some((_, rows)) => rows.push(row),
            None => tables.push((&row.layout, vec![row])),
        }
    }
    for (layout, mut rows) in tables {
        if search == Search::FingerprintsFirst {
            let all_rows = std::mem::take(&mut rows);
            for mass in MassDelete::plan(layout, &all_rows, limits, &mut rows) {
                parts.push(TxnPart::MassDelete(Box::new(mass)));
            }
        }
        for delete in plan_deletes(layout, &rows, limits) {
            match delete {
                PlannedDelete::Bulk(bulk) => parts.push(TxnPart::BulkDelete(bulk)),
                PlannedDelete::Single(row, condition) => {
                    let copies = row.difference.unsigned_abs();
                    let sql = Arc::new(statement::delete_where(layout, &condition, copies));
                    let location = layout.location_at(row.commit_ts);
                    parts.push(TxnPart::Sql {
                        sql,
                        location,
                        expected_rows: Some(ExpectedRows { action: "delete", count: copies }),
                    });
                }
            }
        }
    }
    for row in added {
        for _ in 0..row.difference.unsigned_abs() {
            parts.insert(&row.layout, row.row, row.commit_ts, limits.max_statement_bytes);
        }
    }
    parts.finish()
}

/// Whether another drainer has already applied a change.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Applied {
    Maybe,
    No,
}

/// Plans the changes one by one, in their order.
fn plan_one_by_one<'r, 'a: 'r>(
    rows: impl IntoIterator<Item = &'r OrderedChange<'a>>,
    limits: Limits,
    applied: Applied,
) -> Vec<TxnPart> {
    let mut parts = PartsBuilder::default();
    for row in rows {
        let layout = &row.layout;
        let (sql, action) = match row.kind {
            ChangeKind::Insert(values) if applied == Applied::Maybe => {
                (statement::insert_row("INSERT", layout, values), "insert")
            }
            ChangeKind::Insert(values) => {
                parts.insert(layout, values, row.commit_ts, limits.max_statement_bytes);
                continue;
            }
            ChangeKind::Delete(values) => {
                let condition = statement::best_row_condition(layout, values);
                (statement::delete_where(layout, &condition, 1), "delete")
            }
            ChangeKind::Update { before, after }
                if applied == Applied::No && is_skipped_update(row) && is_rewritable(row) =>
            {
                let condition = statement::best_row_condition(layout, before);
                parts.push(TxnPart::Sql {
                    sql: Arc::new(statement::delete_where(layout, &condition, 1)),
                    location: layout.location_at(row.commit_ts),
                    expected_rows: Some(ExpectedRows { action: "update", count: 1 }),
                });
                parts.insert(layout, after, row.commit_ts, limits.max_statement_bytes);
                continue;
            }
            ChangeKind::Update { before, after } => {
                let condition = statement::best_row_condition(layout, before);
                let assignments = statement::assignments(layout, after);
                (statement::update_where(layout, &assignments, &condition), "update")
            }
        };
        let sql = Arc::new(sql);
        let location = layout.location_at(row.commit_ts);
        parts.push(if applied == Applied::Maybe {
            TxnPart::Unsure { sql, location, action }
        } else {
            TxnPart::Sql { sql, location, expected_rows: Some(ExpectedRows { action, count: 1 }) }
        });
    }
    parts.finish()
}
