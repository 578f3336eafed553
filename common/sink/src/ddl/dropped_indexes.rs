//! Removes the clauses of a DDL that drop an index which no longer exists downstream.
//!
//! The sink drops some unique indexes before the DDL arrives (an *early index drop*). The
//! unmodified DDL would then fail on the missing index.

use std::borrow::Cow;

use binlog_catalog::Table;
use binlog_catalog::cursor::Cursor;
use binlog_catalog::ddl::Verb;
use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{Token, tokens};

/// Returns `text` without the clauses that drop an index missing from `before`, the table before
/// the DDL. `None`: no clause is left.
pub(super) fn without_missing_index_drops<'a>(
    text: &'a str,
    before: &Table,
) -> Option<Cow<'a, str>> {
    let tokens: Vec<Token<'_>> = tokens(text).collect();
    if Verb::of(text) == Some(Verb::Drop) {
        return (!drops_missing_index(&tokens, before)).then_some(Cow::Borrowed(text));
    }
    let Some(clauses) = alter_table_clauses(&tokens) else { return Some(Cow::Borrowed(text)) };
    let (dropped, remaining): (Vec<&[Token<'_>]>, Vec<&[Token<'_>]>) =
        clauses.into_iter().partition(|clause| drops_missing_index(clause, before));
    if dropped.is_empty() {
        return Some(Cow::Borrowed(text));
    }
    // The last remaining clause must not end with a comma.
    let comma = remaining.last()?.last().filter(|token| token.is_symbol(','));
    // Blank out only the tokens. The text between them may open or close one of TiDB's executable
    // comments.
    let mut out = text.to_owned();
    for token in dropped.into_iter().flatten().chain(comma) {
        out.replace_range(token.start..token.end(), &" ".repeat(token.text.len()));
    }
    Some(Cow::Owned(out))
}

/// Whether the statement has nothing left to do if the object that it drops is missing.
pub(crate) fn only_drops(text: &str) -> bool {
    let tokens: Vec<Token<'_>> = tokens(text).collect();
    let Some(mut clauses) = alter_table_clauses(&tokens) else {
        return Verb::of(text) == Some(Verb::Drop);
    };
    clauses.retain(|clause| !Cursor::new(clause).is_at_any(&["algorithm", "lock"]));
    matches!(clauses[..], [clause] if Cursor::new(clause).is_at("drop"))
}

/// Splits an ALTER TABLE into its clauses, each with its trailing comma. `None`: not an ALTER
/// TABLE.
fn alter_table_clauses<'t>(tokens: &'t [Token<'t>]) -> Option<Vec<&'t [Token<'t>]>> {
    let mut cursor = Cursor::new(tokens);
    if !cursor.take_any(&["alter table", "alter ignore table"]) {
        return None;
    }
    // Skip `table` or `schema.table`. With ANSI_QUOTES, these tokens may look like strings.
    let name_tokens = if cursor.is_at_qualifier() { 3 } else { 1 };
    cursor.skip(name_tokens);
    let mut clauses = Vec::new();
    while !cursor.is_at_end() {
        let start = cursor.position();
        cursor.take_list_item();
        cursor.take(",");
        clauses.push(cursor.since(start)?);
    }
    Some(clauses)
}

/// Whether the tokens drop an index (`DROP INDEX x`, `DROP KEY x`, `DROP PRIMARY KEY`) that the
/// table does not have.
fn drops_missing_index(tokens: &[Token<'_>], table: &Table) -> bool {
    let mut cursor = Cursor::new(tokens);
    if cursor.take("drop primary key") {
        return table.primary_key().is_none();
    }
    if !cursor.take_any(&["drop index", "drop key"]) {
        return false;
    }
    cursor.take("if exists");
    let name = cursor.take_name();
    name.is_some_and(|name| !table.indexes.iter().any(|index| index.name.is_same_name(&name)))
}

#[cfg(test)]
mod tests {
    use binlog_catalog::{ColumnType, TableBuilder};
    use binlog_types::{SchemaVersion, TableId};

    use super::*;

    #[test]
    fn a_statement_with_another_change_does_more_than_drop() {
        assert!(only_drops("DROP TABLE a, b"));
        assert!(only_drops("ALTER TABLE d.t DROP KEY k, LOCK = NONE"));
        assert!(!only_drops("ALTER TABLE t DROP a, DROP b"));
        assert!(!only_drops("ALTER TABLE t ADD `drop` INT"));
    }

    #[test]
    fn missing_indexes_are_not_dropped_again() {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("a", ColumnType::int())
            .index("There", &["a"])
            .build();
        for (text, expected) in [
            ("ALTER TABLE `t` DROP INDEX `u`", None),
            ("ALTER TABLE t DROP PRIMARY KEY", None),
            ("DROP INDEX IF EXISTS `u` ON `t`", None),
            ("DROP INDEX `there` ON `t`", Some("DROP INDEX `there` ON `t`")),
            ("ALTER TABLE `t` DROP INDEX `there`", Some("ALTER TABLE `t` DROP INDEX `there`")),
            ("DROP TABLE `u`", Some("DROP TABLE `u`")),
            ("ALTER TABLE `t` DROP COLUMN `u`", Some("ALTER TABLE `t` DROP COLUMN `u`")),
            (
                "alter table `d`.`t` drop key u, ADD COLUMN `c` DECIMAL(5,2) COMMENT ', drop key \
                 u', DROP PRIMARY KEY;",
                Some("alter table `d`.`t` ADD COLUMN `c` DECIMAL(5,2) COMMENT ', drop key u'"),
            ),
            (
                "ALTER TABLE `t` ADD PRIMARY KEY(`a`, `b`) /*T![clustered_index] NONCLUSTERED */, \
                 DROP INDEX `u`",
                Some(
                    "ALTER TABLE `t` ADD PRIMARY KEY(`a`, `b`) /*T![clustered_index] NONCLUSTERED \
                     */",
                ),
            ),
            (
                "ALTER TABLE t /*!50100 DROP INDEX u, ADD b INT */",
                Some("ALTER TABLE t /*!50100 ADD b INT */"),
            ),
            (
                "ALTER TABLE t /*!50100 ADD b INT, DROP INDEX u */",
                Some("ALTER TABLE t /*!50100 ADD b INT */"),
            ),
            (
                "ALTER TABLE t DROP INDEX u, ADD b INT -- x\n, ADD c INT",
                Some("ALTER TABLE t ADD b INT -- x\n, ADD c INT"),
            ),
        ] {
            let found = without_missing_index_drops(text, &table);
            let without_blanks = found.map(|text| {
                text.split(' ').filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" ")
            });
            assert_eq!(without_blanks.as_deref(), expected, "{text}");
        }
    }
}
