//! A query together with the parser of its rows.

use std::str::FromStr;

use binlog_catalog::names::QualifiedName;
use sqlx::Row as _;
use sqlx::mysql::MySqlRow;

use super::shown_keys::WantedKeys;
use crate::literal;

/// A query whose result is a `T`.
#[derive(Debug)]
#[must_use]
pub struct Query<T> {
    sql: String,
    parse: fn(&[Row]) -> T,
    /// Set if the rows are foreign keys, which need a correction on TiDB.
    pub(crate) keys: Option<WantedKeys>,
}

impl<T> Query<T> {
    pub(super) fn new(sql: impl Into<String>, parse: fn(&[Row]) -> T) -> Self {
        Query { sql: sql.into(), parse, keys: None }
    }

    pub(super) fn of_keys(sql: String, wanted: WantedKeys, parse: fn(&[Row]) -> T) -> Self {
        Query { sql, parse, keys: Some(wanted) }
    }

    /// The statement to run.
    pub fn sql(&self) -> &str {
        &self.sql
    }

    /// Reads the rows of the statement. `None` is NULL.
    pub fn parse(&self, rows: Vec<Vec<Option<String>>>) -> T {
        let rows: Vec<Row> = rows.into_iter().map(Row).collect();
        (self.parse)(&rows)
    }

    /// Like [`Query::parse`], for a server's own rows. Bytes that are not valid text become U+FFFD.
    pub(crate) fn parse_lossy(&self, result: &[MySqlRow]) -> sqlx::Result<T> {
        let mut rows = Vec::new();
        for row in result {
            let mut texts = Vec::new();
            for position in 0..row.len() {
                let bytes: Option<&[u8]> = row.try_get_unchecked(position)?;
                texts.push(bytes.map(|bytes| String::from_utf8_lossy(bytes).into_owned()));
            }
            rows.push(texts);
        }
        Ok(self.parse(rows))
    }
}

/// One row of a result. Its methods take the position of a value.
pub(super) struct Row(Vec<Option<String>>);

impl Row {
    pub(super) fn nullable(&self, at: usize) -> Option<String> {
        self.0.get(at)?.clone()
    }

    /// NULL becomes the empty text.
    pub(super) fn text(&self, at: usize) -> String {
        self.nullable(at).unwrap_or_default()
    }

    pub(super) fn number<N: FromStr>(&self, at: usize) -> Option<N> {
        self.0.get(at)?.as_ref()?.parse().ok()
    }

    /// Reads a database, and the table in the next value.
    pub(super) fn table(&self, at: usize) -> QualifiedName {
        QualifiedName { database: self.text(at), table: self.text(at + 1) }
    }
}

/// Returns the first value of each row, unless it is NULL.
pub(super) fn first_column(rows: &[Row]) -> Vec<String> {
    rows.iter().filter_map(|row| row.nullable(0)).collect()
}

/// The condition that finds a table in the views of `information_schema`.
pub(super) fn table_condition(schema: &str, table: &str) -> String {
    format!("table_schema = {} AND table_name = {}", literal::text(schema), literal::text(table))
}
