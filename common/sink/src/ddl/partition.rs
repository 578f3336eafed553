//! Deletes or exchanges the rows of a partition in an unpartitioned downstream table, selecting
//! them with a WHERE condition derived from the partition's definition.
//!
//! Supports these kinds of partitions:
//!
//! - RANGE and LIST over columns, or over an expression that the downstream can also evaluate
//! - HASH
//! - KEY over integers, decimals, times and most strings. TiDB hashes other types in a form that
//!   SQL cannot compute.

pub(crate) mod definition;
pub(crate) mod sort_key;
mod sqlite_bounds;

use binlog_catalog::cursor::Cursor;
use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{Token, tokens};
use binlog_catalog::{Column, Table, TableRef, tp};
use binlog_sql_client::DbKind;
use binlog_sql_client::names::{backtick, double_quote, mysql_table, sqlite_table_name};

pub(crate) use self::definition::PartitionText;
use self::definition::{HASH, KEY, LIST, MAXVALUE, PartitionDefinition, PartitionInfo, RANGE};
use self::sort_key::sort_key;
use super::dialect::Dialect;
use super::exact_keys::with_source_collation;
use super::sqlite::is_wide_number;
use super::supported_parts::visible_columns;
use crate::sql::names::{Syntax, TableName};

/// The values of one or more LIST partitions.
#[derive(Default)]
struct ListValues {
    values: Vec<String>,
    has_null: bool,
    /// One of the partitions is the DEFAULT partition, for all values that no partition lists.
    has_default: bool,
}

impl ListValues {
    fn of(definitions: &[PartitionDefinition]) -> Option<Self> {
        let mut listed = ListValues::default();
        // TiDB before 7.3 treats `DEFAULT` as a partition without values.
        for values in definitions.iter().flat_map(|d| d.in_values.iter().flatten()) {
            match values.as_slice() {
                [value] if value.eq_ignore_ascii_case("NULL") => listed.has_null = true,
                [value] if value.eq_ignore_ascii_case("DEFAULT") => listed.has_default = true,
                [value] => listed.values.push(value.clone()),
                _ => return None,
            }
        }
        Some(listed)
    }
}

impl PartitionInfo {
    /// Returns the partitioning column or expression.
    fn partition_expression(&self, syntax: Syntax) -> Option<String> {
        match self.columns.as_deref().unwrap_or_default() {
            [] => {
                let column_only = self.expr.starts_with('`')
                    && self.expr.ends_with('`')
                    && !self.expr.trim_matches('`').contains(['`', ' ', '(']);
                // SQLite accepts a column in backticks. Other expressions may use functions that it
                // does not have.
                (!self.expr.is_empty() && (column_only || syntax == Syntax::MySql))
                    .then(|| format!("({})", self.expr))
            }
            [column] => Some(syntax.quote(&column.original)),
            _ => None,
        }
    }

    /// Writes the condition that finds the rows of the partition with this index.
    fn partition_condition(
        &self,
        table: &Table,
        index: usize,
        dialect: &Dialect,
    ) -> Option<String> {
        let syntax = Syntax::of(dialect.kind);
        match self.kind {
            HASH => self.hash_condition(table, index, syntax),
            KEY if syntax == Syntax::Sqlite => None,
            KEY => self.key_condition(table, index, dialect),
            _ if syntax == Syntax::Sqlite => {
                self.for_sqlite(table)?.bounds_condition(index, syntax)
            }
            _ => {
                Some(with_source_collation(dialect, table, &self.bounds_condition(index, syntax)?))
            }
        }
    }

