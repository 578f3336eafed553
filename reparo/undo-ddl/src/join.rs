//! The SQL that compares rows of the side table, `s`, with rows of the live table, `l`. The
//! comparison runs on the server, so keys are equal exactly when the database considers them equal.

use binlog_catalog::{Column, ColumnType, Table, flag, tp};
use binlog_error::Error;
use binlog_row_changes::side_table::ROW;
use binlog_sql_client::names::backtick;

use super::run::TableUndo;
use super::server::{Server, quoted};
use super::side_table::among;

/// A column of the side table, and the corresponding column of the live table.
#[derive(Clone)]
pub(super) struct ColumnPair {
    pub(super) side: Column,
    pub(super) live: Column,
}

impl ColumnPair {
    /// Pairs the saved columns, omitting those that a later DDL has dropped.
    pub(super) async fn all(
        server: &mut Server,
        table: &TableUndo,
        live: &Table,
    ) -> Result<Vec<Self>, Error> {
        let side = table.entry.side.describe(server).await?;
        let mut pairs = Vec::new();
        for old in table.saved_columns() {
            let Some(name) = table.lineage.present_name(&old.name) else { continue };
            let (Some(side), Some(live)) = (side.column(&old.name), live.column(name)) else {
                return Err(Error::Config(format!(
                    "by the binlogs, {} and its side table have the column {name}, but one of them \
                     is missing it",
                    table.name()
                )));
            };
            pairs.push(ColumnPair { side: side.clone(), live: live.clone() });
        }
        Ok(pairs)
    }

    pub(super) fn in_side(&self) -> String {
        format!("s.{}", backtick(&self.side.name))
    }

    pub(super) fn in_live(&self) -> String {
        format!("l.{}", backtick(&self.live.name))
    }

    /// The condition that an index of the live table considers both values equal.
    pub(super) fn equal_sql(&self) -> String {
        let ColumnType { charset, collate, .. } = &self.live.ty;
        let mut old = self.in_side();
        if self.live.ty.is_text() && *collate != self.side.ty.collate {
            old = format!("CONVERT({old} USING {charset}) COLLATE {collate}");
        }
        format!("{} = {old}", self.in_live())
    }

    /// The condition that both values are identical, including case and trailing spaces.
    pub(super) fn same_value_sql(&self) -> String {
        let has_text = |ty: &ColumnType| ty.is_string() || matches!(ty.tp, tp::ENUM | tp::SET);
        let mut values = [self.in_live(), self.in_side()];
        if has_text(&self.side.ty) && has_text(&self.live.ty) {
            if self.side.ty.charset != self.live.ty.charset {
                values = values.map(|value| format!("CONVERT({value} USING utf8mb4)"));
            }
            values = values.map(|value| format!("CAST({value} AS BINARY)"));
        }
        values.join(" <=> ")
    }

    /// The condition that the live column's new type would round or truncate the old value. Strict
    /// mode does not catch many of these cases.
    pub(super) fn would_change(&self) -> Option<String> {
        let old = &self.side.ty;
        let new = &self.live.ty;
        if (old.tp, old.flen, old.decimal) == (new.tp, new.flen, new.decimal) {
            return None;
        }
        let value = self.in_side();
        let stored = match new.tp {
            tp::NEW_DECIMAL => format!("ROUND({value}, {})", new.decimal.max(0)),
            tp::FLOAT => format!("CAST({value} AS FLOAT)"),
            tp::DOUBLE if old.is_integer() || old.tp == tp::NEW_DECIMAL => {
                format!("CAST({value} + 0E0 AS DECIMAL(65, 30))")
            }
            tp::DATE => format!("CAST({value} AS DATE)"),
            tp::DATETIME | tp::TIMESTAMP => format!("CAST({value} AS DATETIME({}))", new.fsp()),
            tp::DURATION => format!("CAST({value} AS TIME({}))", new.fsp()),
            tp::VARCHAR => return Some(format!("CHAR_LENGTH({value}) > {}", new.flen)),
            tp::STRING if new.is_text() => return Some(format!("{value} LIKE '% '")),
            _ if new.is_integer() => format!("ROUND({value})"),
            _ => return None,
        };
        Some(format!("{value} <> {stored}"))
    }
}

/// Whether an INSERT must name the column.
pub(super) fn is_required(column: &Column) -> bool {
    let has_default = column.default.is_some() || column.ty.flag & flag::AUTO_INCREMENT != 0;
    column.is_writable() && column.ty.is_not_null() && !has_default
}

/// Returns the value that ADD COLUMN gives to existing rows if the column is NOT NULL, and has no
/// default.
pub(super) fn zero_value(ty: &ColumnType) -> &'static str {
    match ty.tp {
        tp::ENUM => "1",
        tp::JSON => "'null'",
        tp::VECTOR_FLOAT32 => "'[]'",
        _ if ty.is_string() => "''",
        _ => "0",
    }
}

