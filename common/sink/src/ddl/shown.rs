//! Describes tables and databases as the drainer's MySQL binlog defines them, so that its MySQL
//! port can answer metadata queries such as SHOW CREATE TABLE.

use binlog_catalog::{Column, Index, IndexColumn, Table, flag, tp};
use binlog_formats::mysql_binlog::COLLATIONS;
use binlog_sql_client::names::backtick;
use binlog_sql_client::{DbKind, literal};

use super::column::{DefaultFor, column_definition, default_text, stored_type};
use super::create::index_definition;
use super::dialect::Dialect;
use super::innodb_limits::{Adjustments, prefix_lengths};
use super::supported_parts::{supported_indexes, visible_columns};
use crate::warn_once::WarnOnce;

/// Renders definitions in the dialect of the MySQL binlog.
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

    /// The output of SHOW CREATE TABLE: the clauses of the binlog's statement, in MySQL's layout,
    /// because some clients parse it line by line.
    pub fn table(&self, table: &Table) -> String {
        let columns = visible_columns(table).map(|column| self.column_line(table, column));
        let indexes = supported_indexes(table, "", &mut WarnOnce::silent())
            .map(|index| index_definition(&self.0, table, index));
        let collation = self.collation(&table.charset, &table.collate);
        let mut sql = format!(
            "CREATE TABLE {} (\n  {}\n) ENGINE=InnoDB DEFAULT CHARSET={} COLLATE={collation}",
            backtick(&table.name),
            Vec::from_iter(columns.chain(indexes)).join(",\n  "),
            collation.split('_').next().unwrap_or_default()
        );
        if !table.comment.is_empty() {
            sql += &format!(" COMMENT={}", literal::text(&table.comment));
        }
        sql
    }

    fn column_line(&self, table: &Table, column: &Column) -> String {
        let adjustments = Adjustments::new(&self.0, table, column);
        let silent = &mut WarnOnce::silent();
        let mut line =
            column_definition(&self.0, column, "", adjustments, DefaultFor::NewRows, silent);
        // MySQL writes the name of the type in lower case.
        let after_name = &mut line[backtick(&column.name).len() + 1..];
        let type_length = after_name.find(['(', ' ']).unwrap_or(after_name.len());
        after_name[..type_length].make_ascii_lowercase();
        line
    }

    /// The default collation of a database or table that has these defaults in TiDB.
    pub fn collation(&self, charset: &str, collation: &str) -> String {
        let (charset, collation) =
            if collation.is_empty() { ("utf8mb4", "utf8mb4_bin") } else { (charset, collation) };
        self.0.charset_and_collation(charset, collation, "", &mut WarnOnce::silent()).1
    }

    /// The name, columns and indexes that a table has in a MySQL replica of the binlog.
    pub fn stored(&self, table: &Table) -> Table {
        let columns = visible_columns(table)
            .enumerate()
            .map(|(offset, column)| Column { offset, ..self.stored_column(table, column) })
            .collect();
        let indexes = supported_indexes(table, "", &mut WarnOnce::silent())
            .map(|index| self.stored_index(table, index))
            .collect();
        Table { name: table.name.clone(), columns, indexes, ..Table::default() }
    }

    fn stored_column(&self, table: &Table, column: &Column) -> Column {
        let adjustments = Adjustments::new(&self.0, table, column);
        let mut stored = Column { ty: stored_type(&self.0, table, column), ..column.clone() };
        stored.ty.tp = match stored.ty.tp {
            tp::NEW_DATE => tp::DATE,
            tp::VAR_STRING => tp::VARCHAR,
            other => other,
        };
        if !column.ty.elems.is_empty() && column.ty.charset == "binary" {
            // The DDL names no character set for this ENUM or SET.
            stored.ty.charset.clear();
            stored.ty.collate = self.collation(&table.charset, &table.collate);
        }
        if adjustments.becomes_plain {
            stored.generated_expr.clear();
        }
        if adjustments.auto_increment_obstacle.is_some() {
            stored.ty.flag &= !flag::AUTO_INCREMENT;
        }
        let silent = &mut WarnOnce::silent();
        let clause = default_text(&self.0, column, "", adjustments, DefaultFor::NewRows, silent);
        let expression = clause.strip_prefix(" DEFAULT (").and_then(|rest| rest.strip_suffix(')'));
        if clause.is_empty() || column.is_generated() {
            stored.default = None;
        } else if let Some(expression) = expression {
            stored.default = Some(expression.into());
            stored.default_is_expr = true;
        }
        stored
    }

    fn stored_index(&self, table: &Table, index: &Index) -> Index {
        let parts = index.columns.iter().zip(prefix_lengths(&self.0, table, index));
        let columns = parts.map(|(part, prefix)| {
            let earlier = table.columns[..part.offset].iter().filter(|column| column.is_visible());
            let ty = &table.columns[part.offset].ty;
            let is_whole = matches!(ty.tp, tp::VARCHAR | tp::VAR_STRING | tp::STRING)
                && prefix.map(i64::from) == Some(ty.flen);
            let prefix = prefix.filter(|_| !is_whole);
            IndexColumn { name: part.name.clone(), offset: earlier.count(), prefix }
        });
        let comment = if index.primary { String::new() } else { index.comment.clone() };
        Index { columns: columns.collect(), comment, invisible: false, ..index.clone() }
    }
}
