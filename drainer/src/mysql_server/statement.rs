//! Parses the statements of a client.
//!
//! **Invariant:** no text of a client reaches a database. A query is written anew from its tokens, and only from those
//! that can neither write, nor lock, nor name a second table.

use binlog_catalog::sql::{Token, TokenKind, backtick, tokens};

use super::wire::Refusal;
use crate::selection::table_name::Name;

const FORBIDDEN: [&str; 16] = [
    "select",
    "from",
    "table",
    "values",
    "with",
    "join",
    "straight_join",
    "union",
    "except",
    "intersect",
    "into",
    "for",
    "lock",
    "of",
    "procedure",
    "window",
];
/// The only words that may stand before a bracket.
const CALLS: [&str; 28] = [
    "where",
    "and",
    "or",
    "not",
    "in",
    "by",
    "between",
    "distinct",
    "count",
    "min",
    "max",
    "sum",
    "avg",
    "abs",
    "floor",
    "coalesce",
    "ifnull",
    "nullif",
    "lower",
    "upper",
    "length",
    "hex",
    "concat",
    "concat_ws",
    "crc32",
    "md5",
    "bit_xor",
    "cast",
];
const MAX_TOKENS: usize = 20_000;

/// The tokens of one statement that are not read yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Words<'a>(pub(super) &'a [Token<'a>]);

/// Splits a text that has one statement.
pub(super) fn split(sql: &str) -> Result<Vec<Token<'_>>, Refusal> {
    let mut words: Vec<Token<'_>> = tokens(sql).take(MAX_TOKENS + 1).collect();
    if words.len() > MAX_TOKENS {
        return Err(Refusal::unsupported(&format!("statements of more than {MAX_TOKENS} words")));
    }
    words.pop_if(|word| word.is_symbol(';'));
    if words.iter().any(|word| word.is_symbol(';')) {
        Err(Refusal::unsupported("several statements at once"))
    } else {
        Ok(words)
    }
}

/// The value of a text in either kind of quotes: <https://dev.mysql.com/doc/refman/8.4/en/string-literals.html>.
fn unquote(quoted: &str) -> String {
    let mut characters = quoted.chars();
    let (quote, mut text) = (characters.next(), String::new());
    while let Some(character) = characters.next() {
        match (character, (character == '\\' || Some(character) == quote).then(|| characters.next())) {
            ('\\', Some(Some(wildcard @ ('%' | '_')))) => text.extend(['\\', wildcard]),
            ('\\', Some(Some(code))) => {
                text.push("0bnrtZ".find(code).map_or(code, |at| b"\0\x08\n\r\t\x1a"[at].into()))
            }
            (_, Some(doubled)) => text.extend(doubled),
            (plain, None) => text.push(plain),
        }
    }
    text
}

fn is_any(word: &Token<'_>, keywords: &[&str]) -> bool {
    keywords.iter().any(|keyword| word.is_word(keyword))
}

impl Words<'_> {
    /// Passes these words and symbols, if they come next. `|` separates alternatives.
    pub(super) fn take(&mut self, phrases: &str) -> bool {
        let follows = |phrase: &&str| {
            phrase
                .split(' ')
                .enumerate()
                .all(|(at, wanted)| self.0.get(at).is_some_and(|word| word.text.eq_ignore_ascii_case(wanted)))
        };
        let len = phrases.split('|').find(follows).map_or(0, |phrase| phrase.split(' ').count());
        self.0 = &self.0[len..];
        len > 0
    }

    /// Takes a name, a number or a text, without its quotes.
    pub(super) fn value(&mut self) -> Option<String> {
        let (first, rest) = self.0.split_first()?;
        let value = match first.kind {
            TokenKind::Text => Some(unquote(first.text)),
            _ => first.name(),
        };
        value.inspect(|_| self.0 = rest)
    }

    pub(super) fn table(&mut self, database: &str) -> Option<Name> {
        let first = self.value()?;
        Some(if self.take(".") { Name::new(&first, &self.value()?) } else { Name::new(database, &first) })
    }

    /// Takes a variable, or a function without arguments. Returns `name`, `@name` or `name()`, in lower case.
    pub(super) fn variable(&mut self) -> Option<String> {
        let mut rest = *self;
        let name = if rest.take("@ @ global .|@ @ session .|@ @ local .|@ @") {
            rest.value()?
        } else if rest.take("@") {
            format!("@{}", rest.value()?)
        } else {
            rest.value().filter(|_| rest.take("( )"))? + "()"
        };
        *self = rest;
        Some(name.to_lowercase())
    }

    /// Writes expressions anew. `variable` gets the name and the text of each variable, and returns what stands for it.
    pub(super) fn rewrite(
        mut self,
        quote: fn(&str) -> String,
        mut variable: impl FnMut(&str, &str) -> Result<String, Refusal>,
    ) -> Result<String, Refusal> {
        let (mut sql, mut last) = (String::new(), None::<&Token<'_>>);
        while let all @ [word, rest @ ..] = self.0 {
            if let Some(name) = self.variable() {
                let text: String = all[..all.len() - self.0.len()].iter().map(|word| word.text).collect();
                sql.push_str(&format!(" {} ", variable(&name, &text)?));
                continue;
            }
            self.0 = rest;
            let is_call = rest.first().is_some_and(|next| next.is_symbol('('));
            // TiDB ends a word at other characters than we do, and after a number.
            let is_plain = |text: &str| {
                text.is_ascii()
                    && (!text.starts_with(|c: char| c.is_ascii_digit())
                        || text.trim_start_matches("0x").bytes().all(|b| b.is_ascii_hexdigit()))
            };
            let text = match word.kind {
                TokenKind::Word
                    if is_plain(word.text)
                        && !is_any(word, &FORBIDDEN)
                        && (!is_call || is_any(word, &CALLS)) =>
                {
                    word.text.to_owned()
                }
                TokenKind::QuotedName if !is_call => backtick(&word.name().unwrap_or_default()),
                TokenKind::Text if !is_call => quote(&unquote(word.text)),
                TokenKind::Symbol(symbol) if "(),.*+-/%<>=!".contains(symbol) => symbol.to_string(),
                _ => return Err(Refusal::unsupported(&format!("{} in a query", word.text))),
            };
            // Neighbours stay together, as in `>=` and `1.5`, unless they would begin a comment, become one text, or
            // hide a keyword behind an exponent.
            let joins = last.is_some_and(|last| {
                last.end() == word.start
                    && !matches!(last.kind, TokenKind::Text | TokenKind::Symbol('/'))
                    && !(last.is_symbol('-') && word.is_symbol('-'))
                    && (!last.is_symbol('.') || word.text.starts_with(|c: char| c.is_ascii_digit()))
            });
            sql.push_str(if joins { "" } else { " " });
            sql.push_str(&text);
            last = Some(word);
        }
        Ok(sql)
    }
}

