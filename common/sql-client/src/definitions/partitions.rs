//! The partitions of a table.

use std::collections::BTreeSet;

use super::query::{Query, Row, table_condition};

/// A partition, as the server describes it.
#[derive(Debug)]
pub struct PartitionInfo {
    /// Its name.
    pub name: String,
    /// Its upper bound, or its list of values.
    pub values: String,
    /// The expression by which the table is partitioned.
    pub expression: String,
}

/// The partitions in their order. Empty if the table is not partitioned.
pub fn partitions(schema: &str, table: &str) -> Query<Vec<PartitionInfo>> {
    // A bound of a binary column need not be valid text, so it travels in hexadecimal digits.
    let sql = format!(
        "SELECT partition_name, HEX(partition_description), partition_expression \
         FROM information_schema.partitions WHERE {} ORDER BY partition_ordinal_position",
        table_condition(schema, table)
    );
    Query::new(sql, |rows| rows.iter().filter_map(parse_partition).collect())
}

/// A table without partitions has one row, without a name.
fn parse_partition(row: &Row) -> Option<PartitionInfo> {
    let digits = row.text(1);
    let bytes: Vec<u8> = (0..digits.len())
        .step_by(2)
        .filter_map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok())
        .collect();
    let values = String::from_utf8_lossy(&bytes).into_owned();
    Some(PartitionInfo { name: row.nullable(0)?, values, expression: row.text(2) })
}

/// The ids under which TiKV stores a table and its partitions. Only for TiDB.
pub fn storage_ids(schema: &str, table: &str) -> Query<BTreeSet<i64>> {
    let sql = format!(
        "SELECT tidb_table_id FROM information_schema.tables WHERE {0} UNION ALL SELECT \
         tidb_partition_id FROM information_schema.partitions WHERE {0} AND partition_name IS NOT \
         NULL",
        table_condition(schema, table)
    );
    Query::new(sql, |rows| rows.iter().filter_map(|row| row.number(0)).collect())
}
