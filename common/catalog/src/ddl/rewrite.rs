//! Rewrites TiDB-specific syntax for downstream databases that do not support it.

use super::kind::{DdlKind, Object, Verb};
use super::subject::take_one_table;
use crate::cursor::{Cursor, Name, depth_after, split_at_commas};
use crate::ddl::effect::StatementEffect;
use crate::ddl::statement::Statement;
use crate::sql::{Token, TokenKind, backtick, tokens};

/// The primary key that an ALTER TABLE adds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddedPrimaryKey {
    /// The table.
    pub table: Name,
    /// The key's columns, in order.
    pub columns: Vec<String>,
}

/// An ALTER TABLE.
struct Alter<'a> {
    table: Name,
    /// A cursor at the first clause, after the table's name.
    clauses: Cursor<'a>,
}

impl<'a> Alter<'a> {
    /// Parses an ALTER TABLE up to its clauses. Returns `None` for other statements.
    fn parse(words: &'a [Token<'a>]) -> Option<Self> {
        let mut cursor = Cursor::new(words);
        let kind = DdlKind::take(&mut cursor)?;
        if kind.verb != Verb::Alter || kind.object != Object::Table {
            return None;
        }
        let table = take_one_table(&mut cursor)?;
        Some(Alter { table, clauses: cursor })
    }
}

impl Statement<'_> {
    /// Splits a DROP or TRUNCATE PARTITION into one statement per partition. Empty for other
    /// statements.
    pub fn partitions_one_by_one(&self) -> Vec<String> {
        let words: Vec<Token<'_>> = tokens(self.text).collect();
        let Some(Alter { mut clauses, .. }) = Alter::parse(&words) else { return Vec::new() };
        if !clauses.take_any(&["drop partition", "truncate partition"]) {
            return Vec::new();
        }
        let head =
            clauses.previous().and_then(|word| self.text.get(..word.end())).unwrap_or_default();
        // Do not split a clause in an executable comment (`/*! … */`): `head` would leave the
        // comment open.
        if head.rfind("/*") > head.rfind("*/") {
            return Vec::new();
        }
        if clauses.take("if") {
            clauses.skip(1); // EXISTS
        }
        let names = clauses.rest().iter().filter_map(Token::name);
        names.map(|name| format!("{head} {}", backtick(&name))).collect()
    }

    /// The primary key that the statement adds to a table, if any.
    pub fn added_primary_key(&self) -> Option<AddedPrimaryKey> {
        let words: Vec<Token<'_>> = tokens(self.text).collect();
        let Alter { table: (database, table), mut clauses } = Alter::parse(&words)?;
        if !clauses.skip_past("primary key") || !clauses.skip_past("(") {
            return None;
        }
        let mut columns = Vec::new();
        for part in clauses.rest_in_brackets().split(|token| token.is_symbol(',')) {
            let first =
                part.iter().find(|token| !matches!(token.kind, TokenKind::Symbol('(' | ')')));
            columns.extend(first.and_then(Token::name));
        }
        let table = (database.or_else(|| self.database.clone()), table);
        Some(AddedPrimaryKey { table, columns })
    }

    /// Adds `clause` to an ALTER TABLE, in front of its other clauses; `None` for other statements.
    pub fn with_first_clause(&self, clause: &str) -> Option<String> {
        let words: Vec<Token<'_>> = tokens(self.text).collect();
        let name = Alter::parse(&words)?.clauses.previous()?;
        let (head, rest) = self.text.split_at_checked(name.end())?;
        Some(format!("{head} {clause},{rest}"))
    }

    /// Removes expression indexes and the keyword ENFORCED from a CREATE TABLE or ALTER TABLE.
    /// MariaDB supports neither, and neither affects row data. Returns `None` if there is nothing
    /// to remove.
    pub fn without_mysql_8_parts(&self) -> Option<String> {
        let words: Vec<Token<'_>> = tokens(self.text).collect();
        let list = match Alter::parse(&words) {
            Some(alter) => alter.clauses.rest(),
            None if matches!(self.effects()[..], [StatementEffect::CreateTable(_)]) => {
                let mut cursor = Cursor::new(&words);
                cursor.take_until(|word| word.is_symbol('('));
                cursor.take_brackets()?
            }
            None => return None,
        };
        let parts = split_at_commas(list);
        let mut kept = Vec::new();
        for part in parts.iter().filter(|part| !is_expression_index(part)) {
            let part = match part {
                [rest @ .., not, last] if not.is_word("not") && last.is_word("enforced") => rest,
                [rest @ .., close, last] if close.is_symbol(')') && last.is_word("enforced") => {
                    part.get(..=rest.len())?
                }
                _ => part,
            };
            kept.push(part);
        }
        if kept == parts {
            return None;
        }
        // Remove only the tokens of a dropped part, and one comma. The text between the parts
        // stays, because it may close a comment.
        let is_kept = |word: &Token<'_>| kept.iter().any(|part| part.contains(word));
        let mut text = String::new();
        let mut from = 0;
        let mut needs_comma = false;
        let mut cursor = Cursor::new(list);
        while let Some(word) = cursor.take_token() {
            let is_separator =
                word.is_symbol(',') && needs_comma && cursor.peek().is_some_and(is_kept);
            needs_comma |= is_kept(word);
            if !is_kept(word) && !is_separator {
                text.push_str(self.text.get(from..word.start)?);
                from = word.end();
            }
        }
        Some(text + self.text.get(from..)?)
    }

    /// Changes the collations in the definitions of databases, tables and columns, but not in
    /// expressions.
    ///
    /// `collation` is called with each character set and its explicit collation, if any. It returns
    /// the collation to write, or `None` to keep the text.
    pub fn with_collations(
        &self,
        collation: impl Fn(&str, Option<&str>) -> Option<String>,
    ) -> String {
        let words: Vec<Token<'_>> = tokens(self.text).collect();
        let mut out = String::with_capacity(self.text.len());
        let mut from = 0;
        let mut depth = 0;
        let mut cursor = Cursor::new(&words);
        while let Some(token) = cursor.take_token() {
            depth = depth_after(token, depth);
            // More deeply nested parentheses belong to expressions.
            if depth > 1 {
                continue;
            }
            let names_charset =
                token.is_word("charset") || token.is_word("character") && cursor.take("set");
            let names_collation = token.is_word("collate");
            if !names_charset && !names_collation || names_charset && has_collation(cursor) {
                continue;
            }
            cursor.take("=");
            let Some(name) = cursor.peek().filter(|token| token.kind == TokenKind::Word) else {
                continue;
            };
            let charset = name.text.split_once('_').map_or(name.text, |(charset, _)| charset);
            let Some(new) = collation(charset, names_collation.then_some(name.text)) else {
                continue;
            };
            let keep = if names_collation { name.start } else { name.end() };
            out.push_str(self.text.get(from..keep).unwrap_or_default());
            out.push_str(&if names_collation { new } else { format!(" COLLATE {new}") });
            from = name.end();
        }
        out + self.text.get(from..).unwrap_or_default()
    }
}

