//! Keeps unique values distinct in a server that only approximates `utf8mb4_0900_ai_ci`.
//!
//! That collation follows Unicode 9.0. MariaDB and MySQL 5.7 have collations for other versions of
//! Unicode, under which some distinct values are equal, such as Georgian `ა` and `Ა`. In a unique
//! index, one such row would replace the other. The columns of unique indexes therefore get a
//! binary collation there, and the expressions that the sink writes over them name the
//! approximation.

use std::borrow::Cow;

use binlog_catalog::sql::{TokenKind, tokens};
use binlog_catalog::{Column, Table};
use binlog_sql_client::DbKind;

use super::dialect::Dialect;
use crate::warn_once::WarnOnce;

pub(crate) const UNICODE_9: &str = "utf8mb4_0900_ai_ci";

/// Whether the server compares texts exactly as TiDB's [`UNICODE_9`] does. Newer versions of MariaDB
/// accept the name, but as an alias: <https://jira.mariadb.org/browse/MDEV-20912>.
pub(super) fn has_unicode_9(dialect: &Dialect) -> bool {
    dialect.kind != DbKind::MariaDb && dialect.has_collation(UNICODE_9)
}

/// Whether `column` is a text in a unique index, and has the collation [`UNICODE_9`].
pub(crate) fn is_unicode_9_key(table: &Table, column: &Column) -> bool {
    let unique = table.indexes.iter().filter(|index| index.unique || index.primary);
    column.ty.is_text()
        && column.ty.collate.eq_ignore_ascii_case(UNICODE_9)
        && unique.flat_map(|index| &index.columns).any(|part| part.offset == column.offset)
}

fn becomes_binary(dialect: &Dialect, table: &Table, column: &Column) -> bool {
    is_unicode_9_key(table, column)
        && dialect.kind != DbKind::Sqlite
        && !dialect.compares_bytes
        && !has_unicode_9(dialect)
}

fn substitute(dialect: &Dialect, collation: &str) -> String {
    dialect.collation_in_charset("utf8mb4", collation, "", &mut WarnOnce::silent()).1
}

/// Returns the definition from which to create or alter `table`. `label` names it in warnings.
pub(super) fn with_exact_keys<'a>(
    dialect: &Dialect,
    table: &'a Table,
    label: &str,
    warnings: &mut WarnOnce,
) -> Cow<'a, Table> {
    if !table.columns.iter().any(|column| becomes_binary(dialect, table, column)) {
        return Cow::Borrowed(table);
    }
    let mut exact = table.clone();
    for column in &mut exact.columns {
        column.generated_expr = with_source_collation(dialect, table, &column.generated_expr);
        if becomes_binary(dialect, table, column) {
            column.ty.collate = substitute(dialect, "utf8mb4_0900_bin");
            warnings.report(format!(
                "{label}: the unique column `{}` gets the collation {}, so queries on it are \
                 case-sensitive. The closest match for {UNICODE_9} in {} would merge some keys",
                column.name,
                column.ty.collate,
                dialect.name()
            ));
        }
    }
    Cow::Owned(exact)
}

/// Makes an expression over `table` compare texts as it would without [`with_exact_keys`].
pub(super) fn with_source_collation(dialect: &Dialect, table: &Table, expression: &str) -> String {
    let mut names = Vec::from_iter(tokens(expression));
    names.retain(|token| {
        let column = token.name().and_then(|name| table.column(&name));
        token.kind == TokenKind::QuotedName
            && column.is_some_and(|column| becomes_binary(dialect, table, column))
    });
    let mut sql = expression.to_owned();
    for name in names.iter().rev() {
        let collated = format!("({} COLLATE {})", name.text, substitute(dialect, UNICODE_9));
        sql.replace_range(name.start..name.end(), &collated);
    }
    sql
}
