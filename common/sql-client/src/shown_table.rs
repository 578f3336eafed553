//! Splits the output of SHOW CREATE TABLE into columns, indexes, constraints and options.
//!
//! It works on tokens, so it depends neither on quotes nor on line breaks.

use std::collections::BTreeSet;
use std::ops::Range;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{Token, TokenKind, tokens};

/// What a [`Part`] defines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A column.
    Column,
    /// An index, or the primary key.
    Index,
    /// A foreign key.
    ForeignKey,
    /// A CHECK constraint.
    Check,
}

/// One element of the parenthesized definition list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// What it defines.
    pub kind: Kind,
    /// Its name. The primary key is named `PRIMARY`.
    pub name: String,
    /// Its whole definition.
    pub text: String,
}

impl Part {
    fn parse(text: &str) -> Option<Self> {
        let words: Vec<Token<'_>> = tokens(text).take(3).collect();
        let (kind, name) = match words.as_slice() {
            [first, name, third] if first.is_word("constraint") => {
                (if third.is_word("foreign") { Kind::ForeignKey } else { Kind::Check }, name)
            }
            [first, ..] if first.is_word("primary") => (Kind::Index, first),
            [first, name, ..] if first.is_word("key") => (Kind::Index, name),
            [_, key, name] if key.is_word("key") || key.is_word("index") => (Kind::Index, name),
            _ => (Kind::Column, words.first()?),
        };
        Some(Part { kind, name: name.name().unwrap_or_default(), text: text.trim().to_owned() })
    }

    /// Returns what follows the name of a constraint.
    pub fn clause(&self) -> &str {
        tokens(&self.text).nth(2).and_then(|word| self.text.get(word.start..)).unwrap_or_default()
    }

    /// Whether this is a foreign key that TiDB does not enforce, such as one from before 6.6:
    /// <https://docs.pingcap.com/tidb/stable/foreign-key>.
    pub fn is_unenforced_key(&self) -> bool {
        self.kind == Kind::ForeignKey && self.text.ends_with("/* FOREIGN KEY INVALID */")
    }

    /// The database that a foreign key refers to, if it names one.
    pub(crate) fn parent_database(&self) -> Option<String> {
        let mut words = tokens(&self.text).skip_while(|word| !word.is_word("references"));
        let name = words.nth(1)?.name()?;
        words.next()?.is_symbol('.').then_some(name)
    }

    /// Whether the text has this keyword.
    pub fn has_word(&self, word: &str) -> bool {
        tokens(&self.text).any(|token| token.is_word(word))
    }

    /// Whether this index or constraint references `column`.
    pub fn uses(&self, column: &str) -> bool {
        let inside = tokens(&self.text).skip_while(|token| !token.is_symbol('('));
        inside.filter_map(|token| token.name()).any(|name| name.is_same_name(column))
    }
}

/// A table definition as printed by SHOW CREATE TABLE.
#[derive(Clone, Debug, Default)]
pub struct ShownTable {
    /// The columns, indexes and constraints.
    pub parts: Vec<Part>,
    /// The options and the partitions, without the counters that each insert may change.
    pub options: String,
    /// The whole statement, in an order that the server can parse.
    pub text: String,
    /// The bytes of each part in `text`, with the white space around it.
    spans: Vec<Range<usize>>,
    options_start: usize,
}

impl ShownTable {
    /// Returns `None` for a view, or for any other unexpected statement.
    pub fn parse(text: &str) -> Option<Self> {
        let mut words = tokens(text).skip(1);
        let object = words.find(|word| !word.is_word("global") && !word.is_word("temporary"))?;
        if !object.is_word("table") {
            return None;
        }
        // TiDB 6 does not escape backslashes, so a string that ends in one seems to run past its
        // line: <https://github.com/pingcap/tidb/issues/28908>.
        let has_raw_backslash =
            tokens(text).any(|token| token.kind == TokenKind::Text && token.text.contains('\n'));
        let spans = if has_raw_backslash {
            first_list(&text.replace('\\', " "))?
        } else {
            first_list(text)?
        };
        let parts = spans.iter().map(|span| Part::parse(text.get(span.clone())?));
        let parts = parts.collect::<Option<_>>()?;
        let options_start = spans.last()?.end + 1;
        let (head, tail) = text.split_at_checked(options_start)?;
        let tail = with_ttl_before_partitions(tail).unwrap_or_else(|| tail.to_owned());
        let options = without_counters(&tail);
        Some(ShownTable { parts, options, text: [head, &tail].concat(), spans, options_start })
    }

