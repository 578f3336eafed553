//! Deletes many rows of a keyless table in a few passes over the table, instead of one pass for
//! each row.
//!
//! A condition finds all copies of a row, but often only some of them must be deleted. So the sink
//! first counts the copies, in the same transaction. A single DELETE then removes the rows whose
//! copies must all be deleted. Each remaining row gets its own DELETE with a LIMIT.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::Arc;

use binlog_catalog::{Column, Row, Value};
use binlog_sql_client::literal::lossy_text;
use binlog_types::CommitTs;
use sqlx::Row as _;

use crate::ErrorLocation;
use crate::dml::copy_counts::CopyCount;
use crate::dml::statement;
use crate::doubts::Copies;
use crate::mysql::session::sink_connection::Connection;
use crate::mysql::work::row_statement::{Limits, RowError};
use crate::sql::json;
use crate::sql::layout::Layout;
use crate::sql::pattern::count_query;

/// Maximum number of different rows in a [`BulkDelete`].
pub(crate) const MAX_ROWS: usize = 256;
/// Minimum number of rows for a bulk delete. Smaller groups use one DELETE per row.
const MIN_ROWS: usize = 4;
/// Maximum number of columns in a [`prefilter`].
const MAX_PREFILTER_COLUMNS: usize = 3;

#[derive(Debug)]
pub(crate) enum PlannedDelete<'a> {
    Bulk(BulkDelete),
    /// One row, with the condition that finds it.
    Single(&'a CopyCount<'a>, String),
}

/// Plans to delete rows of one table. Splits them into groups, so that no statement gets too long.
pub(crate) fn plan_deletes<'a>(
    layout: &Arc<Layout>,
    rows: &[&'a CopyCount<'a>],
    limits: Limits,
) -> Vec<PlannedDelete<'a>> {
    let mut deletes = Vec::new();
    let mut group = Vec::new();
    let mut group_bytes = 0;
    for row in rows {
        let condition = statement::equal_row_condition(layout, row.row);
        // The prefilter repeats the values of the condition.
        let bytes = 2 * condition.len();
        if group.len() >= MAX_ROWS || group_bytes + bytes > limits.max_statement_bytes {
            plan_group(layout, std::mem::take(&mut group), &mut deletes);
            group_bytes = 0;
        }
        group_bytes += bytes;
        group.push((*row, condition));
    }
    plan_group(layout, group, &mut deletes);
    deletes
}

fn plan_group<'a>(
    layout: &Arc<Layout>,
    rows: Vec<(&'a CopyCount<'a>, String)>,
    deletes: &mut Vec<PlannedDelete<'a>>,
) {
    if rows.len() >= MIN_ROWS {
        deletes.push(PlannedDelete::Bulk(BulkDelete::new(layout, rows)));
    } else {
        for (row, condition) in rows {
            deletes.push(PlannedDelete::Single(
                row,
                condition + &json::order_by_types(layout, row.row),
            ));
        }
    }
}

#[derive(Debug)]
struct RowToDelete {
    condition: String,
    /// See [`json::order_by_types`].
    order: String,
    has_json: bool,
    copies: u64,
    location: ErrorLocation,
}

/// Rows of one table to delete.
#[derive(Debug)]
pub(crate) struct BulkDelete {
    table: String,
    /// See [`prefilter`].
    prefilter: String,
    rows: Vec<RowToDelete>,
    /// Location of the last row.
    pub(crate) location: ErrorLocation,
}

