//! Deletes thousands of rows from a keyless table in two table scans: one counts their copies, and
//! the other deletes them.
//!
//! The server looks up the [`Fingerprints`] in a sorted list, so the cost barely grows with the
//! length of the list. Rows that no fingerprint matches are left to
//! [`bulk_delete`](super::bulk_delete).

use std::sync::Arc;

use binlog_catalog::{Row, tp};
use binlog_types::CommitTs;
use sqlx::Row as _;

use super::bulk_delete::{MAX_ROWS, prefilter};
use super::row_statement::{Limits, RowError};
use crate::ErrorLocation;
use crate::dml::copy_counts::CopyCount;
use crate::doubts::Copies;
use crate::mysql::session::sink_connection::Connection;
use crate::sql::fingerprints::Fingerprints;
use crate::sql::layout::Layout;

/// The longest statement. The server needs many times as much memory for it.
const MAX_BYTES: usize = 8 << 20;
/// The most copies of a row to insert again. Up to this number, deleting all copies and reinserting
/// the surplus is cheaper than a DELETE with a LIMIT.
const MAX_REINSERTED: u64 = 100;

#[derive(Debug)]
struct RowToDelete {
    row: Row,
    copies: u64,
    commit_ts: CommitTs,
}

#[derive(Debug)]
pub(crate) struct MassDelete {
    layout: Arc<Layout>,
    rows: Vec<RowToDelete>,
    fingerprints: Fingerprints,
    pub(crate) limits: Limits,
}

impl MassDelete {
    /// Plans the deletes of one table. Rows for which fingerprints do not pay off are added to
    /// `rest`.
    pub(crate) fn plan<'a>(
        layout: &Arc<Layout>,
        rows: &[&'a CopyCount<'a>],
        limits: Limits,
        rest: &mut Vec<&'a CopyCount<'a>>,
    ) -> Vec<Self> {
        let values =
            (rows.len() > MAX_ROWS).then(|| Vec::from_iter(rows.iter().map(|row| row.row)));
        let Some(mut fingerprints) = values.and_then(|values| Fingerprints::new(layout, &values))
        else {
            rest.extend(rows);
            return Vec::new();
        };
        fingerprints.scope = prefilter(layout, rows, 1);
        let parts =
            fingerprints.count_query().len().div_ceil(MAX_BYTES.min(limits.max_packet_bytes / 2));
        if parts > 1 {
            return rows
                .chunks(rows.len().div_ceil(parts))
                .flat_map(|rows| Self::plan(layout, rows, limits, rest))
                .collect();
        }
        let rows = rows
            .iter()
            .map(|count| RowToDelete {
                row: count.row.clone(),
                copies: count.difference.unsigned_abs(),
                commit_ts: count.commit_ts,
            })
            .collect();
        vec![MassDelete { layout: Arc::clone(layout), rows, fingerprints, limits }]
    }

    /// Deletes the rows in the open transaction. Returns the remaining work: first the rows still
    /// to delete, then the copies to reinsert.
    pub(crate) async fn run(
        &self,
        connection: &mut Connection,
    ) -> Result<Vec<CopyCount<'_>>, RowError> {
        let layout = &self.layout;
        let location = self.location();
        let sql = self.fingerprints.count_query();
        let result = connection.fetch_long(&sql).await.and_then(|rows| {
            let pairs = rows.iter().map(|row| {
                Ok(vec![row.try_get_unchecked(0)?, Some(row.try_get::<i64, _>(1)?.to_string())])
            });
            pairs.collect::<sqlx::Result<Vec<_>>>()
        });
        let counts = self.fingerprints.counts(&result.map_err(RowError::sql(&location, &sql))?);
        // A reinserted copy must equal the deleted one. But a fingerprint covers neither
        // destination-only columns nor the types inside JSON.
        let can_reinsert = !layout.has_extra_columns
            && layout.table.table.columns.iter().all(|c| c.ty.tp != tp::JSON);
        let max_surplus = if can_reinsert { MAX_REINSERTED } else { 0 };
        let mut deleted = Vec::new();
        let mut rest = Vec::new();
        for (RowToDelete { row, copies, commit_ts }, found) in self.rows.iter().zip(counts) {
            let found =
                found.filter(|found| (*copies..=copies + max_surplus).contains(found)).unwrap_or(0);
            deleted.push(found);
            let difference = found.cast_signed() - copies.cast_signed();
            if difference != 0 {
                rest.push(CopyCount {
                    layout: Arc::clone(layout),
                    row,
                    difference,
                    commit_ts: *commit_ts,
                });
            }
        }
        let expected = deleted.iter().sum();
        if expected > 0 {
            let sql = Arc::new(format!(
                "DELETE {}",
                self.fingerprints.source(|index| deleted[index] > 0)
            ));
            let found = connection
                .execute_without_timeout(&sql)
                .await
                .map_err(RowError::sql(&location, &sql))?;
            connection
                .doubts
                .check_copies(&location, "delete", Copies { expected, found }, &sql)
                .map_err(RowError::Permanent)?;
        }
        rest.sort_by_key(|count| count.difference > 0);
        Ok(rest)
    }

    /// The location of the last row.
    pub(crate) fn location(&self) -> ErrorLocation {
        self.layout.location_at(self.rows.last().map_or(CommitTs::ZERO, |row| row.commit_ts))
    }
}
