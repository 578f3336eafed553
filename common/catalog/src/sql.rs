//! Splits SQL into tokens, to find keywords and names in a statement.
//!
//! Comments are handled as in TiDB: the text in `/*! … */` and `/*T! … */` is part of the
//! statement. All other comments, including optimizer hints, are skipped.

use std::borrow::Cow;

use binlog_types::{HIDDEN_VALUE, hides_values};

/// The kind of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenKind {
    /// A keyword, an unquoted name or a number.
    Word,
    /// An identifier in backticks.
    QuotedName,
    /// A string in single or double quotes.
    Text,
    /// Any other character.
    Symbol(char),
}

/// A token of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Token<'a> {
    /// Its kind.
    pub kind: TokenKind,
    /// The token's source text, including any quotes.
    pub text: &'a str,
    /// The offset of its first byte in the statement.
    pub start: usize,
}

impl Token<'_> {
    /// The offset just past its last byte.
    pub fn end(&self) -> usize {
        self.start + self.text.len()
    }

    /// Whether the token is this keyword, in any case.
    pub fn is_word(&self, keyword: &str) -> bool {
        self.kind == TokenKind::Word && self.text.eq_ignore_ascii_case(keyword)
    }

    /// Whether the token is this symbol.
    pub fn is_symbol(&self, symbol: char) -> bool {
        self.kind == TokenKind::Symbol(symbol)
    }

    /// The name without its quotes, if the token can be a name.
    pub fn name(&self) -> Option<String> {
        match self.kind {
            TokenKind::Word => Some(self.text.to_owned()),
            TokenKind::QuotedName => {
                let inner = self.text.strip_prefix('`')?;
                Some(inner.strip_suffix('`').unwrap_or(inner).replace("``", "`"))
            }
            TokenKind::Text | TokenKind::Symbol(_) => None,
        }
    }
}

/// Splits a statement into tokens. Never fails: an unclosed quote or comment extends to the end of
/// `sql`.
///
/// ```
/// use binlog_catalog::sql::tokens;
///
/// let sql = "DROP TABLE /* all */ `a b`, c;";
/// let texts: Vec<&str> = tokens(sql).map(|token| token.text).collect();
/// assert_eq!(texts, ["DROP", "TABLE", "`a b`", ",", "c", ";"]);
/// ```
pub fn tokens(sql: &str) -> impl Iterator<Item = Token<'_>> {
    Tokens::new(sql, Backslash::Escapes)
}

/// What a backslash in a string means: <https://docs.pingcap.com/tidb/stable/sql-mode/>.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Backslash {
    Escapes,
    /// As under `NO_BACKSLASH_ESCAPES`.
    IsPlain,
}

/// Like [`tokens`], for a statement that may come from a session with `NO_BACKSLASH_ESCAPES`.
pub(crate) fn tokens_with(sql: &str, backslash: Backslash) -> impl Iterator<Item = Token<'_>> {
    Tokens::new(sql, backslash)
}

/// Like [`tokens`], but skips the tokens in executable comments.
pub(crate) fn tokens_outside_comments(sql: &str) -> impl Iterator<Item = Token<'_>> {
    let mut tokens = Tokens::new(sql, Backslash::Escapes);
    let with_place =
        std::iter::from_fn(move || Some((tokens.next()?, tokens.in_executable_comment)));
    with_place.filter_map(|(token, is_in_comment)| (!is_in_comment).then_some(token))
}

/// Prepares a statement for an error message or the log. If row values are hidden
/// ([`binlog_types::hide_values`]), cuts the statement off at its first literal. DDL is never cut,
/// because it contains no row values.
pub fn statement_for_message(sql: &str) -> Cow<'_, str> {
    if hides_values() { start_without_values(sql) } else { Cow::Borrowed(sql) }
}

fn start_without_values(sql: &str) -> Cow<'_, str> {
    const DDL: [&str; 5] = ["CREATE", "ALTER", "DROP", "RENAME", "TRUNCATE"];
    let is_ddl = tokens(sql).next().is_some_and(|first| DDL.iter().any(|word| first.is_word(word)));
    let is_value = |token: &Token<'_>| {
        let is_number =
            token.kind == TokenKind::Word && token.text.starts_with(|c: char| c.is_ascii_digit());
        is_number || token.kind == TokenKind::Text
    };
    match tokens(sql).find(is_value) {
        Some(value) if !is_ddl => {
            Cow::Owned(format!("{}{HIDDEN_VALUE}…", sql.get(..value.start).unwrap_or_default()))
        }
        _ => Cow::Borrowed(sql),
    }
}

struct Tokens<'a> {
    sql: &'a str,
    offset: usize,
    in_executable_comment: bool,
    backslash: Backslash,
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        loop {
            let rest = self.sql.get(self.offset..)?;
            let start = self.offset;
            let (kind, length) = self.scan(rest, rest.chars().next()?);
            self.offset += length;
            if let Some(kind) = kind {
                return Some(Token { kind, text: rest.get(..length)?, start });
            }
        }
    }
}

