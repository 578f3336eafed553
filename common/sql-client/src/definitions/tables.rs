//! Table listings and table-level metadata.
//!
//! Each query of `information_schema.tables` selects a column in addition to the names. Otherwise
//! TiDB 8.5 also lists a dropped table whose name was reused with different letter case: see
//! `IterateAllTableItems` in
//! <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/infoschema/infoschema_v2.go#L980>.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_types::TableId;

use super::query::{Query, Row, first_column, table_condition};
use crate::literal;
use crate::names::mysql_table;

const NAMES: &str = "SELECT table_schema, table_name, table_type FROM information_schema.tables";
const STATISTICS: &str = "SELECT table_schema, table_name, table_rows, data_length, index_length \
    FROM information_schema.tables";

/// The kinds of objects that share the table namespace.
#[derive(Clone, Copy, Debug)]
pub enum TableType {
    /// A table with rows.
    Table,
    /// A view.
    View,
    /// A sequence.
    Sequence,
}

/// All tables, views and sequences that the account can see, including system tables.
pub fn all_tables() -> Query<Vec<QualifiedName>> {
    Query::new(NAMES, parse_names)
}

/// Like [`all_tables`], for one kind, and sorted.
pub fn tables_of_type(table_type: TableType) -> Query<Vec<QualifiedName>> {
    let name = match table_type {
        TableType::Table => "BASE TABLE",
        TableType::View => "VIEW",
        TableType::Sequence => "SEQUENCE",
    };
    let sql = format!("{NAMES} WHERE table_type = '{name}' ORDER BY table_schema, table_name");
    Query::new(sql, parse_names)
}

fn parse_names(rows: &[Row]) -> Vec<QualifiedName> {
    rows.iter().map(|row| row.table(0)).collect()
}

/// The tables, views and sequences of one database.
pub fn tables_in(schema: &str) -> Query<Vec<String>> {
    let schema = literal::text(schema);
    let sql = format!(
        "SELECT table_name, table_type FROM information_schema.tables WHERE table_schema = {schema}"
    );
    Query::new(sql, first_column)
}

/// Whether a table, view or sequence has this name.
pub fn has_table(schema: &str, table: &str) -> Query<bool> {
    let sql = format!("{} AND table_name = {}", tables_in(schema).sql(), literal::text(table));
    Query::new(sql, |rows| !rows.is_empty())
}

/// The names in a database that match `table` case-insensitively.
pub fn spellings(schema: &str, table: &str) -> Query<Vec<String>> {
    let table = literal::text(&table.folded());
    Query::new(format!("{} AND LOWER(table_name) = {table}", tables_in(schema).sql()), first_column)
}

/// The ids of all tables and views. Only for TiDB.
pub fn table_ids() -> Query<BTreeMap<QualifiedName, TableId>> {
    let sql = "SELECT table_schema, table_name, tidb_table_id FROM information_schema.tables";
    Query::new(sql, |rows| {
        rows.iter().filter_map(|row| Some((row.table(0), TableId(row.number(2)?)))).collect()
    })
}

/// The id of one table, if it exists. Only for TiDB.
pub fn table_id(schema: &str, table: &str) -> Query<Option<TableId>> {
    Query::new(property("tidb_table_id", schema, table), |rows| rows.last()?.number(0).map(TableId))
}

/// The comment of a table.
pub fn table_comment(schema: &str, table: &str) -> Query<String> {
    Query::new(property("table_comment", schema, table), |rows| {
        first_column(rows).pop().unwrap_or_default()
    })
}

/// Whether a table's storage engine is transactional.
pub fn has_transactions(schema: &str, table: &str) -> Query<bool> {
    // MySQL 8.4.2 may ignore `WHERE engine IN (SELECT …)` here, and return all engines.
    let engine = property("MAX(engine)", schema, table);
    let sql = format!("SELECT engine, transactions, ({engine}) FROM information_schema.engines");
    Query::new(sql, |rows| {
        let own = rows.iter().find(|row| row.text(0).eq_ignore_ascii_case(&row.text(2)));
        own.is_some_and(|row| row.text(1) == "YES")
    })
}

/// Whether the name belongs to a view.
pub fn is_view(schema: &str, table: &str) -> Query<bool> {
    Query::new(property("table_type", schema, table), |rows| first_column(rows) == ["VIEW"])
}