    /// The condition for RANGE and LIST.
    fn bounds_condition(&self, index: usize, syntax: Syntax) -> Option<String> {
        if let columns @ [_, _, ..] = self.columns.as_deref().unwrap_or_default() {
            let columns: Vec<String> = columns.iter().map(|c| syntax.quote(&c.original)).collect();
            return self.tuple_condition(&columns, index);
        }
        let expression = self.partition_expression(syntax)?;
        let definition = self.definitions().get(index)?;
        match self.kind {
            RANGE => {
                let bound =
                    |index: usize| match self.definitions().get(index)?.less_than.as_deref()? {
                        [bound] => Some(bound.clone()),
                        _ => None,
                    };
                let upper = bound(index)?;
                let lower = match index.checked_sub(1) {
                    Some(previous) => Some(bound(previous)?),
                    None => None,
                };
                let upper = (!upper.eq_ignore_ascii_case(MAXVALUE))
                    .then(|| format!("{expression} < {upper}"));
                let lower = lower.map(|bound| format!("{expression} >= {bound}"));
                Some(match (lower, upper) {
                    (Some(lower), Some(upper)) => format!("({lower} AND {upper})"),
                    (Some(lower), None) => format!("({lower})"),
                    // NULL belongs to the first range.
                    (None, Some(upper)) => format!("({expression} IS NULL OR {upper})"),
                    (None, None) => "(1 = 1)".to_owned(),
                })
            }
            LIST => {
                let listed = ListValues::of(std::slice::from_ref(definition))?;
                let mut conditions = Vec::new();
                if !listed.values.is_empty() {
                    conditions.push(format!("{expression} IN ({})", listed.values.join(",")));
                }
                let all_listed = ListValues::of(self.definitions())?;
                if listed.has_default {
                    // Values that no partition lists.
                    conditions.push(match all_listed.values.as_slice() {
                        [] => format!("{expression} IS NOT NULL"),
                        values => format!("{expression} NOT IN ({})", values.join(",")),
                    });
                }
                if listed.has_null || (listed.has_default && !all_listed.has_null) {
                    conditions.push(format!("{expression} IS NULL"));
                }
                Some(if conditions.is_empty() {
                    "(1 = 0)".to_owned()
                } else {
                    format!("({})", conditions.join(" OR "))
                })
            }
            _ => None,
        }
    }

    /// The condition for RANGE COLUMNS and LIST COLUMNS over several columns.
    fn tuple_condition(&self, columns: &[String], index: usize) -> Option<String> {
        let definition = self.definitions().get(index)?;
        if self.kind == RANGE {
            let upper = below_condition(columns, definition.less_than.as_deref()?);
            return Some(
                match index.checked_sub(1).and_then(|previous| self.definitions().get(previous)) {
                    Some(previous) => {
                        format!(
                            "({upper} AND NOT {})",
                            below_condition(columns, previous.less_than.as_deref()?)
                        )
                    }
                    None => upper,
                },
            );
        }
        let is_default =
            |values: &&Vec<String>| values.len() == 1 && values[0].eq_ignore_ascii_case("DEFAULT");
        let listed_condition = |definitions: &[PartitionDefinition]| {
            let tuples = definitions
                .iter()
                .flat_map(|d| d.in_values.iter().flatten())
                .filter(|v| !is_default(v));
            let tuples = tuples.map(|values| {
                let parts = columns.iter().zip(values).map(|(column, value)| {
                    if value.eq_ignore_ascii_case("NULL") {
                        format!("{column} IS NULL")
                    } else {
                        format!("{column} IS NOT NULL AND {column} = {value}")
                    }
                });
                parts.collect::<Vec<_>>().join(" AND ")
            });
            format!("({})", tuples.chain(["1 = 0".to_owned()]).collect::<Vec<_>>().join(" OR "))
        };
        let own = listed_condition(std::slice::from_ref(definition));
        let has_default = definition.in_values.iter().flatten().any(|values| is_default(&values));
        Some(if has_default {
            format!("({own} OR NOT {})", listed_condition(self.definitions()))
        } else {
            own
        })
    }

    /// A row belongs to HASH partition `abs(value % count)`, where `value` is signed. NULL goes to
    /// partition 0.
    fn hash_condition(&self, table: &Table, index: usize, syntax: Syntax) -> Option<String> {
        let expression = self.partition_expression(syntax)?;
        let count = self.num;
        if count == 0 {
            return None;
        }
        if syntax == Syntax::MySql {
            return Some(format!(
                "(COALESCE(ABS(MOD(CAST({expression} AS SIGNED), {count})), 0) = {index})"
            ));
        }
        let name = match self.columns.as_deref().unwrap_or_default() {
            [column] => column.original.as_str(),
            _ => self.expr.trim_matches('`'),
        };
        let is_safe_integer =
            table.column(name).is_some_and(|c| c.ty.is_integer() && !is_wide_number(c));
        is_safe_integer.then(|| format!("(coalesce(abs({expression} % {count}), 0) = {index})"))
    }