/// `SELECT list [FROM table] clauses`.
#[derive(Debug)]
pub(super) struct Select<'a> {
    pub(super) list: Words<'a>,
    pub(super) table: Option<Name>,
    pub(super) clauses: Words<'a>,
}

impl<'a> Select<'a> {
    /// Parses what follows SELECT.
    pub(super) fn parse(mut words: Words<'a>, database: &str) -> Result<Self, Refusal> {
        words.take("sql_no_cache");
        let (list, rest) =
            words.0.split_at(words.0.iter().take_while(|word| !is_any(word, &["from", "limit"])).count());
        let mut clauses = Words(rest);
        let table =
            (!clauses.take("from dual") && clauses.take("from")).then(|| clauses.table(database)).flatten();
        if clauses.0.first().is_some_and(|word| !is_any(word, &["where", "group", "order", "limit"])) {
            return Err(Refusal::unsupported("more than the name of one table after FROM"));
        }
        Ok(Select { list: Words(list), table, clauses })
    }

    /// The query for the source, in which the table has this quoted name.
    pub(super) fn for_source(&self, table: &str) -> Result<String, Refusal> {
        let rewrite = |words: Words<'_>| {
            words.rewrite(binlog_database::literal::text, |_, text| Err(Refusal::unsupported(text)))
        };
        Ok(format!("SELECT{} FROM {table}{}", rewrite(self.list)?, rewrite(self.clauses)?))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::mysql_server) fn passed_on(sql: &str) -> Option<String> {
        let words = split(sql).ok()?;
        let mut words = Words(&words);
        words.take("select").then(|| Select::parse(words, "d").ok()?.for_source("T").ok())?
    }

    #[test]
    fn only_a_read_of_one_table_is_passed_on() {
        for (sql, expected) in [
            ("SELECT t.a FROM t WHERE 1.e0INTO", "SELECT t. a FROM T WHERE 1. e0INTO"),
            ("SELECT /*!40001 SQL_NO_CACHE */ * FROM `t`;", "SELECT * FROM T"),
            (
                "select COUNT(*) from d.t where a>=1.5e-3 and b in ('it''s; --')",
                r"SELECT COUNT(*) FROM T where a>=1.5e-3 and b in ('it\'s; --' )",
            ),
            ("SELECT /*+ SET_VAR(tidb_snapshot='') */ 1--/**/1 FROM t # x", "SELECT 1- - 1 FROM T"),
        ] {
            assert_eq!(passed_on(sql).as_deref(), Some(expected));
        }
        for rest in [
            "; DELETE FROM t",
            "/*! ; DELETE FROM t */",
            ", mysql.user",
            "AS OF TIMESTAMP 1",
            "WHERE 1 FOR UPDATE",
            "WHERE 1 /*T! INTO OUTFILE 'f' */",
            "WHERE 1e0INTO OUTFILE 'f'",
            "WHERE 1 \u{a0}INTO OUTFILE 'f'",
            "WHERE a IN (TABLE u)",
            "WHERE (SELECT 1)",
            "WHERE `setval`(s, 1)",
            "WHERE SLEEP/**/(9)",
            "WHERE @a := 1",
        ] {
            assert_eq!(passed_on(&format!("SELECT * FROM t {rest}")), None, "{rest}");
        }
    }
}
