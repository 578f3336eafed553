//! Splits the output of SHOW CREATE TABLE into columns, indexes, constraints and options.
//!
//! It works on tokens, so it depends neither on quotes nor on line breaks.

use std::collections::BTreeSet;

use binlog_catalog::internals::SqlName as _;
use binlog_catalog::sql::{Token, tokens};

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

/// One element of the list between the brackets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// What it defines.
    pub kind: Kind,
    /// Its name. That of the primary key is `PRIMARY`.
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
        Some(Part { kind, name: name.name()?, text: text.trim().to_owned() })
    }

    /// Returns what follows the name of a constraint.
    pub fn clause(&self) -> &str {
        tokens(&self.text).nth(2).and_then(|word| self.text.get(word.start..)).unwrap_or_default()
    }

    /// Whether the text has this keyword.
    pub fn has_word(&self, word: &str) -> bool {
        tokens(&self.text).any(|token| token.is_word(word))
    }

    /// Whether this index or constraint names `column`.
    pub fn uses(&self, column: &str) -> bool {
        let inside = tokens(&self.text).skip_while(|token| !token.is_symbol('('));
        inside.filter_map(|token| token.name()).any(|name| name.is_same_name(column))
    }
}

/// A table in the server's own words.
#[derive(Clone, Debug, Default)]
pub struct ShownTable {
    /// The columns, indexes and constraints.
    pub parts: Vec<Part>,
    /// The options and the partitions, without the counters that each insert may change.
    pub options: String,
    /// The whole statement.
    pub text: String,
    options_start: usize,
}

impl ShownTable {
    /// Returns `None` for a view, or for any other unexpected statement.
    pub fn parse(text: &str) -> Option<Self> {
        tokens(text).nth(1).filter(|word| word.is_word("table"))?;
        let mut words = tokens(text);
        let mut start = words.find(|token| token.is_symbol('('))?.end();
        let mut depth = 1;
        let mut parts = Vec::new();
        while depth > 0 {
            let token = words.next()?;
            depth += i32::from(token.is_symbol('(')) - i32::from(token.is_symbol(')'));
            if depth == 0 || (depth == 1 && token.is_symbol(',')) {
                parts.push(Part::parse(text.get(start..token.start)?)?);
                start = token.end();
            }
        }
        let options = without_counters(text.get(start..)?);
        Some(ShownTable { parts, options, text: text.to_owned(), options_start: start })
    }

    /// Returns the text through the bracket that ends the parts, and the text after it.
    pub fn split_at_options(&self) -> (&str, &str) {
        self.text.split_at(self.options_start)
    }

    /// The parts of one kind.
    pub fn all(&self, kind: Kind) -> Vec<&Part> {
        self.parts.iter().filter(|part| part.kind == kind).collect()
    }

    /// The part with this name, in any letter case.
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

    /// Returns what a copy gets at its creation. That is all but the foreign keys.
    pub fn outline(&self) -> BTreeSet<String> {
        let parts = self.parts.iter().filter(|part| part.kind != Kind::ForeignKey);
        parts.map(|part| part.text.clone()).chain([self.options.clone()]).collect()
    }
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
}
