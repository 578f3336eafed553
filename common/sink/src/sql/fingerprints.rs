//! Finds many rows of a keyless table in a single table scan.
//!
//! The server computes a *fingerprint* of each row, and looks it up in a list. The fingerprint
//! begins with a *hash*: 128 bits of the SHA-256 of the values that all servers print identically.
//! Floats and JSON follow, and the server prints them on both sides of the comparison. If a
//! fingerprint matches nothing, the caller searches for the row by its values.

use std::collections::HashMap;

use binlog_catalog::{Column, Row, Value, tp};
use binlog_sql_client::DbKind;
use binlog_sql_client::names::backtick;
use sha2::{Digest as _, Sha256};

use super::json;
use super::layout::Layout;
use crate::dml::key_list::is_storable;
use crate::dml::statement::{self, time_text};

/// For fewer rows, a search for each one is cheaper than a hash of every row in the table.
const MIN_ROWS: usize = 4;

/// The fingerprints of a set of rows from one table. Methods identify a row by its index.
#[derive(Debug)]
pub struct Fingerprints {
    table: String,
    /// The SQL expressions that compute the hash and the fingerprint of a stored row.
    of_table: Fingerprint,
    /// The fingerprint of each row to find. `None` if the row has none, or shares its hash with
    /// another row.
    rows: Vec<Option<Fingerprint>>,
    /// An extra condition that narrows the scan. Empty, or ends with `AND`.
    pub(crate) scope: String,
}

#[derive(Debug)]
struct Fingerprint {
    hash: String,
    sql: String,
}

impl Fingerprints {
    /// The length of a hash, in hexadecimal digits.
    pub const HASH_DIGITS: usize = 32;
    /// The maximum number of rows per search. The resulting statement is about 700 KB.
    pub const MAX_ROWS: usize = 20_000;

    /// Computes the fingerprints of `rows`. Returns `None` for SQLite, for too few rows, or if no
    /// row has a usable fingerprint.
    pub fn new(layout: &Layout, rows: &[&Row]) -> Option<Self> {
        if layout.kind == DbKind::Sqlite || rows.len() < MIN_ROWS {
            return None;
        }
        let offsets = layout.columns_with_value(rows.first()?);
        let columns = offsets.iter().filter_map(|offset| Some((*offset, layout.column(*offset)?)));
        let (hashed, printed): (Vec<_>, Vec<_>) =
            columns.partition(|(_, column)| hashed_sql(column).is_some());
        let hash = sha_sql(hashed.iter().filter_map(|(_, column)| hashed_sql(column)))?;
        let hash = format!("LEFT({hash}, {})", Self::HASH_DIGITS);
        let sql = fingerprint_sql(
            &hash,
            printed.iter().map(|(_, column)| printed_sql(layout, column, &backtick(&column.name))),
        );
        let of_row = |row: &&Row| {
            let texts =
                hashed.iter().map(|(offset, column)| hashed_text(layout, *offset, column, row));
            let mut hash = sha(texts.collect::<Option<Vec<_>>>()?.join(",").as_bytes());
            hash.truncate(Self::HASH_DIGITS);
            let values = printed.iter().map(|(offset, column)| {
                let mut value = String::new();
                statement::push_value(&mut value, layout, *offset, row);
                printed_sql(layout, column, &value)
            });
            (layout.columns_with_value(row) == offsets)
                .then(|| Fingerprint { sql: fingerprint_sql(&format!("'{hash}'"), values), hash })
        };
        let mut rows: Vec<_> = rows.iter().map(of_row).collect();
        let mut uses = HashMap::<String, u32>::new();
        rows.iter().flatten().for_each(|row| *uses.entry(row.hash.clone()).or_default() += 1);
        for row in &mut rows {
            row.take_if(|row| uses[&row.hash] > 1);
        }
        let table = statement::quoted_table(layout);
        let of_table = Fingerprint { hash, sql };
        rows.iter().any(Option::is_some).then(|| Fingerprints {
            table,
            of_table,
            rows,
            scope: String::new(),
        })
    }

    /// The hash of a row. `None`: the statements do not look for this row.
    pub fn hash(&self, index: usize) -> Option<&str> {
        Some(&self.rows.get(index)?.as_ref()?.hash)
    }