/// Both tables, joined by the columns of an index of the live one.
pub(super) struct Join {
    /// The optimizer hint that makes TiDB use an index lookup join.
    pub(super) hint: String,
    pub(super) tables: String,
}

impl Join {
    /// Builds a join that is valid for the side table's `rows`, or any subset of them.
    pub(super) async fn new(
        server: &mut Server,
        table: &TableUndo,
        key: &[ColumnPair],
        rows: &[u64],
    ) -> Result<Self, Error> {
        let live = &table.lineage.table;
        let side = table.entry.side.quoted();
        let mut conditions: Vec<String> = key.iter().map(ColumnPair::equal_sql).collect();
        let mut target = format!("{} l", quoted(live));
        let mut hint = String::new();
        if server.session.is_tidb() {
            // A name in a hint cannot be quoted safely, so the hint uses the default database.
            server.execute(&format!("USE {}", backtick(&live.schema))).await?;
            hint += "/*+ INL_JOIN(l) */";
            if live.table.partitioned {
                target.extend(force_index(&live.table, key));
                conditions.extend(lists_of_values(server, &side, key, rows).await?);
            }
        }
        let on = conditions.join(" AND ");
        Ok(Join { hint, tables: format!("{side} s STRAIGHT_JOIN {target} ON {on}") })
    }

    pub(super) fn select(&self, columns: &str, rows: &[u64], condition: &str) -> String {
        let Join { hint, tables } = self;
        format!("SELECT {hint} {columns} FROM {tables} WHERE {} AND ({condition})", among(rows))
    }

    /// Returns the `rows` that have a live row for which `condition` holds, and locks both.
    pub(super) async fn find(
        &self,
        server: &mut Server,
        rows: &[u64],
        condition: &str,
    ) -> Result<Vec<u64>, Error> {
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let sql = self.select(ROW, rows, condition) + " FOR UPDATE";
        let mut found: Vec<u64> = server.values(&sql).await?;
        found.sort_unstable();
        found.dedup();
        Ok(found)
    }
}

/// Returns IN conditions on the leading key columns, with the values of `rows`. Without them, TiDB
/// may scan a partitioned table for each batch, because static pruning does not support index
/// joins: <https://docs.pingcap.com/tidb/stable/partitioned-table/#dynamic-pruning-mode>. A single
/// list of whole keys would be more selective, but TiDB takes seconds to plan it.
async fn lists_of_values(
    server: &mut Server,
    side: &str,
    key: &[ColumnPair],
    rows: &[u64],
) -> Result<Vec<String>, Error> {
    const MAX_RANGES_PER_ROW: usize = 16;
    let mut conditions = Vec::new();
    let mut ranges = 1;
    for pair in key {
        let Some(literal) = literal_expression(pair) else { break };
        let sql = format!("SELECT {literal} AS literal FROM {side} s WHERE {}", among(rows));
        let mut values: Vec<String> = server.values(&sql).await?;
        values.sort_unstable();
        values.dedup();
        if values.is_empty() {
            return Ok(vec!["FALSE".to_owned()]);
        }
        ranges *= values.len();
        if ranges > MAX_RANGES_PER_ROW * rows.len() {
            break;
        }
        conditions.push(format!("{} IN ({})", pair.in_live(), values.join(",")));
    }
    Ok(conditions)
}

/// Returns the clause that makes the server use the index over `key`.
fn force_index(table: &Table, key: &[ColumnPair]) -> Option<String> {
    let names = || key.iter().map(|pair| &pair.live.name);
    let mut usable = table.indexes.iter().filter(|index| index.public && !index.invisible);
    let index = usable.find(|index| index.columns.iter().map(|part| &part.name).eq(names()))?;
    Some(format!(" FORCE INDEX ({})", backtick(&index.name)))
}

/// Returns the expression that makes the server format the old value as a literal.
fn literal_expression(pair: &ColumnPair) -> Option<String> {
    let ty = &pair.side.ty;
    let value = pair.in_side();
    if ty.is_integer() || matches!(ty.tp, tp::NEW_DECIMAL | tp::YEAR) {
        Some(value)
    } else if ty.is_bytes() {
        Some(format!("CONCAT('X''', HEX({value}), '''')"))
    } else if ty.charset.starts_with("utf8") || ty.charset == "ascii" {
        Some(format!("QUOTE(CONVERT({value} USING utf8mb4))"))
    } else {
        matches!(ty.tp, tp::DATE | tp::DATETIME | tp::TIMESTAMP).then(|| format!("QUOTE({value})"))
    }
}