impl<'a> Tokens<'a> {
    fn new(sql: &'a str, backslash: Backslash) -> Self {
        Tokens { sql, offset: 0, in_executable_comment: false, backslash }
    }

    /// Returns the kind and length of the token at the start of `rest`. Whitespace and comments
    /// have no kind.
    fn scan(&mut self, rest: &str, first: char) -> (Option<TokenKind>, usize) {
        match first {
            '`' => (Some(TokenKind::QuotedName), quoted_length(rest, first, Backslash::IsPlain)),
            '\'' | '"' => (Some(TokenKind::Text), quoted_length(rest, first, self.backslash)),
            '#' => (None, line_length(rest)),
            '-' if is_line_comment(rest) => (None, line_length(rest)),
            '/' if rest.starts_with("/*") => match executable_opener_length(rest) {
                Some(length) => {
                    self.in_executable_comment = true;
                    (None, length)
                }
                None => (None, comment_length(rest)),
            },
            '*' if self.in_executable_comment && rest.starts_with("*/") => {
                self.in_executable_comment = false;
                (None, 2)
            }
            c if is_blank(c) => (None, 1),
            c if is_word_char(c) => {
                (Some(TokenKind::Word), rest.find(|c| !is_word_char(c)).unwrap_or(rest.len()))
            }
            c => (Some(TokenKind::Symbol(c)), c.len_utf8()),
        }
    }
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t'..='\r')
}

fn is_word_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | '$') || !c.is_ascii()
}

/// Whether `--` begins a comment. In `1--1` it does not.
fn is_line_comment(rest: &str) -> bool {
    rest.strip_prefix("--").is_some_and(|after| after.chars().next().is_none_or(is_blank))
}

fn line_length(rest: &str) -> usize {
    rest.find('\n').unwrap_or(rest.len())
}

fn comment_length(rest: &str) -> usize {
    let inside = rest.get(2..).unwrap_or_default();
    inside.find("*/").map_or(rest.len(), |end| end + 4)
}

/// Returns the length of an executable comment's opener, such as `/*!40101` or
/// `/*T![feature,feature]`; `None` for an ordinary comment.
///
/// TiDB skips comments with unknown features. We need no such check, because TiDB wrote these
/// statements itself.
fn executable_opener_length(comment: &str) -> Option<usize> {
    if let Some(inside) = comment.strip_prefix("/*T!") {
        let features = inside.strip_prefix('[').and_then(|list| list.split_once(']'));
        let features =
            features.filter(|(list, _)| list.chars().all(|c| is_word_char(c) || c == ','));
        return Some("/*T!".len() + features.map_or(0, |(list, _)| list.len() + "[]".len()));
    }
    let inside = comment.strip_prefix("/*!")?;
    // A version has five or six digits.
    let digits = inside.bytes().take(6).take_while(u8::is_ascii_digit).count();
    Some("/*!".len() + if digits < 5 { 0 } else { digits })
}

/// Returns the length of a quoted text with its quotes. A doubled quote does not end it.
fn quoted_length(rest: &str, quote: char, backslash: Backslash) -> usize {
    let mut chars = rest.char_indices().skip(1).peekable();
    while let Some((offset, c)) = chars.next() {
        if c == '\\' && backslash == Backslash::Escapes {
            chars.next();
        } else if c == quote && chars.next_if(|(_, next)| *next == quote).is_none() {
            return offset + quote.len_utf8();
        }
    }
    rest.len()
}

