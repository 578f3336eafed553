//! Metadata queries for a SQLite file, which return the same types as those for a server. See
//! <https://www.sqlite.org/pragma.html#pragma_table_xinfo> and `index_xinfo` there.

use super::columns::ColumnInfo;
use super::indexes::IndexPartInfo;
use super::query::{Query, first_column};
use crate::literal;
use crate::names::sqlite_table_name;

/// All tables, as [`sqlite_table_name`] names them.
pub fn all_tables() -> Query<Vec<String>> {
    Query::new("SELECT name FROM sqlite_master WHERE type = 'table'", first_column)
}

/// The columns in their order. They have no types, because each value has its own.
pub fn columns(schema: &str, table: &str) -> Query<Vec<ColumnInfo>> {
    let name = name_literal(schema, table);
    let sql = format!(
        "SELECT name, '', '', IIF(\"notnull\", 'NO', 'YES'), IIF(hidden > 1, 'GENERATED', '') \
         FROM pragma_table_xinfo({name})"
    );
    Query::new(sql, |rows| rows.iter().map(ColumnInfo::parse).collect())
}

/// Like [`columns`], with the declared types. `collation` is set if a unique index compares the
/// column other than bytewise.
pub fn declared_columns(schema: &str, table: &str) -> Query<Vec<ColumnInfo>> {
    let name = name_literal(schema, table);
    let sql = format!(
        "SELECT name, '', type, IIF(\"notnull\", 'NO', 'YES'), IIF(hidden > 1, 'GENERATED', ''), \
         '', (SELECT part.coll FROM pragma_index_list({name}) list, pragma_index_xinfo(list.name) \
         part WHERE list.\"unique\" AND part.key AND part.cid = own.cid \
         AND UPPER(part.coll) <> 'BINARY') FROM pragma_table_xinfo({name}) own"
    );
    Query::new(sql, |rows| rows.iter().map(ColumnInfo::parse).collect())
}

/// The parts of the primary key and of the unique indexes, excluding partial indexes.
pub fn key_parts(schema: &str, table: &str) -> Query<Vec<IndexPartInfo>> {
    let name = name_literal(schema, table);
    // An INTEGER PRIMARY KEY has no entry in the list of indexes.
    let sql = format!(
        "SELECT index_name, '0', column_name, NULL FROM (\
         SELECT 'PRIMARY' index_name, pk place, name column_name FROM pragma_table_xinfo({name}) \
         WHERE pk > 0 UNION ALL \
         SELECT list.name, part.seqno, part.name FROM pragma_index_list({name}) list, \
         pragma_index_info(list.name) part WHERE list.\"unique\" AND NOT list.partial\
         ) ORDER BY index_name, place"
    );
    Query::new(sql, |rows| rows.iter().map(IndexPartInfo::parse).collect())
}

/// The parts of all indexes. A part counts as an expression unless it is a column, compared
/// bytewise, in an index that is not partial.
pub fn index_parts(schema: &str, table: &str) -> Query<Vec<IndexPartInfo>> {
    let name = name_literal(schema, table);
    let sql = format!(
        "SELECT list.name, NOT list.`unique`, \
         IIF(part.coll = 'BINARY' AND NOT list.partial, part.name, NULL), NULL \
         FROM pragma_index_list({name}) list, pragma_index_xinfo(list.name) part \
         WHERE part.key ORDER BY list.name, part.seqno"
    );
    Query::new(sql, |rows| rows.iter().map(IndexPartInfo::parse).collect())
}

/// The statement that created a table. Empty if the table is missing.
pub fn create_table(schema: &str, table: &str) -> Query<String> {
    let name = name_literal(schema, table);
    let sql = format!("SELECT sql FROM sqlite_master WHERE name = {name} COLLATE NOCASE");
    Query::new(sql, |rows| first_column(rows).concat())
}

fn name_literal(schema: &str, table: &str) -> String {
    literal::sqlite_text(&sqlite_table_name(schema, table))
}
