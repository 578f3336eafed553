//! Parses the statements of a client.
//!
//! **Invariant:** a client's SQL never reaches a database verbatim. A query is rebuilt from its
//! tokens. Tokens that could write, lock, or name a second table are refused.

use binlog_catalog::internals::{Cursor, string_value};
use binlog_catalog::sql::{Token, TokenKind, backtick, tokens};

use super::wire::CommandError;
use crate::selection::table_name::Name;

/// The keywords that an expression must not contain.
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
/// The keywords and function names that may precede `(`. All other function calls are refused.
const ALLOWED_BEFORE_PARENTHESIS: [&str; 28] = [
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

/// Splits a statement into tokens. Fails if `sql` contains several statements.
pub(super) fn tokenize(sql: &str) -> Result<Vec<Token<'_>>, CommandError> {
    let mut words: Vec<Token<'_>> = tokens(sql).take(MAX_TOKENS + 1).collect();
    if words.len() > MAX_TOKENS {
        return Err(CommandError::unsupported(&format!(
            "statements of more than {MAX_TOKENS} words"
        )));
    }
    words.pop_if(|word| word.is_symbol(';'));
    if words.iter().any(|word| word.is_symbol(';')) {
        Err(CommandError::unsupported("several statements at once"))
    } else {
        Ok(words)
    }
}

fn is_any(word: &Token<'_>, keywords: &[&str]) -> bool {
    keywords.iter().any(|keyword| word.is_word(keyword))
}

/// Takes a name, a number or a string, and returns it without its quotes.
pub(super) fn take_value(cursor: &mut Cursor<'_>) -> Option<String> {
    match cursor.peek()?.kind {
        TokenKind::Text => cursor.take_token().map(string_value),
        _ => cursor.take_name(),
    }
}

/// Takes a table name, in any kind of quotes. An unqualified name belongs to `database`.
pub(super) fn take_table(cursor: &mut Cursor<'_>, database: &str) -> Option<Name> {
    let first = take_value(cursor)?;
    if !cursor.take(".") {
        return Some(Name::new(database, &first));
    }
    Some(Name::new(&first, &take_value(cursor)?))
}

/// Takes a variable, or a function without arguments. Returns `name`, `@name` or `name()`, in lower
/// case.
pub(super) fn take_variable(cursor: &mut Cursor<'_>) -> Option<String> {
    let mut ahead = *cursor;
    let name = if ahead.take("@ @") {
        ahead.take_any(&["global .", "session .", "local ."]);
        take_value(&mut ahead)?
    } else if ahead.take("@") {
        format!("@{}", take_value(&mut ahead)?)
    } else {
        let function = take_value(&mut ahead)?;
        if !ahead.take("( )") {
            return None;
        }
        format!("{function}()")
    };
    *cursor = ahead;
    Some(name.to_lowercase())
}

/// Rebuilds SQL expressions from their tokens, and refuses unsafe tokens. `quote` writes a string
/// literal. `variable` returns the SQL that replaces a variable, given its normalised name and its
/// original text.
pub(super) fn rewrite_expressions(
    mut cursor: Cursor<'_>,
    quote: fn(&str) -> String,
    mut variable: impl FnMut(&str, &str) -> Result<String, CommandError>,
) -> Result<String, CommandError> {
    let mut sql = String::new();
    let mut last: Option<&Token<'_>> = None;
    while let Some(word) = cursor.peek() {
        let start = cursor.position();
        if let Some(name) = take_variable(&mut cursor) {
            let parts = cursor.since(start).unwrap_or_default();
            let text: String = parts.iter().map(|part| part.text).collect();
            sql.push_str(&format!(" {} ", variable(&name, &text)?));
            continue;
        }
        cursor.skip(1);
        let is_call = cursor.is_at("(");
        // TiDB may see two tokens in a word that has non-ASCII characters or begins with a number,
        // such as `1e0INTO`. Refuse such words, because they could hide a keyword.
        let is_plain = |text: &str| {
            text.is_ascii()
                && (!text.starts_with(|c: char| c.is_ascii_digit())
                    || text.trim_start_matches("0x").bytes().all(|b| b.is_ascii_hexdigit()))
        };
        let text = match word.kind {
            TokenKind::Word
                if is_plain(word.text)
                    && !is_any(word, &FORBIDDEN)
                    && (!is_call || is_any(word, &ALLOWED_BEFORE_PARENTHESIS)) =>
            {
                word.text.to_owned()
            }
            TokenKind::QuotedName if !is_call => backtick(&word.name().unwrap_or_default()),
            TokenKind::Text if !is_call => quote(&string_value(word)),
            TokenKind::Symbol(symbol) if "(),.*+-/%<>=!".contains(symbol) => symbol.to_string(),
            _ => return Err(CommandError::unsupported(&format!("{} in a query", word.text))),
        };
        // Adjacent tokens get no space between them, as in `>=` and `1.5`. The exceptions are
        // tokens that would start a comment, merge into one string, or hide a keyword behind an
        // exponent.
        let is_attached = last.is_some_and(|last| {
            last.end() == word.start
                && !matches!(last.kind, TokenKind::Text | TokenKind::Symbol('/'))
                && !(last.is_symbol('-') && word.is_symbol('-'))
                && (!last.is_symbol('.') || word.text.starts_with(|c: char| c.is_ascii_digit()))
        });
        if !is_attached {
            sql.push(' ');
        }
        sql.push_str(&text);
        last = Some(word);
    }
    Ok(sql)
}

/// `SELECT list [FROM table] clauses`.
#[derive(Debug)]
pub(super) struct Select<'a> {
    pub(super) list: Cursor<'a>,
    pub(super) table: Option<Name>,
    pub(super) clauses: Cursor<'a>,
}

impl<'a> Select<'a> {
    /// Parses what follows SELECT.
    pub(super) fn parse(mut cursor: Cursor<'a>, database: &str) -> Result<Self, CommandError> {
        cursor.take("sql_no_cache");
        let list = cursor.take_until(|word| is_any(word, &["from", "limit"]));
        let has_table = !cursor.take("from dual") && cursor.take("from");
        let table = if has_table { take_table(&mut cursor, database) } else { None };
        if !cursor.is_at_end() && !cursor.is_at_any(&["where", "group", "order", "limit"]) {
            return Err(CommandError::unsupported("more than the name of one table after FROM"));
        }
        Ok(Select { list: Cursor::new(list), table, clauses: cursor })
    }

    /// Returns the query to run in the source. `table` is the quoted name to put after FROM.
    pub(super) fn for_source(&self, table: &str) -> Result<String, CommandError> {
        let rewrite = |words: Cursor<'_>| {
            rewrite_expressions(words, binlog_database::literal::text, |_, text| {
                Err(CommandError::unsupported(text))
            })
        };
        Ok(format!("SELECT{} FROM {table}{}", rewrite(self.list)?, rewrite(self.clauses)?))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::mysql_server) fn passed_on(sql: &str) -> Result<String, CommandError> {
        let words = tokenize(sql)?;
        let mut words = Cursor::new(&words);
        if !words.take("select") {
            return Err(CommandError::Reply(1290, "no SELECT".to_owned()));
        }
        Select::parse(words, "d")?.for_source("T")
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
            assert_eq!(passed_on(sql).unwrap(), expected);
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
            let result = passed_on(&format!("SELECT * FROM t {rest}"));
            assert!(matches!(result, Err(CommandError::Reply(1235, _))), "{rest}: {result:?}");
        }
    }
}