    /// Whether this is a temporary table, in which each session has its own rows.
    pub fn is_temporary(&self) -> bool {
        tokens(&self.text).nth(1).is_some_and(|word| !word.is_word("table"))
    }

    /// Like the first string returned by [`ShownTable::split_at_options`], without the unwanted
    /// parts.
    pub fn head_without(&self, is_unwanted: impl Fn(&Part) -> bool) -> String {
        let (head, _) = self.split_at_options();
        let (Some(first), Some(last)) = (self.spans.first(), self.spans.last()) else {
            return head.to_owned();
        };
        let kept = self.parts.iter().zip(&self.spans).filter(|(part, _)| !is_unwanted(part));
        let kept: Vec<&str> = kept.map(|(_, span)| head[span.clone()].trim_end()).collect();
        let list_end = head[..last.end].trim_end().len();
        format!("{}{}{}", &head[..first.start], kept.join(","), &head[list_end..])
    }

    /// Returns the value of a table option such as `AUTO_INCREMENT`, with its quotes if it has any.
    pub fn option(&self, name: &str) -> Option<&str> {
        let (_, options) = self.split_at_options();
        // Servers double the quotes in a comment, so no backslash matters, escaped or not.
        let plain = options.replace('\\', " ");
        let value = tokens(&plain).skip_while(|word| !word.is_word(name)).nth(2)?;
        options.get(value.start..value.end())
    }

    /// Returns the statement with one more table option, which overrides an earlier one.
    pub fn with_option(&self, option: &str) -> String {
        let (head, tail) = self.split_at_options();
        let (options, partitions) = tail.split_once('\n').unwrap_or((tail, ""));
        format!("{head}{options} {option}\n{partitions}")
    }

    /// Returns `PARTITION name VALUES …`.
    pub fn partition(&self, name: &str) -> Option<&str> {
        let (_, tail) = self.split_at_options();
        let words: Vec<Token<'_>> = tokens(tail).collect();
        let opening =
            words.windows(2).find(|pair| pair[0].is_symbol('(') && pair[1].is_word("partition"))?;
        let list = &tail[opening[0].start..];
        first_list(list)?.into_iter().map(|span| list[span].trim()).find(|item| {
            let found = tokens(item).nth(1).and_then(|word| word.name());
            found.is_some_and(|found| found.is_same_name(name))
        })
    }

    /// Returns the text up to and including the parenthesis that closes the definition list, and
    /// the text after it.
    pub fn split_at_options(&self) -> (&str, &str) {
        self.text.split_at(self.options_start)
    }

    /// The parts of one kind.
    pub fn all(&self, kind: Kind) -> Vec<&Part> {
        self.parts.iter().filter(|part| part.kind == kind).collect()
    }

    /// The part with this name, matched case-insensitively.
    pub fn find(&self, kind: Kind, name: &str) -> Option<&Part> {
        self.parts.iter().find(|part| part.kind == kind && part.name.is_same_name(name))
    }

    /// Whether the options have this keyword.
    pub fn has_option(&self, word: &str) -> bool {
        tokens(&self.options).any(|token| token.is_word(word))
    }

    /// The text from `PARTITION BY` on.
    pub fn partitions(&self) -> Option<&str> {
        let first = tokens(&self.options).find(|word| word.is_word("partition"))?;
        self.options.get(first.start..)
    }

    /// Returns the parts and options with which a table copy is created: everything except the
    /// foreign keys.
    pub fn outline(&self) -> BTreeSet<String> {
        let parts = self.parts.iter().filter(|part| part.kind != Kind::ForeignKey);
        parts.map(|part| part.text.clone()).chain([self.options.clone()]).collect()
    }
}

/// Finds the items between the first pair of brackets. An item reaches from comma to comma, so that
/// it keeps its executable comments whole.
fn first_list(text: &str) -> Option<Vec<Range<usize>>> {
    let mut words = tokens(text);
    let mut start = words.find(|token| token.is_symbol('('))?.end();
    let mut depth = 1;
    let mut items = Vec::new();
    while depth > 0 {
        let token = words.next()?;
        depth += i32::from(token.is_symbol('(')) - i32::from(token.is_symbol(')'));
        if depth == 0 || (depth == 1 && token.is_symbol(',')) {
            items.push(start..token.start);
            start = token.end();
        }
    }
    Some(items)
}

