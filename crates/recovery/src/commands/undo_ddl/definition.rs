//! Takes the output of SHOW CREATE TABLE apart. The undo repeats the server's own words, so that no
//! attribute gets lost in a translation.

use binlog_catalog::internals::{Cursor, SqlName as _};
use binlog_catalog::sql::{Token, TokenKind, backtick, tokens};

use super::server::unreadable;
use crate::error::Error;

pub(super) struct Definition<'a> {
    /// The columns, indexes and constraints.
    parts: Vec<&'a str>,
    /// All up to the bracket that closes `parts`.
    head: &'a str,
    /// The options and the partitions.
    tail: &'a str,
}

impl<'a> Definition<'a> {
    pub(super) fn parse(statement: &'a str) -> Result<Self, Error> {
        let (parts, end) = first_list(statement).ok_or_else(|| unreadable(statement))?;
        let (head, tail) = statement.split_at(end);
        Ok(Definition { parts, head, tail })
    }

    pub(super) fn column(&self, name: &str) -> Result<&'a str, Error> {
        let found = self.parts.iter().find(|part| part.starts_with('`') && is_named(part, name));
        found.copied().ok_or_else(|| unreadable(self.head))
    }

    /// Returns the indexes and constraints.
    pub(super) fn indexes(&self) -> Vec<&'a str> {
        self.parts.iter().copied().filter(|part| !part.starts_with('`')).collect()
    }

    /// Returns `PARTITION name VALUES …`.
    pub(super) fn partition(&self, name: &str) -> Result<&'a str, Error> {
        let words: Vec<Token<'_>> = tokens(self.tail).collect();
        let opens = |pair: &&[Token<'_>]| pair[0].is_symbol('(') && pair[1].is_word("partition");
        let start = words.windows(2).find(opens).map(|pair| pair[0].start);
        let (items, _) = start.and_then(|at| first_list(&self.tail[at..])).unwrap_or_default();
        let has_name = |item: &&str| {
            let found = tokens(item).nth(1).and_then(|word| word.name());
            found.is_some_and(|found| found.is_same_name(name))
        };
        items.into_iter().find(has_name).ok_or_else(|| unreadable(self.tail))
    }

    /// Returns the number of a table option, or 0.
    pub(super) fn option(&self, name: &str) -> u64 {
        let value = tokens(self.tail).skip_while(|word| !word.is_word(name)).nth(2);
        value.and_then(|word| word.text.parse().ok()).unwrap_or(0)
    }

    /// Returns the statement with one more table option, which overrides an earlier one.
    pub(super) fn with_option(&self, option: &str) -> String {
        let (options, partitions) = self.tail.split_once('\n').unwrap_or((self.tail, ""));
        format!("{}{options} {option}\n{partitions}", self.head)
    }
}

/// Returns the items between the first pair of brackets, and the offset after it. An item reaches
/// from comma to comma, so that it keeps its executable comments whole.
fn first_list(text: &str) -> Option<(Vec<&str>, usize)> {
    let mut words = tokens(text);
    let mut start = words.find(|word| word.is_symbol('('))?.end();
    let mut items = Vec::new();
    let mut depth = 0;
    for word in words {
        match word.kind {
            TokenKind::Symbol(symbol @ (',' | ')')) if depth == 0 => {
                items.push(text[start..word.start].trim());
                start = word.end();
                if symbol == ')' {
                    return Some((items, start));
                }
            }
            TokenKind::Symbol('(') => depth += 1,
            TokenKind::Symbol(')') => depth -= 1,
            _ => {}
        }
    }
    None
}

fn is_named(part: &str, name: &str) -> bool {
    let first = tokens(part).next().and_then(|word| word.name());
    first.is_some_and(|first| first.is_same_name(name))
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

/// Returns the tokens that name the columns that an index, a constraint or an expression uses.
fn used_columns(part: &str) -> Vec<Token<'_>> {
    let inside = tokens(part).skip_while(|word| !word.is_symbol('('));
    let own = inside.take_while(|word| !word.is_word("references"));
    own.filter(|word| word.kind == TokenKind::QuotedName).collect()
}

pub(super) fn uses_column(part: &str, name: &str) -> bool {
    used_columns(part).iter().filter_map(Token::name).any(|used| used.is_same_name(name))
}

/// Renames the columns that `part` uses. `None`: one of them has no name any more.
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
        let index = Definition::parse(TABLE).unwrap().indexes()[0];
        assert!(uses_column(index, "e`x") && !uses_column(index, "id"));
        let renamed = with_column_names(index, |_| Some("b")).unwrap();
        assert_eq!(renamed, "KEY `id` (`b`) /*!80000 INVISIBLE */");
        assert_eq!(with_column_names(index, |_| None), None);
    }
}
