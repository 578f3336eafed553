//! Describes tables and databases as MySQL's binlog defines them, for the clients' SHOW statements.

use binlog_catalog::{Column, Database, Table, TableRef};
use binlog_database::DbKind;
use binlog_database::names::{backtick, mysql_table};
use binlog_formats::mysql_binlog::COLLATIONS;

use super::column::{stored_type, type_text};
use super::create;
use super::dialect::Dialect;
use super::innodb_limits::Adjustments;
use crate::warn_once::WarnOnce;

/// Writes definitions in the dialect of MySQL's binlog.
#[derive(Clone, Debug)]
pub struct Definitions(pub(crate) Dialect);

impl Definitions {
    /// See [`crate::SinkOptions::source_compares_bytes`].
    pub fn new(source_compares_bytes: bool) -> Self {
        let mut dialect = Dialect::new(
            DbKind::MySql,
            COLLATIONS.iter().map(|(name, ..)| (*name).to_owned()).collect(),
        );
        dialect.compares_bytes = source_compares_bytes;
        dialect.has_plain_zoned_columns = true;
        Definitions(dialect)
    }

    /// The answer to SHOW CREATE TABLE.
    pub fn table(&self, table: &TableRef) -> String {
        let name = &table.table.name;
        let sql = create::create_table(&self.0, table, &mut WarnOnce::silent());
        sql.replacen(
            &format!("IF NOT EXISTS {}", mysql_table(&table.schema, name)),
            &backtick(name),
            1,
        )
    }

    /// The character set and the collation of a database.
    pub fn charset(&self, database: &Database) -> (String, String) {
        self.0.charset_and_collation(
            &database.charset,
            &database.collate,
            "",
            &mut WarnOnce::silent(),
        )
    }

    /// The type of a column, and its collation if it has one.
    pub fn column(&self, table: &Table, column: &Column) -> (String, Option<String>) {
        let text = type_text(
            &self.0,
            column,
            "",
            Adjustments::new(&self.0, table, column),
            &mut WarnOnce::silent(),
        );
        match text.rsplit_once(" CHARACTER SET ") {
            Some((ty, _)) => (ty.to_owned(), Some(stored_type(&self.0, table, column).collate)),
            None => (text, None),
        }
    }
}
