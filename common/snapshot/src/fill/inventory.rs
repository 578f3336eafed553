//! Reports what a *fill* (a resumable bulk load from a TiDB snapshot) has written, even after GC
//! has passed its snapshot. The drainer's initial load uses this to resume or clean up.

use std::collections::BTreeMap;

use binlog_catalog::TableRef;
use binlog_sql_client::Session;
use binlog_types::CommitTs;

use super::progress::ProgressTable;
use super::{Fill, table};
use crate::error::Error;
use crate::ranges::Walk;

impl Fill {
    /// Returns the IDs under which [`Fill::written_rows`] lists an upstream table.
    pub fn parts_of(table: &TableRef) -> Vec<i64> {
        Walk::by_handle(table, &[]).iter().map(Walk::id).collect()
    }

    /// Returns how many rows the fill `id` has committed in each table or partition.
    ///
    /// # Errors
    /// If the downstream cannot be read.
    pub async fn written_rows(
        session: &mut Session,
        own_schema: &str,
        id: CommitTs,
    ) -> Result<BTreeMap<i64, u64>, Error> {
        ProgressTable::new(session, own_schema, id).rows_by_part(session).await
    }

    /// Counts the rows of a downstream table, without a timeout.
    ///
    /// # Errors
    /// If the table cannot be read.
    pub async fn count_rows(
        session: &mut Session,
        database: &str,
        table: &str,
    ) -> Result<u64, Error> {
        let name = session.quoted_table_name(database, table);
        table::count(session, &name).await
    }
}
