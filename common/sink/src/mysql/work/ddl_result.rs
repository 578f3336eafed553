//! Verifies the table definition that a DDL's SQL text has produced in a TiDB downstream against
//! the upstream definition.
//!
//! The downstream parses the text in a different session, with different defaults and possibly a
//! different SQL mode, so the same text can produce a different table.

use std::collections::{BTreeSet, HashMap};

use binlog_catalog::ddl::{strings_in, unquoted_text};
use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{Token, TokenKind, tokens};
use binlog_catalog::{Column, Index, SchemaChange, Table, TableKind, TableRef, tp};
use binlog_sql_client::definitions::{self, ColumnAttributes, PartitionInfo, Query};

use crate::Error;
use crate::ddl::defined_columns;
use crate::ddl::partition::PartitionText;
use crate::mysql::session::sink_connection::Connection;
use crate::sql::generated::is_zoned;

/// Describes the first difference in the columns, indexes and partitions that `change` defines.
/// Returns `None` if the destination matches the source.
pub(super) async fn difference(
    connection: &mut Connection,
    change: &SchemaChange,
) -> Result<Option<String>, Error> {
    let (before, table) = match change {
        SchemaChange::CreateTable(table) => (None, table),
        SchemaChange::AlterTable { before, after } => (Some(&*before.table), after),
        _ => return Ok(None),
    };
    if table.table.kind != TableKind::Table {
        return Ok(None);
    }
    let mut destination = Destination { connection, table };
    if let Some(difference) = destination.column_difference(&defined_columns(change)).await? {
        return Ok(Some(difference));
    }
    if let Some(difference) = destination.index_difference(before).await? {
        return Ok(Some(difference));
    }
    destination.partition_difference(before).await
}

/// A table in the destination's `information_schema`.
struct Destination<'a> {
    connection: &'a mut Connection,
    table: &'a TableRef,
}

impl Destination<'_> {
    async fn read<T>(&mut self, query: fn(&str, &str) -> Query<T>) -> Result<T, Error> {
        let query = query(&self.table.schema, &self.table.table.name);
        self.connection
            .read(query)
            .await
            .map_err(Error::cannot("read a definition in the downstream"))
    }

    async fn column_difference(&mut self, columns: &[&Column]) -> Result<Option<String>, Error> {
        if columns.is_empty() {
            return Ok(None);
        }
        let mut found = HashMap::new();
        for column in self.read(definitions::column_attributes).await? {
            found.insert(column.name.folded(), column);
        }
        for column in columns.iter().filter(|column| column.is_visible()) {
            let Some(found) = found.get(&column.name.folded()) else {
                return Ok(Some(format!("is missing the column `{}`", column.name)));
            };
            if let Some(part) = differing_property(found, &self.table.table, column) {
                return Ok(Some(format!("has another {part} for the column `{}`", column.name)));
            }
        }
        Ok(None)
    }

    /// Looks for a new unique index that the destination lacks. Compares columns and not names,
    /// because the server names unnamed indexes itself.
    async fn index_difference(&mut self, before: Option<&Table>) -> Result<Option<String>, Error> {
        let table = &self.table.table;
        let is_new = |index: &&Index| {
            before.is_none_or(|before| before.indexes.iter().all(|old| old.id != index.id))
        };
        let has_plain_columns = |index: &&Index| {
            index
                .columns
                .iter()
                .all(|part| table.columns.get(part.offset).is_some_and(Column::is_visible))
        };
        let indexes: Vec<&Index> = table
            .indexes
            .iter()
            .filter(|index| index.public && index.unique)
            .filter(is_new)
            .filter(has_plain_columns)
            .collect();
        if indexes.is_empty() {
            return Ok(None);
        }
        let mut unique_keys: HashMap<String, BTreeSet<String>> = HashMap::new();
        for part in self.read(definitions::index_parts).await? {
            if part.is_unique {
                unique_keys
                    .entry(part.index)
                    .or_default()
                    .insert(part.column.unwrap_or_default().folded());
            }
        }
        let is_missing = |index: &&&Index| {
            let columns: BTreeSet<String> =
                index.columns.iter().map(|part| part.name.folded()).collect();
            !unique_keys.values().any(|found| *found == columns)
        };
        Ok(indexes
            .iter()
            .find(is_missing)
            .map(|index| format!("is missing the unique index `{}`", index.name)))
    }

    async fn partition_difference(
        &mut self,
        before: Option<&Table>,
    ) -> Result<Option<String>, Error> {
        let old: BTreeSet<i64> =
            before.into_iter().flat_map(PartitionText::of).map(|partition| partition.id).collect();
        let mut partitions = PartitionText::of(&self.table.table);
        partitions.retain(|partition| !old.contains(&partition.id));
        if partitions.is_empty() {
            return Ok(None);
        }
        let found = self.read(definitions::partitions).await?;
        let found: HashMap<String, &PartitionInfo> =
            found.iter().map(|partition| (partition.name.folded(), partition)).collect();
        for partition in partitions {
            let name = &partition.name;
            let Some(PartitionInfo { values, expression, .. }) = found.get(&name.folded()) else {
                return Ok(Some(format!("is missing the partition `{name}`")));
            };
            let has_expression = !partition.expression.is_empty();
            if comparable_tokens(values) != comparable_tokens(&partition.values)
                || has_expression
                    && comparable_tokens(expression) != comparable_tokens(&partition.expression)
            {
                return Ok(Some(format!("has other values in the partition `{name}`")));
            }
        }
        Ok(None)
    }
}

