//! Computes in SQL the sort key that TiDB hashes for a string in a KEY partition: see `ToHashKey` in
//! <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/types/datum.go>, and the collators' `Key` in
//! <https://github.com/pingcap/tidb/tree/v8.5.3/pkg/util/collate>.

use binlog_catalog::{Column, Ddl, SchemaChange, TableRef};
use binlog_sql_client::names::{backtick, mysql_table};

use super::definition::{KEY, PartitionInfo};
use crate::ddl::dialect::Dialect;
use crate::ddl::exact_keys::{UNICODE_9, has_unicode_9};

/// Returns the expression for a string column. `None`: the server cannot compute TiDB's sort key.
pub(super) fn sort_key(dialect: &Dialect, column: &Column) -> Option<String> {
    let name = backtick(&column.name);
    if dialect.is_tidb() {
        return Some(format!("WEIGHT_STRING({name})"));
    }
    if !dialect.computes_sort_keys {
        return None;
    }
    let collation = column.ty.collate.to_ascii_lowercase();
    if collation == "binary" {
        return Some(name);
    }
    let (charset, rules) = collation.split_once('_')?;
    // The column may have another character set and collation than in the source.
    let text = format!("CONVERT({name} USING utf8mb4)");
    match (charset, rules) {
        ("gbk" | "gb18030", _) => None,
        _ if dialect.compares_bytes => Some(text),
        (_, "0900_bin") => Some(text),
        (_, "bin") => Some(format!("RTRIM({text})")),
        ("utf8" | "utf8mb4", "general_ci" | "unicode_ci") => {
            Some(format!("WEIGHT_STRING(RTRIM({text}) COLLATE utf8mb4_{rules})"))
        }
        _ if collation == UNICODE_9 && has_unicode_9(dialect) => {
            Some(format!("WEIGHT_STRING({text} COLLATE {UNICODE_9})"))
        }
        _ => None,
    }
}

/// Finds the rows whose KEY partition depends on the version of TiDB. Under a case-insensitive
/// collation, 8.5 ends a sort key at U+FFFD, and 7.5 does not: see `KeyWithoutTrimRightSpace` in
/// <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/util/collate/general_ci.go>.
#[derive(Debug)]
pub(crate) struct AmbiguousKeys {
    pub(crate) table: TableRef,
    /// Returns a row if there are such rows. Run it before the DDL.
    pub(crate) query: String,
}

impl AmbiguousKeys {
    /// `None` unless the sink selects the rows of a partition by such sort keys.
    pub(crate) fn of(ddl: &Ddl, dialect: &Dialect) -> Option<Self> {
        let ([SchemaChange::DropPartitions { before: table, .. }]
        | [SchemaChange::ExchangePartition { partitioned: table, .. }]) = &ddl.changes[..]
        else {
            return None;
        };
        let partitions = PartitionInfo::of(&table.table).filter(|info| info.kind == KEY)?;
        let mut columns = partitions.key_columns(&table.table)?;
        columns.retain(|column| column.ty.collate.ends_with("_ci"));
        if columns.is_empty() || dialect.is_tidb() || dialect.compares_bytes {
            return None;
        }
        let names = Vec::from_iter(columns.iter().map(|column| backtick(&column.name))).join(", ");
        let query = format!(
            "SELECT 1 FROM {} WHERE LOCATE(x'EFBFBD', CAST(CONCAT_WS('', {names}) AS BINARY)) \
             LIMIT 1",
            mysql_table(&table.schema, &table.table.name)
        );
        Some(AmbiguousKeys { table: table.clone(), query })
    }
}
