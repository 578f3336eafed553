//! Reads a table's downstream-only unique indexes.

use std::time::Duration;

use binlog_catalog::TableRef;
use binlog_sql_client::definitions;
use tokio::time::Instant;

use crate::dml::own_index::{IndexPart, UniqueIndex};
use crate::mysql::session::sink_connection::Connection;

/// The user may add an index at any time, so a reading expires.
const MIN_LIFETIME: Duration = Duration::from_secs(1);
/// All tables together are read again at most once in this time, on average.
const LIFETIME_PER_TABLE: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(super) struct OwnIndexes {
    pub(super) list: Vec<UniqueIndex>,
    read_at: Option<Instant>,
    /// The ticket of the table's last DDL. Until that is done, the server shows an older table.
    pub(super) readable_after: u64,
}

impl OwnIndexes {
    pub(super) fn are_expired(&self, now: Instant, known_tables: usize) -> bool {
        let lifetime = LIFETIME_PER_TABLE * u32::try_from(known_tables).unwrap_or(u32::MAX);
        self.read_at.is_none_or(|at| now.duration_since(at) >= lifetime.max(MIN_LIFETIME))
    }

    pub(super) fn expire_after(&mut self, ticket: u64) {
        self.read_at = None;
        self.readable_after = ticket;
    }

    pub(super) async fn read(
        &mut self,
        connection: &mut Connection,
        table: &TableRef,
    ) -> sqlx::Result<()> {
        let (schema, name) = (&*table.schema, table.table.name.as_str());
        let mut parts = Vec::new();
        for part in connection.read(definitions::index_parts(schema, name)).await? {
            if part.is_unique {
                parts.push((part.index, IndexPart { column: part.column, prefix: part.prefix }));
            }
        }
        let mut list = UniqueIndex::from_parts(parts);
        list.retain(|index| index.is_own(&table.table));
        for new in list.iter().filter(|index| !self.list.contains(index)) {
            tracing::warn!(
                schema,
                table = name,
                index = new.name,
                "found a unique index that the upstream does not have. Earlier changes may have \
                 displaced rows through it; later ones are applied one by one"
            );
        }
        self.list = list;
        self.read_at = Some(Instant::now());
        Ok(())
    }
}