/// Quotes a name for MySQL, MariaDB and TiDB:
/// <https://dev.mysql.com/doc/refman/8.4/en/identifiers.html>.
///
/// ```
/// assert_eq!(binlog_catalog::sql::backtick("a`b"), "`a``b`");
/// ```
pub fn backtick(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(sql: &str) -> Vec<&str> {
        tokens(sql).map(|token| token.text).collect()
    }

    #[test]
    fn a_statement_ends_before_its_first_value() {
        for (sql, expected) in [
            (
                r"INSERT INTO `a'1` (b) VALUES ('x\','secret')",
                "INSERT INTO `a'1` (b) VALUES (******…",
            ),
            ("UPDATE t SET a = -5 WHERE b", "UPDATE t SET a = -******…"),
            ("SELECT COUNT(*) FROM t", "SELECT COUNT(*) FROM t"),
            (
                "ALTER TABLE t ADD a VARCHAR(5) DEFAULT 'x'",
                "ALTER TABLE t ADD a VARCHAR(5) DEFAULT 'x'",
            ),
        ] {
            assert_eq!(start_without_values(sql), expected);
        }
    }

    #[test]
    fn comments_are_read_as_tidb_reads_them() {
        let cases: &[(&str, &[&str])] = &[
            ("a /* b */ c", &["a", "c"]),
            ("a/**/b", &["a", "b"]),
            ("/*/ a */ b", &["b"]),
            ("/* ' */ a /* ` */", &["a"]),
            ("a*/* b */c", &["a", "*", "c"]),
            ("a */ b", &["a", "*", "/", "b"]),
            // TiDB executes these comments.
            ("a /*T! b */ c", &["a", "b", "c"]),
            ("a /*T![ttl] b */ c", &["a", "b", "c"]),
            ("a /*T![ttl,auto_rand] b*/c", &["a", "b", "c"]),
            ("a /*T![x y] b */ c", &["a", "[", "x", "y", "]", "b", "c"]),
            ("/*!40101 SET a*/;", &["SET", "a", ";"]),
            ("/*!100100 a */", &["a"]),
            ("/*!1234 a */", &["1234", "a"]),
            ("/*! a /* b */ c */ d", &["a", "c", "d"]),
            ("/*! a '*/' */ b", &["a", "'*/'", "b"]),
            // TiDB does not execute these.
            ("/*M!100100 a */ b", &["b"]),
            ("/*t! a */ b", &["b"]),
            ("SELECT /*+ USE_INDEX(t, i) */ a", &["SELECT", "a"]),
            // Comments up to the end of the line.
            ("a -- b ' \n c", &["a", "c"]),
            ("a --\tb\nc", &["a", "c"]),
            ("a --\nc", &["a", "c"]),
            ("a --", &["a"]),
            ("1--1", &["1", "-", "-", "1"]),
            ("a # b ` \n c", &["a", "c"]),
            ("a#b", &["a"]),
            // What looks like a comment in quotes is none.
            ("'/* a */' `-- b` \"# c\"", &["'/* a */'", "`-- b`", "\"# c\""]),
            ("", &[]),
        ];
        for (sql, expected) in cases {
            assert_eq!(texts(sql), *expected, "{sql:?}");
        }
    }

    #[test]
    fn quotes_end_at_their_own_kind() {
        use TokenKind::{QuotedName, Symbol, Text, Word};
        for (sql, expected) in [
            (r"'a\'b'c", vec![(Text, r"'a\'b'"), (Word, "c")]),
            (r"'a\\'c", vec![(Text, r"'a\\'"), (Word, "c")]),
            ("'a''b\"`'c", vec![(Text, "'a''b\"`'"), (Word, "c")]),
            (r#""a""\"'"c"#, vec![(Text, r#""a""\"'""#), (Word, "c")]),
            ("''''", vec![(Text, "''''")]),
            ("'' ''", vec![(Text, "''"), (Text, "''")]),
            ("`a``b'`", vec![(QuotedName, "`a``b'`")]),
            (r"`a\`b", vec![(QuotedName, r"`a\`"), (Word, "b")]),
            ("_utf8mb4'a'", vec![(Word, "_utf8mb4"), (Text, "'a'")]),
            ("d.`t`", vec![(Word, "d"), (Symbol('.'), "."), (QuotedName, "`t`")]),
            ("列$1@x", vec![(Word, "列$1"), (Symbol('@'), "@"), (Word, "x")]),
        ] {
            let found: Vec<_> = tokens(sql).map(|token| (token.kind, token.text)).collect();
            assert_eq!(found, expected, "{sql}");
        }
    }

    #[test]
    fn names_lose_their_quotes() {
        let names = |sql| tokens(sql).map(|token| token.name()).collect::<Vec<_>>();
        let name = |name: &str| Some(name.to_owned());
        assert_eq!(names("a `b``c` ```` 'd' ,"), [name("a"), name("b`c"), name("`"), None, None]);
    }

    #[test]
    fn what_is_not_closed_ends_with_the_text() {
        let cases: &[(&str, &[&str])] = &[
            ("a 'b", &["a", "'b"]),
            (r"'\", &[r"'\"]),
            ("'a''", &["'a''"]),
            ("`a", &["`a"]),
            ("`", &["`"]),
            ("\"é", &["\"é"]),
            ("a /* b", &["a"]),
            ("/*", &[]),
            ("/*/", &[]),
            ("/*T!", &[]),
            ("/*T![a b", &["[", "a", "b"]),
            ("/*!5000", &["5000"]),
            ("/*!50001 a", &["a"]),
        ];
        for (sql, expected) in cases {
            assert_eq!(texts(sql), *expected, "{sql:?}");
        }
    }

    #[test]
    fn offsets_are_those_in_the_statement() {
        let sql = "é /* é */ `é``é` /*T![x] é*/,'é";
        for token in tokens(sql) {
            assert_eq!(sql.get(token.start..token.end()), Some(token.text));
        }
        assert_eq!(tokens(sql).count(), 5);
    }
}
