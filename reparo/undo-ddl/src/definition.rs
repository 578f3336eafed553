//! Extracts parts of SHOW CREATE TABLE. The undo reuses the server's own text, so that no attribute
//! is lost in translation.

use binlog_catalog::cursor::Cursor;
use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{Token, TokenKind, backtick, tokens};
use binlog_error::Error;
use binlog_sql_client::shown_table::{Kind, ShownTable};

use super::server::unreadable;

/// A [`ShownTable`] in which a missing part is an error.
pub(super) struct Definition(ShownTable);

impl Definition {
    pub(super) fn parse(statement: &str) -> Result<Self, Error> {
        ShownTable::parse(statement).map(Definition).ok_or_else(|| unreadable(statement))
    }

    pub(super) fn column(&self, name: &str) -> Result<&str, Error> {
        let (head, _) = self.0.split_at_options();
        let column = self.0.find(Kind::Column, name).ok_or_else(|| unreadable(head))?;
        Ok(&column.text)
    }

    /// Returns the indexes and constraints. Omits the foreign keys that TiDB does not enforce,
    /// because adding them would enable them.
    pub(super) fn indexes(&self) -> Vec<&str> {
        let parts = self.0.parts.iter().filter(|part| part.kind != Kind::Column);
        parts.filter(|part| !part.is_unenforced_key()).map(|part| part.text.as_str()).collect()
    }

    pub(super) fn partition(&self, name: &str) -> Result<&str, Error> {
        let (_, tail) = self.0.split_at_options();
        self.0.partition(name).ok_or_else(|| unreadable(tail))
    }

    /// Returns the numeric value of a table option, or 0 if it is absent.
    pub(super) fn option(&self, name: &str) -> u64 {
        self.0.option(name).and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    /// Returns the statement with one more column or index.
    pub(super) fn with_part(&self, part: &str) -> String {
        let (head, options) = self.0.split_at_options();
        format!("{},\n  {part}\n){options}", head.strip_suffix(')').unwrap_or(head).trim_end())
    }

    pub(super) fn with_option(&self, option: &str) -> String {
        self.0.with_option(option)
    }
}

/// Splits the definition of a column into its name with its type, and its attributes.
pub(super) fn split_after_type(column: &str) -> (&str, &str) {
    let words: Vec<Token<'_>> = tokens(column).collect();
    let mut cursor = Cursor::new(&words);
    cursor.skip(2);
    cursor.take_brackets();
    while cursor.take_any(&["unsigned", "zerofill"]) {}
    column.split_at(cursor.previous().map_or(column.len(), Token::end))
}

/// Returns the definition of a column without its DEFAULT, which must be an expression.
pub(super) fn without_default(column: &str) -> String {
    let words: Vec<Token<'_>> = tokens(column).collect();
    let mut cursor = Cursor::new(&words);
    if !cursor.skip_past("default") {
        return column.to_owned();
    }
    let start = cursor.previous().map_or(0, |word| word.start);
    // TiDB 6 shows a function without enclosing parentheses.
    if cursor.take_brackets().is_none() {
        cursor.skip(1);
        cursor.take_brackets();
    }
    let end = cursor.previous().map_or(column.len(), Token::end);
    [column[..start].trim_end(), &column[end..]].concat()
}

/// Returns the tokens that name the columns that an index, a constraint or an expression uses.
fn used_columns(part: &str) -> Vec<Token<'_>> {
    let inside = tokens(part).skip_while(|word| !word.is_symbol('('));
    let own = inside.take_while(|word| !word.is_word("references"));
    own.filter(|word| word.kind == TokenKind::QuotedName).collect()
}

pub(super) fn uses_column(part: &str, name: &str) -> bool {
    used_columns(part).iter().filter_map(Token::name).any(|used| used.is_same_name(name))
}

/// Renames the columns that `part` uses. Returns `None` if one of them no longer exists.
pub(super) fn with_column_names<'a>(
    part: &str,
    new_name: impl Fn(&str) -> Option<&'a str>,
) -> Option<String> {
    let mut text = part.to_owned();
    for word in used_columns(part).iter().rev() {
        text.replace_range(word.start..word.end(), &backtick(new_name(&word.name()?)?));
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "CREATE TABLE `a(,` (\n  `id` int(10) unsigned zerofill NOT NULL,\n  \
        `e``x` enum('a,',')') DEFAULT 'a,' COMMENT '`id`',\n  KEY `id` (`e``x`) /*!80000 INVISIBLE \
        */\n) ENGINE=InnoDB AUTO_INCREMENT=7\nPARTITION BY LIST (`id`)\n(PARTITION `p0` VALUES IN \
        (1,2) /*T![placement] PLACEMENT POLICY=`x` */,\n PARTITION p1 VALUES IN (3))";

    #[test]
    fn quoted_commas_and_brackets_split_nothing() {
        let table = Definition::parse(TABLE).unwrap();
        let type_of = |name| split_after_type(table.column(name).unwrap()).0;
        assert_eq!(type_of("ID"), "`id` int(10) unsigned zerofill");
        assert_eq!(type_of("e`x"), "`e``x` enum('a,',')')");
        assert!(table.partition("p0").unwrap().ends_with("POLICY=`x` */"));
        assert_eq!(table.partition("P1").unwrap(), "PARTITION p1 VALUES IN (3)");
        assert_eq!(table.option("AUTO_INCREMENT"), 7);
        assert!(table.with_option("X=1").contains("=7 X=1\nPARTITION BY"));
    }

    #[test]
    fn an_index_keeps_its_name_when_its_column_gets_another() {
        let table = Definition::parse(TABLE).unwrap();
        let index = table.indexes()[0];
        assert!(uses_column(index, "e`x") && !uses_column(index, "id"));
        let renamed = with_column_names(index, |_| Some("b")).unwrap();
        assert_eq!(renamed, "KEY `id` (`b`) /*!80000 INVISIBLE */");
        assert_eq!(with_column_names(index, |_| None), None);
    }
}