impl BulkDelete {
    fn new(layout: &Arc<Layout>, rows: Vec<(&CopyCount<'_>, String)>) -> Self {
        let prefilter = prefilter(
            layout,
            &rows.iter().map(|(row, _)| *row).collect::<Vec<_>>(),
            MAX_PREFILTER_COLUMNS,
        );
        let location =
            layout.location_at(rows.last().map_or(CommitTs::ZERO, |(row, _)| row.commit_ts));
        let rows = rows.into_iter().map(|(row, condition)| RowToDelete {
            condition,
            order: json::order_by_types(layout, row.row),
            has_json: row.row.iter().any(|value| matches!(value, Some(Value::Json(_)))),
            copies: row.difference.unsigned_abs(),
            location: layout.location_at(row.commit_ts),
        });
        BulkDelete {
            table: statement::quoted_table(layout),
            prefilter,
            rows: rows.collect(),
            location,
        }
    }

    /// Deletes the rows. Must run in a transaction.
    pub(crate) async fn run(&self, connection: &mut Connection) -> Result<(), RowError> {
        let mut fully_deleted_rows = Vec::new();
        let mut expected = 0;
        for (row, found) in self.rows.iter().zip(self.count_copies(connection).await?) {
            if found == row.copies {
                fully_deleted_rows.push(row);
                expected += found;
                continue;
            }
            let RowToDelete { condition, order, has_json, copies, .. } = row;
            let sql = format!("DELETE FROM {} WHERE {condition}{order} LIMIT {copies}", self.table);
            // The copies may have been counted for another row that differs only in the types
            // or the last digits inside its JSON.
            let is_missing = found < *copies && !has_json;
            let deleted = if is_missing { found } else { self.delete(connection, &sql).await? };
            let copies = Copies { expected: row.copies, found: deleted };
            connection
                .doubts
                .check_copies(&row.location, "delete", copies, &sql)
                .map_err(RowError::Permanent)?;
        }
        if !fully_deleted_rows.is_empty() {
            let condition = self.any_row_condition(&fully_deleted_rows);
            let sql = format!("DELETE FROM {} WHERE {condition}", self.table);
            let deleted = self.delete(connection, &sql).await?;
            connection
                .doubts
                .check_copies(&self.location, "delete", Copies { expected, found: deleted }, &sql)
                .map_err(RowError::Permanent)?;
        }
        Ok(())
    }

    /// Returns how many copies of each row the table has.
    async fn count_copies(&self, connection: &mut Connection) -> Result<Vec<u64>, RowError> {
        let any_condition = self.any_row_condition(&self.rows.iter().collect::<Vec<_>>());
        let conditions = self.rows.iter().map(|row| row.condition.as_str());
        let sql = count_query(&self.table, conditions, &any_condition);
        let with_statement = |source| RowError::sql(&self.location, &sql)(source);
        let mut copies = vec![0; self.rows.len()];
        for row in connection.fetch_long(&sql).await.map_err(with_statement)? {
            let field =
                |column: usize| row.try_get::<Option<u64>, _>(column).map_err(with_statement);
            if let (Some(index), Some(count)) = (field(0)?, field(1)?)
                && let Some(copies) =
                    usize::try_from(index).ok().and_then(|index| copies.get_mut(index))
            {
                *copies = count;
            }
        }
        Ok(copies)
    }

    async fn delete(&self, connection: &mut Connection, sql: &str) -> Result<u64, RowError> {
        let result = connection.execute_without_timeout(&Arc::new(sql.to_owned())).await;
        result.map_err(RowError::sql(&self.location, sql))
    }

    fn any_row_condition(&self, rows: &[&RowToDelete]) -> String {
        let conditions: Vec<String> =
            rows.iter().map(|row| format!("({})", row.condition)).collect();
        format!("{}({})", self.prefilter, conditions.join(" OR "))
    }
}

/// Writes `` `a` IN (…) AND `b` IN (…) AND `` from the values of `rows`, for the columns with the
/// most distinct values. This cheap test rejects most other rows of the table, so the server rarely
/// evaluates the long condition that follows.
pub(crate) fn prefilter(layout: &Layout, rows: &[&CopyCount<'_>], max_columns: usize) -> String {
    // Allow only values for which servers evaluate IN exactly like `=`.
    let is_allowed = |value: &Value, column: &Column| match value {
        Value::Int(_) | Value::UInt(_) | Value::Decimal(_) | Value::Time { .. } => true,
        Value::Bytes(bytes) => bytes.len() <= 64,
        // Exclude strings in which the server may have replaced characters when it stored them.
        Value::Text(bytes) => {
            bytes.len() <= 64
                && std::str::from_utf8(bytes).is_ok_and(|text| lossy_text(text, column).is_none())
        }
        _ => false,
    };
    let mut columns: Vec<(usize, BTreeSet<String>)> = Vec::new();
    for offset in &layout.written_columns {
        let literal = |row: &Row| {
            let column = layout.column(*offset)?;
            row.get(*offset)?.as_ref().filter(|value| is_allowed(value, column))?;
            let mut text = String::new();
            statement::push_value(&mut text, layout, *offset, row);
            Some(text)
        };
        let literals: Option<BTreeSet<String>> = rows.iter().map(|row| literal(row.row)).collect();
        if let Some(literals) = literals {
            columns.push((*offset, literals));
        }
    }
    columns.sort_by_key(|(offset, literals)| (Reverse(literals.len()), *offset));
    columns.truncate(max_columns);
    let mut out = String::new();
    for (offset, literals) in columns {
        let literals: Vec<String> = literals.into_iter().collect();
        let _ = write!(
            out,
            "{} IN ({}) AND ",
            statement::quoted_column(layout, offset),
            literals.join(",")
        );
    }
    out
}