fn property(column: &str, schema: &str, table: &str) -> String {
    format!(
        "SELECT {column} FROM information_schema.tables WHERE {}",
        table_condition(schema, table)
    )
}

/// The size of a table, as the server estimates it.
#[derive(Clone, Copy, Debug, Default)]
pub struct TableStatistics {
    /// The number of rows.
    pub rows: u64,
    /// The bytes of its rows.
    pub data_bytes: u64,
    /// The bytes of its indexes.
    pub index_bytes: u64,
}

/// The size of one table. Unknown values are 0.
pub fn table_statistics(schema: &str, table: &str) -> Query<TableStatistics> {
    let sql = format!("{STATISTICS} WHERE {}", table_condition(schema, table));
    Query::new(sql, |rows| {
        let [rows, data_bytes, index_bytes] =
            [2, 3, 4].map(|at| rows.first().and_then(|row| row.number(at)).unwrap_or(0));
        TableStatistics { rows, data_bytes, index_bytes }
    })
}

/// The known sizes of the tables in `schemas`, restricted to `names` if given.
pub fn statistics(
    schemas: &BTreeSet<&str>,
    names: Option<&BTreeSet<&str>>,
) -> Query<BTreeMap<QualifiedName, TableStatistics>> {
    let mut sql = format!("{STATISTICS} WHERE table_schema IN ({})", text_list(schemas));
    if let Some(names) = names {
        sql += &format!(" AND table_name IN ({})", text_list(names));
    }
    Query::new(sql, |rows| {
        rows.iter().filter_map(|row| Some((row.table(0), parse_statistics(row)?))).collect()
    })
}

/// The row count of each table that has at most `max_rows` rows, according to the server's
/// statistics.
pub fn small_tables(max_rows: u64) -> Query<BTreeMap<QualifiedName, u64>> {
    Query::new(format!("{STATISTICS} WHERE table_rows <= {max_rows}"), |rows| {
        rows.iter().filter_map(|row| Some((row.table(0), row.number(2)?))).collect()
    })
}

fn text_list(texts: &BTreeSet<&str>) -> String {
    Vec::from_iter(texts.iter().copied().map(literal::text)).join(", ")
}

fn parse_statistics(row: &Row) -> Option<TableStatistics> {
    Some(TableStatistics {
        rows: row.number(2)?,
        data_bytes: row.number(3)?,
        index_bytes: row.number(4)?,
    })
}

/// The number of a table's TiFlash replicas, if it has any. Only for TiDB.
pub fn tiflash_replicas(schema: &str, table: &str) -> Query<Option<u64>> {
    let sql = format!(
        "SELECT replica_count FROM information_schema.tiflash_replica WHERE {}",
        table_condition(schema, table)
    );
    Query::new(sql, |rows| rows.last()?.number(0))
}

/// The names of a table's triggers, in the order in which they fire.
pub fn triggers(schema: &str, table: &str) -> Query<Vec<String>> {
    let sql = format!(
        "SELECT trigger_name FROM information_schema.triggers \
         WHERE event_object_schema = {} AND event_object_table = {} ORDER BY action_order",
        literal::text(schema),
        literal::text(table)
    );
    Query::new(sql, first_column)
}

/// The statement that creates a table, a view or a sequence. The query fails if there is none.
/// [`ShownTable`](crate::shown_table::ShownTable) splits the statement of a table.
pub fn create_table(schema: &str, table: &str) -> Query<Option<String>> {
    let sql = format!("SHOW CREATE TABLE {}", mysql_table(schema, table));
    Query::new(sql, |rows| rows.first()?.nullable(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_list_of_tables_reads_only_names() {
        let (all, of_one, has) = (all_tables(), spellings("d", "t"), has_table("d", "t"));
        for sql in [all.sql(), of_one.sql(), has.sql()] {
            assert!(sql.contains(", table_type FROM information_schema.tables"), "{sql}");
        }
    }

    #[test]
    fn only_the_own_engine_tells_whether_a_table_has_transactions() {
        for (own, expected) in [("InnoDB", true), ("MyISAM", false), ("", false)] {
            let rows = [["MyISAM", "NO", own], ["InnoDB", "YES", own]];
            let rows = rows.map(|row| row.map(|text| Some(text.to_owned())).to_vec());
            assert_eq!(has_transactions("d", "t").parse(rows.to_vec()), expected, "{own}");
        }
    }
}