    /// The columns that a KEY partitioning hashes.
    fn key_columns<'a>(&self, table: &'a Table) -> Option<Vec<&'a Column>> {
        match self.columns.as_deref().unwrap_or_default() {
            [] => {
                table.primary_key()?.columns.iter().map(|c| table.columns.get(c.offset)).collect()
            }
            named => named.iter().map(|name| table.column(&name.original)).collect(),
        }
    }

    /// For KEY, TiDB computes the CRC-32 of the values as text. For a string, it takes the sort key
    /// of its collation.
    fn key_condition(&self, table: &Table, index: usize, dialect: &Dialect) -> Option<String> {
        let count = self.num;
        if count == 0 {
            return None;
        }
        let columns = self.key_columns(table)?;
        let text = |column: &Column| {
            let name = backtick(&column.name);
            let shown = match column.ty.tp {
                tp::DATE | tp::DATETIME | tp::DURATION => name,
                _ if column.ty.is_string() => {
                    let key = sort_key(dialect, column)?;
                    return Some(format!("COALESCE(CAST({key} AS BINARY), CHAR(0))"));
                }
                // Adding 0 removes the zeros of ZEROFILL.
                _ if column.ty.is_integer() || column.ty.tp == tp::NEW_DECIMAL => {
                    format!("{name} + 0")
                }
                _ => return None,
            };
            Some(format!("COALESCE(CAST({shown} AS CHAR), CHAR(0))"))
        };
        let texts: Vec<String> = columns.into_iter().map(text).collect::<Option<_>>()?;
        Some(format!("(MOD(CRC32(CONCAT({})), {count}) = {index})", texts.join(", ")))
    }
}

/// Writes the condition that the columns sort before the bounds. NULL sorts first. The condition is
/// never NULL itself.
fn below_condition(columns: &[String], bounds: &[String]) -> String {
    // Build the condition from the last column outwards. A column decides only if the columns
    // before it are equal.
    let mut condition = "(1 = 0)".to_owned();
    for (column, bound) in columns.iter().zip(bounds).rev() {
        condition = if bound.eq_ignore_ascii_case(MAXVALUE) {
            "(1 = 1)".to_owned()
        } else {
            format!(
                "({column} IS NULL OR {column} < {bound} OR {column} = {bound} AND {condition})"
            )
        };
    }
    condition
}

/// Writes statements that delete the rows of dropped and truncated partitions. These are the
/// partitions of `before` whose IDs are missing from `after`, because TRUNCATE assigns a new ID.
/// `None`: the rows cannot be selected in SQL.
pub(super) fn delete_dropped_rows(
    before: &TableRef,
    after: &TableRef,
    dialect: &Dialect,
) -> Option<Vec<String>> {
    let old = PartitionInfo::of(&before.table)?;
    let new = PartitionInfo::of(&after.table)?;
    let dropped = old
        .definitions()
        .iter()
        .enumerate()
        .filter(|(_, d)| !new.definitions().iter().any(|n| n.id == d.id));
    dropped
        .map(|(index, _)| {
            Some(format!(
                "DELETE FROM {} WHERE {}",
                TableName::of(before).quoted(Syntax::of(dialect.kind)),
                old.partition_condition(&before.table, index, dialect)?
            ))
        })
        .collect()
}

/// Writes the condition for the rows of the partition that `query` exchanges. `None`: SQL cannot
/// select them.
pub(super) fn exchanged_condition(
    partitioned: &TableRef,
    query: &str,
    dialect: &Dialect,
) -> Option<String> {
    let partitions = PartitionInfo::of(&partitioned.table)?;
    let partition_name = exchanged_partition(query)?;
    let index = partitions
        .definitions()
        .iter()
        .position(|d| d.name.original.is_same_name(&partition_name))?;
    partitions.partition_condition(&partitioned.table, index, dialect)
}