/// Names the first property that differs from the source's column.
fn differing_property(
    found: &ColumnAttributes,
    table: &Table,
    column: &Column,
) -> Option<&'static str> {
    let ty = &column.ty;
    let has_members = matches!(ty.tp, tp::ENUM | tp::SET);
    // Compare only string defaults. They depend on how the DDL is parsed, and the server
    // reformats all others.
    let has_text_default = (ty.is_text() || has_members) && !column.default_is_expr;
    let text_default = if has_text_default { column.default.as_deref() } else { None };
    // The sink makes such a column a plain one.
    let became_plain = is_zoned(table, column) && found.expression.is_empty();
    [
        ("type", !ty.is_bytes() && !found.data_type.eq_ignore_ascii_case(ty.name())),
        ("list of values", has_members && !has_same_members(found, &ty.elems)),
        (
            "collation",
            ty.is_text()
                && !ty.collate.is_empty()
                && !found.collation.eq_ignore_ascii_case(&ty.collate),
        ),
        ("rule for NULL", found.is_not_null != ty.is_not_null()),
        (
            "default",
            text_default.is_some_and(|default| String::from_utf8_lossy(default) != found.default),
        ),
        (
            "expression",
            !became_plain
                && comparable_tokens(&found.expression)
                    != comparable_tokens(&column.generated_expr),
        ),
        ("comment", found.comment != column.comment),
    ]
    .into_iter()
    .find_map(|(part, differs)| differs.then_some(part))
}

/// Whether the ENUM or SET has these members. Accepts both spellings, because only newer TiDBs
/// escape backslashes in `column_type`: <https://github.com/pingcap/tidb/issues/28908>.
fn has_same_members(found: &ColumnAttributes, members: &[String]) -> bool {
    let unescaped = |member: &String| {
        let shown = member
            .replace('\'', "''")
            .replace('\0', "\\0")
            .replace('\n', "\\n")
            .replace('\r', "\\r");
        format!("'{shown}'")
    };
    let list: Vec<String> = members.iter().map(unescaped).collect();
    found.column_type.ends_with(&format!("({})", list.join(",")))
        || strings_in(&found.column_type).eq(members.iter().cloned())
}

/// Reduces an expression to the tokens that matter in a comparison. Versions of TiDB differ in
/// parentheses, quotes, letter case and the character set prefixes of strings.
fn comparable_tokens(expression: &str) -> Vec<String> {
    let part = |token: Token<'_>| match token.kind {
        TokenKind::Text => Some(format!("'{}'", unquoted_text(token.text))),
        TokenKind::Symbol('(' | ')' | ',') => None,
        TokenKind::Word if token.text.starts_with('_') => None,
        _ => Some(token.name().as_deref().unwrap_or(token.text).folded()),
    };
    tokens(expression).filter_map(part).collect()
}

#[cfg(test)]
mod tests {
    use binlog_catalog::ColumnType;

    use super::*;

    fn differing_property(change: impl FnOnce(&mut ColumnAttributes)) -> Option<&'static str> {
        let column = Column {
            ty: ColumnType::enumeration([r"a\b", "it's"]),
            generated_expr: r"replace(`path`, _utf8mb4'\\', _utf8mb4'/')".to_owned(),
            ..Column::default()
        };
        let mut found = ColumnAttributes {
            name: String::new(),
            data_type: "enum".to_owned(),
            column_type: r"enum('a\b','it''s')".to_owned(),
            collation: String::new(),
            is_not_null: false,
            default: String::new(),
            expression: r"(REPLACE(path, '\\', '/'))".to_owned(),
            comment: String::new(),
        };
        change(&mut found);
        super::differing_property(&found, &Table::default(), &column)
    }

    #[test]
    fn another_meaning_counts_and_another_spelling_does_not() {
        assert_eq!(differing_property(|_| ()), None);
        assert_eq!(
            differing_property(|found| found.column_type = r"enum('a\\b','it''s')".to_owned()),
            None
        );
        assert_eq!(
            differing_property(|found| found.column_type = "enum('a\u{8}','it''s')".to_owned()),
            Some("list of values")
        );
        assert_eq!(
            differing_property(
                |found| found.expression = r"replace(`path`, '\\\\', '/')".to_owned()
            ),
            Some("expression")
        );
        assert_eq!(differing_property(|found| found.is_not_null = true), Some("rule for NULL"));
    }
}
