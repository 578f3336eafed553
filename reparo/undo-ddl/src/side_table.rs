//! The side table: a staging table next to the live one, which holds the old rows until they are
//! restored.
//!
//! **Invariant:** a row is removed from it in the same transaction that restores the row. No row is
//! therefore restored twice, and the table always contains exactly the rows that are left.

use std::fmt;

use binlog_catalog::undo_marks::SCRATCH_PREFIX;
use binlog_catalog::{Table, TableRef};
use binlog_error::Error;
use binlog_hints::flashback::full_name;
use binlog_row_changes::side_table::{ROW, RowState, STATE, WRITTEN};
use binlog_sql_client::names::{backtick, mysql_table};
use binlog_types::CommitTs;

use super::server::{Server, failed, parse, text_rows, unreadable};

/// The condition for the rows that may still be restored.
pub(super) const MAY_RETURN: &str = "_reparo_state NOT IN ('deleted', 'reused', 'ambiguous')";
/// The condition for the values whose rows have since been deleted.
pub(super) const IS_DELETED: &str = "_reparo_state IN ('deleted', 'reused')";

const MAX_NAME_CHARS: usize = 64;

/// Returns the condition for the rows with these numbers, which must be in ascending order.
pub(super) fn among(rows: &[u64]) -> String {
    match rows {
        [] => "FALSE".to_owned(),
        [first, .., last] if last - first + 1 == rows.len() as u64 => {
            format!("{ROW} BETWEEN {first} AND {last}")
        }
        _ => {
            let numbers: Vec<String> = rows.iter().map(u64::to_string).collect();
            format!("{ROW} IN ({})", numbers.join(","))
        }
    }
}

/// Removes `taken`, which must be sorted, from `rows`.
pub(super) fn subtract(rows: &mut Vec<u64>, taken: &[u64]) {
    rows.retain(|row| taken.binary_search(row).is_err());
}

#[derive(Clone, Debug, Default)]
pub(super) struct SideTable {
    pub(super) schema: String,
    pub(super) name: String,
}

impl SideTable {
    pub(super) fn beside(table: &TableRef, ddl: CommitTs) -> Self {
        let mut name = format!("{SCRATCH_PREFIX}{ddl}_{}", table.table.name);
        if name.chars().count() > MAX_NAME_CHARS {
            let suffix = format!("_{}", table.table.id.0);
            name = name.chars().take(MAX_NAME_CHARS - suffix.len()).chain(suffix.chars()).collect();
        }
        SideTable { schema: table.schema.to_string(), name }
    }

    pub(super) fn quoted(&self) -> String {
        mysql_table(&self.schema, &self.name)
    }

    pub(super) async fn exists(&self, server: &mut Server) -> Result<bool, Error> {
        server.has_table(&self.schema, &self.name).await
    }

    /// A table that does not exist has no columns.
    pub(super) async fn describe(&self, server: &mut Server) -> Result<Table, Error> {
        let found = server.session.describe(&self.schema, &self.name).await;
        Ok(found.map_err(failed)?.unwrap_or_default())
    }

    pub(super) async fn has_values(
        &self,
        server: &mut Server,
        column: &str,
    ) -> Result<bool, Error> {
        let is_set = format!("{} IS NOT NULL", backtick(column));
        let has_column = self.describe(server).await?.column(column).is_some();
        Ok(has_column && !self.find(server, &is_set, 1).await?.is_empty())
    }

    /// Creates the table with the columns and indexes in `parts`, in addition to its own columns.
    /// If the server rejects the placement `policy`, creates the table without one and returns the
    /// reason.
    pub(super) async fn create(
        &self,
        server: &mut Server,
        parts: &[String],
        policy: Option<&String>,
    ) -> Result<Option<String>, Error> {
        let sql = format!(
            "CREATE TABLE {} ({ROW} BIGINT NOT NULL, {STATE} VARCHAR(9) NOT NULL DEFAULT \
             'waiting', {WRITTEN} TEXT, {}, PRIMARY KEY ({ROW}) /*T![clustered_index] CLUSTERED \
             */) CHARACTER SET utf8mb4",
            self.quoted(),
            parts.join(", ")
        );
        let mut refusal = None;
        if let Some(policy) = policy.filter(|_| server.is_source) {
            let placed = format!("{sql} /*T![placement] PLACEMENT POLICY={} */", backtick(policy));
            refusal = server.try_ddl(&self.schema, &placed).await?;
            if refusal.is_none() {
                return Ok(None);
            }
        }
        server.execute(&sql).await?;
        Ok(refusal)
    }

    pub(super) async fn remove(&self, server: &mut Server) -> Result<(), Error> {
        server.execute(&format!("DROP TABLE IF EXISTS {}", self.quoted())).await.map(drop)
    }

    pub(super) async fn count(&self, server: &mut Server) -> Result<u64, Error> {
        Ok(self.count_by_state(server).await?.iter().map(|(_, count)| count).sum())
    }

    /// A table that does not exist has no rows.
    pub(super) async fn count_by_state(
        &self,
        server: &mut Server,
    ) -> Result<Vec<(RowState, u64)>, Error> {
        if !self.exists(server).await? {
            return Ok(Vec::new());
        }
        let sql = format!("SELECT {STATE}, COUNT(*) FROM {} GROUP BY 1 ORDER BY 1", self.quoted());
        let mut counts = Vec::new();
        for [text, count] in text_rows(server.fetch(&sql).await?)? {
            let state = RowState::ALL.into_iter().find(|state| state.text() == text);
            counts.push((state.ok_or_else(|| unreadable(text))?, parse(&count)?));
        }
        Ok(counts)
    }

    /// Returns the numbers of the first `limit` rows for which `condition` holds.
    pub(super) async fn find(
        &self,
        server: &mut Server,
        condition: &str,
        limit: usize,
    ) -> Result<Vec<u64>, Error> {
        let table = self.quoted();
        let sql = format!("SELECT {ROW} FROM {table} s WHERE {condition} ORDER BY 1 LIMIT {limit}");
        server.values(&sql).await
    }

    pub(super) async fn update(
        &self,
        server: &mut Server,
        assignments: &str,
        condition: &str,
    ) -> Result<(), Error> {
        let sql = format!("UPDATE {} SET {assignments} WHERE {condition}", self.quoted());
        server.execute(&sql).await.map(drop)
    }

    pub(super) async fn mark(
        &self,
        server: &mut Server,
        rows: &[u64],
        state: RowState,
    ) -> Result<(), Error> {
        if rows.is_empty() {
            return Ok(());
        }
        self.update(server, &state.sql(), &among(rows)).await
    }

    /// Returns the number of deleted rows.
    pub(super) async fn delete(&self, server: &mut Server, rows: &[u64]) -> Result<u64, Error> {
        if rows.is_empty() {
            return Ok(0);
        }
        server.execute(&format!("DELETE FROM {} WHERE {}", self.quoted(), among(rows))).await
    }
}

impl fmt::Display for SideTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&full_name(&self.schema, &self.name))
    }
}