/// Generates one query per partition of a TiDB table, which returns a row if the partition contains
/// a misplaced row. If the partition's condition cannot be expressed in SQL, every row counts as
/// misplaced.
pub fn misplaced_row_queries(TableRef { schema, table }: &TableRef) -> Vec<String> {
    let Some(partitions) = PartitionInfo::of(table).filter(|_| table.partitioned) else {
        return Vec::new();
    };
    let name = mysql_table(schema, &table.name);
    let source = Dialect::new(DbKind::TiDb, Default::default());
    let query = |(index, definition): (usize, &PartitionDefinition)| {
        let belongs = partitions.partition_condition(table, index, &source);
        let belongs = belongs.unwrap_or_else(|| "FALSE".to_owned());
        let partition = backtick(&definition.name.original);
        // With a plain NOT, TiDB would prune the partition, and read nothing.
        format!("SELECT 1 FROM {name} PARTITION ({partition}) WHERE IF({belongs}, 0, 1) LIMIT 1")
    };
    partitions.definitions().iter().enumerate().map(query).collect()
}

/// The name after EXCHANGE PARTITION.
fn exchanged_partition(query: &str) -> Option<String> {
    let words: Vec<Token<'_>> = tokens(query).collect();
    let mut cursor = Cursor::new(&words);
    while cursor.skip_past("exchange partition") {
        if let Some(name) = cursor.take_name() {
            return Some(name);
        }
    }
    None
}

/// Whether an EXCHANGE PARTITION says WITHOUT VALIDATION.
pub(super) fn is_unchecked(query: &str) -> bool {
    tokens(query).any(|word| word.is_word("without"))
}

/// Writes statements that exchange the rows of a partition with the rows of the table `plain`. A
/// statement whose outcome is unknown can be repeated, as long as the next one has not run. `None`:
/// the rows cannot be selected in SQL.
pub(super) fn exchange_rows(
    partitioned: &TableRef,
    plain: &TableRef,
    query: &str,
    dialect: &Dialect,
) -> Option<Vec<String>> {
    let condition = exchanged_condition(partitioned, query, dialect)?;
    let syntax = Syntax::of(dialect.kind);
    let temporary = format!("_binlog_exchange_{}", plain.table.id);
    let columns: Vec<String> = visible_columns(&plain.table)
        .filter(|c| !c.is_generated())
        .map(|c| syntax.quote(&c.name))
        .collect();
    let columns = columns.join(", ");
    let partitioned_name = TableName::of(partitioned).quoted(syntax);
    let plain_name = TableName::of(plain).quoted(syntax);
    if syntax == Syntax::Sqlite {
        let temporary = double_quote(&sqlite_table_name(&plain.schema, &temporary));
        // Without validation, two partitions can get the same key. The table is then suspect.
        let insert = if is_unchecked(query) { "INSERT OR IGNORE" } else { "INSERT" };
        return Some(vec![
            format!(
                "CREATE TABLE {temporary} AS SELECT {columns} FROM {partitioned_name} WHERE \
                 {condition}"
            ),
            format!("DELETE FROM {partitioned_name} WHERE {condition}"),
            format!(
                "{insert} INTO {partitioned_name} ({columns}) SELECT {columns} FROM {plain_name}"
            ),
            format!("DELETE FROM {plain_name}"),
            format!("INSERT INTO {plain_name} ({columns}) SELECT {columns} FROM {temporary}"),
            format!("DROP TABLE {temporary}"),
        ]);
    }
    let old = mysql_table(&plain.schema, &format!("{temporary}_old"));
    let temporary = mysql_table(&plain.schema, &temporary);
    Some(vec![
        format!("CREATE TABLE IF NOT EXISTS {temporary} LIKE {plain_name}"),
        format!(
            "TRUNCATE TABLE {temporary}; INSERT INTO {temporary} ({columns}) SELECT {columns} FROM \
             {partitioned_name} WHERE {condition}"
        ),
        format!(
            "DELETE FROM {partitioned_name} WHERE {condition}; INSERT INTO {partitioned_name} \
             ({columns}) SELECT {columns} FROM {plain_name}"
        ),
        format!("RENAME TABLE {plain_name} TO {old}, {temporary} TO {plain_name}"),
        format!("DROP TABLE IF EXISTS {old}"),
    ])
}

#[cfg(test)]
mod tests;