fn is_expression_index(part: &[Token<'_>]) -> bool {
    let mut cursor = Cursor::new(part);
    cursor.take("add");
    cursor.take_any(&["index", "key", "unique"])
        && (cursor.has_ahead("( (") || cursor.has_ahead(", ("))
}

/// Whether the definition around the cursor has a COLLATE. Commas and enclosing parentheses delimit
/// a definition.
fn has_collation(cursor: Cursor<'_>) -> bool {
    let finds_collate = |words: &mut dyn Iterator<Item = &Token<'_>>, open: char, close: char| {
        let mut depth = 0u32;
        for token in words {
            match token.kind {
                TokenKind::Symbol(',') if depth == 0 => return false,
                TokenKind::Symbol(symbol) if symbol == open => depth += 1,
                TokenKind::Symbol(symbol) if symbol == close && depth == 0 => return false,
                TokenKind::Symbol(symbol) if symbol == close => depth -= 1,
                _ if depth == 0 && token.is_word("collate") => return true,
                _ => {}
            }
        }
        false
    };
    finds_collate(&mut cursor.rest().iter(), '(', ')')
        || finds_collate(&mut cursor.before().iter().rev(), ')', '(')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indexes_over_expressions_and_enforced_are_removed() {
        for (text, expected) in [
            (
                "CREATE TABLE t (a INT,INDEX e((a+1)),b INT,CHECK(a>0) ENFORCED)",
                Some("CREATE TABLE t (a INT ,b INT,CHECK(a>0) )"),
            ),
            ("ALTER TABLE t ADD UNIQUE(a,(a+1)),ADD b INT", Some("ALTER TABLE t  ADD b INT")),
            ("CREATE TABLE t (a INT AS ((1)),INDEX(a))", None),
            ("DROP TABLE t", None),
        ] {
            assert_eq!(Statement::parse(text).without_mysql_8_parts().as_deref(), expected);
        }
    }

    #[test]
    fn partition_statements_are_split() {
        let each = |text: &str| Statement::parse(text).partitions_one_by_one();
        assert_eq!(
            each("use `d`; ALTER TABLE `t` DROP PARTITION p0, `p``1`"),
            ["ALTER TABLE `t` DROP PARTITION `p0`", "ALTER TABLE `t` DROP PARTITION `p``1`"]
        );
        assert_eq!(
            each("alter table d.t truncate partition p"),
            ["alter table d.t truncate partition `p`"]
        );
        for text in [
            "ALTER TABLE t DROP COLUMN partition",
            "ALTER TABLE t ADD PARTITION (PARTITION p)",
            "DROP TABLE t",
            "ALTER TABLE t /*!50100 DROP PARTITION p, q */",
        ] {
            assert!(each(text).is_empty(), "{text}");
        }
    }

    #[test]
    fn primary_keys_are_read_with_their_columns() {
        let statement = Statement::parse(
            "use `d`; ALTER TABLE t ADD COLUMN c INT, ADD PRIMARY KEY pk (`a`, b(10) DESC)",
        );
        let key = statement.added_primary_key().unwrap();
        assert_eq!(key.table, (Some("d".to_owned()), "t".to_owned()));
        assert_eq!(key.columns, ["a", "b"]);
        assert_eq!(
            statement.with_first_clause("DROP x").unwrap(),
            "ALTER TABLE t DROP x, ADD COLUMN c INT, ADD PRIMARY KEY pk (`a`, b(10) DESC)"
        );
        assert_eq!(Statement::parse("ALTER TABLE t DROP PRIMARY KEY").added_primary_key(), None);
        assert_eq!(
            Statement::parse("CREATE TABLE t (a INT PRIMARY KEY)").added_primary_key(),
            None
        );
    }

    #[test]
    fn collations_are_replaced_and_added() {
        let collation = |charset: &str, named: Option<&str>| match (charset, named) {
            ("binary", _) => None,
            (charset, None) => Some(format!("{charset}_bin")),
            (charset, Some(_)) => Some(format!("{charset}_x")),
        };
        for (text, expected) in [
            (
                "CREATE DATABASE d CHARSET=utf8mb4",
                "CREATE DATABASE d CHARSET=utf8mb4 COLLATE utf8mb4_bin",
            ),
            (
                "CREATE TABLE t (a CHAR(3) CHARACTER SET utf8 NOT NULL, b TEXT COLLATE \
                 utf8mb4_general_ci, c TEXT CHARACTER SET latin1 NULL COLLATE latin1_bin) DEFAULT \
                 CHARSET = utf8mb4 COMMENT 'charset=x'",
                "CREATE TABLE t (a CHAR(3) CHARACTER SET utf8 COLLATE utf8_bin NOT NULL, b TEXT \
                 COLLATE utf8mb4_x, c TEXT CHARACTER SET latin1 NULL COLLATE latin1_x) DEFAULT \
                 CHARSET = utf8mb4 COLLATE utf8mb4_bin COMMENT 'charset=x'",
            ),
            (
                "CREATE TABLE t (a INT AS (CAST(b AS CHAR CHARACTER SET utf8mb4))) \
                 COLLATE=utf8mb4_bin CHARSET=utf8mb4",
                "CREATE TABLE t (a INT AS (CAST(b AS CHAR CHARACTER SET utf8mb4))) \
                 COLLATE=utf8mb4_x CHARSET=utf8mb4",
            ),
            (
                "CREATE DATABASE d /*!40100 DEFAULT CHARACTER SET utf8mb4 */",
                "CREATE DATABASE d /*!40100 DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin */",
            ),
            (
                "ALTER TABLE t MODIFY a CHAR(3) CHARACTER SET binary",
                "ALTER TABLE t MODIFY a CHAR(3) CHARACTER SET binary",
            ),
        ] {
            assert_eq!(Statement::parse(text).with_collations(collation), expected);
        }
    }
}
