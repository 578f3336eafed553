//! Asks TiDB for the sizes of tables.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::TableRef;
use binlog_catalog::internals::QualifiedName;
use binlog_database::error_class::server_code;
use binlog_database::literal;
use binlog_database::names::mysql_table;
use binlog_query::schema::{Estimate, Estimates};
use binlog_snapshot::{Error, SnapshotReader};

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
    let rows = reader.fetch(&statistics_query(tables)).await?;
    let statistics: BTreeMap<_, _> = rows.iter().filter_map(|row| parse(row)).collect();
    for table in tables {
        // TiDB does not list a table for which the account has no grant.
        let listed = statistics.get(&QualifiedName::of(table)).copied();
        let mut is_known = listed.is_some();
        let mut estimate = listed.unwrap_or_default();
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

fn statistics_query(tables: &[&TableRef]) -> String {
    let list = |part: fn(&TableRef) -> &str| {
        let names: BTreeSet<_> = tables.iter().map(|table| literal::text(part(table))).collect();
        Vec::from_iter(names).join(", ")
    };
    let mut sql = format!(
        "SELECT TABLE_SCHEMA, TABLE_NAME, TABLE_ROWS, DATA_LENGTH, INDEX_LENGTH FROM \
         information_schema.TABLES WHERE TABLE_SCHEMA IN ({})",
        list(|table| &table.schema)
    );
    if tables.len() <= FEW_TABLES {
        sql += &format!(" AND TABLE_NAME IN ({})", list(|table| &table.table.name));
    }
    sql
}

fn parse(row: &[Option<String>]) -> Option<(QualifiedName, Estimate)> {
    let [Some(database), Some(table), Some(rows), Some(data), Some(index)] = row else {
        return None;
    };
    let estimate = Estimate {
        rows: rows.parse().ok()?,
        data_bytes: data.parse().ok()?,
        index_bytes: index.parse().ok()?,
    };
    Some((QualifiedName::new(database, table), estimate))
}
