//! Queries TiDB for table size estimates, which the MySQL port reports in its system tables and in
//! EXPLAIN. Dump tools size their chunks by them.

use binlog_catalog::TableRef;
use binlog_catalog::names::QualifiedName;
use binlog_mysql_query::schema::{Estimate, Estimates};
use binlog_snapshot::{Error, SnapshotReader};
use binlog_sql_client::definitions::{self, TableStatistics};
use binlog_sql_client::error_class::server_code;
use binlog_sql_client::names::mysql_table;

/// TiDB updates its statistics only every minute or so, and until then a new table seems empty.
/// So a table that seems to have fewer rows than this is counted, up to this number.
const FEW_ROWS: u64 = 10_000;
/// A statement about more tables than this counts none, and asks for their whole databases.
const FEW_TABLES: usize = 100;
const ACCESS_DENIED: u32 = 1142;

/// A table whose size is unknown gets no entry.
pub(super) async fn read(
    reader: &mut SnapshotReader,
    tables: &[&TableRef],
) -> Result<Estimates, Error> {
    let mut estimates = Estimates::new();
    if tables.is_empty() {
        return Ok(estimates);
    }
    let schemas = tables.iter().map(|table| &*table.schema).collect();
    let names = tables.iter().map(|table| &*table.table.name).collect();
    let names = (tables.len() <= FEW_TABLES).then_some(&names);
    let statistics = reader.read(definitions::statistics(&schemas, names)).await?;
    for table in tables {
        // TiDB does not list a table for which the account has no grant.
        let listed = statistics.get(&QualifiedName::of(table)).copied();
        let mut is_known = listed.is_some();
        let TableStatistics { rows, data_bytes, index_bytes } = listed.unwrap_or_default();
        let mut estimate = Estimate { rows, data_bytes, index_bytes };
        if estimate.rows < FEW_ROWS && tables.len() <= FEW_TABLES {
            let name = mysql_table(&table.schema, &table.table.name);
            let sql = format!("SELECT COUNT(*) FROM (SELECT 1 FROM {name} LIMIT {FEW_ROWS}) AS t");
            estimate.rows = match reader.fetch_number(&sql).await {
                Err(error) if error.cause().and_then(server_code) == Some(ACCESS_DENIED) => {
                    continue;
                }
                count => count?,
            };
            is_known = estimate.rows < FEW_ROWS;
        }
        if is_known {
            estimates.insert(table.table.id.0, estimate);
        }
    }
    Ok(estimates)
}