    /// The expression for the hash of a row in the table.
    pub fn hash_sql(&self) -> &str {
        &self.of_table.hash
    }

    /// Restricts the statements to the rows with these values of TiDB's hidden row ID.
    pub fn limit_to(&mut self, row_ids: &[i64]) {
        let ids: Vec<String> = row_ids.iter().map(i64::to_string).collect();
        self.scope = format!("_tidb_rowid IN ({}) AND ", ids.join(","));
    }

    /// Writes `FROM … WHERE …` for all copies of the rows whose index `is_chosen` accepts. At least
    /// one chosen row must have a hash.
    pub fn source(&self, is_chosen: impl Fn(usize) -> bool) -> String {
        let chosen = self.rows.iter().enumerate().filter(|(index, _)| is_chosen(*index));
        let list: Vec<&str> =
            chosen.filter_map(|(_, row)| Some(row.as_ref()?.sql.as_str())).collect();
        format!(
            "FROM {} WHERE {}{} IN ({})",
            self.table,
            self.scope,
            self.of_table.sql,
            list.join(",")
        )
    }

    /// Writes the query for the `hash` and the `copies` of each row that exists.
    pub fn count_query(&self) -> String {
        format!(
            "SELECT {} AS hash, COUNT(*) AS copies {} GROUP BY 1",
            self.hash_sql(),
            self.source(|_| true)
        )
    }

    /// Reads the result of [`Fingerprints::count_query`]. `None`: the row has no hash.
    pub fn counts(&self, result: &[Vec<Option<String>>]) -> Vec<Option<u64>> {
        let found: HashMap<&str, u64> = result
            .iter()
            .filter_map(|row| Some((row.first()?.as_deref()?, row.get(1)?.as_ref()?.parse().ok()?)))
            .collect();
        (0..self.rows.len())
            .map(|index| Some(found.get(self.hash(index)?).copied().unwrap_or(0)))
            .collect()
    }
}

fn sha(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

/// Writes SQL that hashes the expressions in `values`. Returns `None` if there are none.
fn sha_sql(values: impl Iterator<Item = String>) -> Option<String> {
    let texts: Vec<String> = values.map(|value| format!("IFNULL(CONCAT({value}), 'N')")).collect();
    (!texts.is_empty()).then(|| format!("SHA2(CONCAT_WS(',', {}), 256)", texts.join(", ")))
}

fn fingerprint_sql(hash: &str, printed: impl Iterator<Item = String>) -> String {
    sha_sql(printed).map_or_else(|| hash.to_owned(), |rest| format!("CONCAT({hash}, {rest})"))
}

/// The expression that gives the [`hashed_text`] of a column. `None`: servers print this type in
/// different ways.
fn hashed_sql(column: &Column) -> Option<String> {
    if let Some(text) = statement::utf8_text(column) {
        return Some(format!("SHA2({text}, 256)"));
    }
    let name = backtick(&column.name);
    Some(match column.ty.tp {
        _ if column.ty.is_bytes() => format!("SHA2({name}, 256)"),
        // The addition removes the zeros of ZEROFILL.
        number if column.ty.is_integer() || number == tp::NEW_DECIMAL => format!("{name} + 0"),
        tp::ENUM | tp::SET | tp::BIT | tp::YEAR => format!("CAST({name} AS UNSIGNED)"),
        tp::DATE | tp::DATETIME | tp::TIMESTAMP | tp::DURATION => name,
        _ => return None,
    })
}

fn hashed_text(layout: &Layout, offset: usize, column: &Column, row: &Row) -> Option<String> {
    Some(match row.get(offset)?.as_ref()? {
        Value::Null => "N".to_owned(),
        Value::Text(bytes) if !is_storable(layout, offset, bytes) => return None,
        Value::Text(bytes) | Value::Bytes(bytes) => sha(bytes),
        value @ (Value::Time { .. } | Value::Duration { .. }) => time_text(value, column),
        _ => {
            let mut number = String::new();
            statement::push_value(&mut number, layout, offset, row);
            number
        }
    })
}

fn printed_sql(layout: &Layout, column: &Column, value: &str) -> String {
    match column.ty.tp {
        tp::FLOAT | tp::DOUBLE => format!("{value} + 0e0"),
        tp::JSON => json::parsed(layout, value),
        _ => value.to_owned(),
    }
}