/// TiDB shows the TTL options after the partitions, where its own parser refuses them: see
/// `constructResultOfShowCreateTable` in
/// <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/executor/show.go>. `None`: nothing must move.
fn with_ttl_before_partitions(tail: &str) -> Option<String> {
    let (options, partitions) = tail.split_once("\nPARTITION BY")?;
    let words: Vec<Token<'_>> = tokens(partitions).collect();
    let ttl = words.windows(2).find(|pair| pair[0].is_word("ttl") && pair[1].is_symbol('='))?;
    let comment_start = partitions.get(..ttl[0].start)?.rfind(" /*T![ttl]")?;
    let (partitions, ttl) = partitions.split_at(comment_start);
    Some(format!("{options}{}\nPARTITION BY{partitions}", ttl.trim_end_matches([';', '\n'])))
}

fn without_counters(options: &str) -> String {
    let words: Vec<Token<'_>> = tokens(options).collect();
    let mut text = options.to_owned();
    for window in words.windows(3).rev() {
        if let [name, _equals, value] = window
            && (name.is_word("auto_increment") || name.is_word("auto_random_base"))
        {
            let before = options.get(..name.start).unwrap_or_default().trim_end();
            text.replace_range(before.len()..value.end(), "");
        }
    }
    text.replace(" /*T![auto_rand_base] */", "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_found_with_and_without_quotes() {
        let shown = ShownTable::parse(
            "CREATE TABLE `a(b` (\n  `key` decimal(4,2) COMMENT '),',\n  b int,\n  PRIMARY KEY \
             (b),\n  UNIQUE KEY u (b,`key`) /*!80000 INVISIBLE */,\n  CONSTRAINT f FOREIGN KEY (b) \
             REFERENCES p (id),\nCONSTRAINT `c\n` CHECK ((b in (1,2)))\n) ENGINE=InnoDB \
             AUTO_INCREMENT=7 /*T![auto_rand_base] AUTO_RANDOM_BASE=30001 */",
        )
        .unwrap();
        let names = |kind| Vec::from_iter(shown.all(kind).iter().map(|part| part.name.clone()));
        assert_eq!(names(Kind::Column), ["key", "b"]);
        assert_eq!(names(Kind::Index), ["PRIMARY", "u"]);
        assert_eq!(names(Kind::ForeignKey), ["f"]);
        assert_eq!(shown.find(Kind::Check, "C\n").unwrap().clause(), "CHECK ((b in (1,2)))");
        assert!(shown.find(Kind::Index, "u").unwrap().text.ends_with("INVISIBLE */"));
        assert_eq!(shown.options, " ENGINE=InnoDB");
        assert!(ShownTable::parse("CREATE VIEW v (a) AS SELECT 1").is_none());
    }

    #[test]
    fn the_ttl_moves_before_the_partitions() {
        const HEAD: &str = "CREATE TABLE `t` (\n  `ttl` date\n) ENGINE=InnoDB";
        const TTL: &str = " /*T![ttl] TTL=`ttl` + INTERVAL 1 DAY */ /*T![ttl] TTL_ENABLE='ON' */";
        for partitions in [
            "\nPARTITION BY KEY (`ttl`) PARTITIONS 2",
            "\nPARTITION BY KEY (`ttl`)\n(PARTITION `p` COMMENT ' /*T![ttl] TTL=')",
        ] {
            let valid = [HEAD, TTL, partitions].concat();
            for text in [&[HEAD, partitions, TTL].concat(), &valid] {
                let shown = ShownTable::parse(text).unwrap();
                assert_eq!(shown.text, valid);
                assert_eq!(shown.partitions(), Some(partitions.trim_start()));
            }
        }
    }

    #[test]
    fn a_comment_may_end_in_an_unescaped_backslash() {
        let text = "CREATE TABLE `t` (\n  `a` int COMMENT 'C:\\',\n  `b` int\n) COMMENT='\\' X=7";
        let shown = ShownTable::parse(text).unwrap();
        assert_eq!(shown.head_without(|part| part.name == "a"), "CREATE TABLE `t` (\n  `b` int\n)");
        assert_eq!(shown.option("x"), Some("7"));
    }
}
