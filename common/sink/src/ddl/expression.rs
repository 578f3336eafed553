//! Adds collations to the expressions of generated columns, so that other servers compare strings
//! as TiDB does.
//!
//! A string comparison normally takes its collation from a text column. If the expression uses no
//! such column, TiDB compares bytewise, while other servers use the default collation of the
//! character set.

use binlog_catalog::cursor::Cursor;
use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{Token, TokenKind, tokens};
use binlog_catalog::{Column, Table, tp};

/// Whether the expression of `column` uses a text column.
pub(super) fn has_collated_column(table: &Table, column: &Column) -> bool {
    let quoted = tokens(&column.generated_expr).filter(|t| t.kind == TokenKind::QuotedName);
    let has_collation = |c: &Column| c.ty.is_text() || matches!(c.ty.tp, tp::ENUM | tp::SET);
    quoted
        .filter_map(|token| token.name())
        .any(|name| table.columns.iter().any(|c| c.name.is_same_name(&name) && has_collation(c)))
}

/// Returns the expression with a collation after each literal in a comparison.
pub(super) fn with_explicit_collation(text: &str) -> String {
    let tokens: Vec<Token<'_>> = tokens(text).collect();
    let mut out = String::with_capacity(text.len());
    let mut copied = 0;
    let mut cursor = Cursor::new(&tokens);
    while let Some(token) = cursor.peek() {
        let before = match cursor.before() {
            // The prefix in `_utf8mb4'x'` belongs to the literal.
            [before @ .., prefix]
                if prefix.kind == TokenKind::Word && prefix.end() == token.start =>
            {
                before
            }
            before => before,
        };
        cursor.skip(1);
        if token.kind == TokenKind::Text && is_in_comparison(before, cursor.rest()) {
            out.push_str(text.get(copied..token.end()).unwrap_or_default());
            out.push_str(" COLLATE utf8mb4_bin");
            copied = token.end();
        }
    }
    out + text.get(copied..).unwrap_or_default()
}

/// Removes `_utf8mb4` from each literal that has a quote or a backslash. MariaDB stores such a
/// literal without its escapes, and then refuses its own definition, or computes other values. The
/// prefix is redundant, because the session uses utf8mb4.
pub(super) fn without_prefix_of_escaped_literals(text: &str) -> String {
    let tokens: Vec<Token<'_>> = tokens(text).collect();
    let mut out = String::with_capacity(text.len());
    let mut copied = 0;
    for pair in tokens.windows(2) {
        let [prefix, literal] = pair else { continue };
        let inside =
            text.get(literal.start + 1..literal.end().saturating_sub(1)).unwrap_or_default();
        let is_unicode = prefix.is_word("_utf8mb4") || prefix.is_word("_utf8");
        if is_unicode && literal.kind == TokenKind::Text && inside.contains(['\'', '\\']) {
            out.push_str(text.get(copied..prefix.start).unwrap_or_default());
            copied = prefix.end();
        }
    }
    out + text.get(copied..).unwrap_or_default()
}

/// Whether a literal between these tokens is compared with something.
fn is_in_comparison(before: &[Token<'_>], after: &[Token<'_>]) -> bool {
    let is_comparison_keyword =
        |token: &Token<'_>| ["like", "regexp", "rlike"].iter().any(|word| token.is_word(word));
    let is_comparison_sign =
        |token: &Token<'_>| matches!(token.kind, TokenKind::Symbol('=' | '<' | '>' | '!'));
    // The literal after `->` and `->>` is a JSON path.
    let follows_json_arrow = match before {
        [.., first, second, last] if last.is_symbol('>') => {
            second.is_symbol('-') || first.is_symbol('-') && second.is_symbol('>')
        }
        _ => false,
    };
    // In `x IN ('a', 'b')`, only literals and commas are between the parenthesis and this literal.
    let list_start = before.iter().rposition(|t| {
        !matches!(t.kind, TokenKind::Text | TokenKind::Symbol(',')) && !t.is_word("_utf8mb4")
    });
    let is_in_list = match before.get(..=list_start.unwrap_or(0)).unwrap_or_default() {
        [.., keyword, parenthesis] => keyword.is_word("in") && parenthesis.is_symbol('('),
        _ => false,
    };
    let compares = |token: &Token<'_>| is_comparison_keyword(token) || is_comparison_sign(token);
    (before.last().is_some_and(compares) && !follows_json_arrow)
        || after.first().is_some_and(|token| compares(token) || token.is_word("not"))
        || is_in_list
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_literals_with_escapes_lose_their_prefix() {
        let text = r"concat(_utf8mb4'it''s', _utf8mb4'a', _utf8mb4'\\t', _binary'\\')";
        assert_eq!(
            without_prefix_of_escaped_literals(text),
            r"concat('it''s', _utf8mb4'a', '\\t', _binary'\\')"
        );
    }

    #[test]
    fn only_compared_literals_get_a_collation() {
        for (text, expected) in [
            (
                "concat(`id`, _utf8mb4'a') like _utf8mb4'1A'",
                "concat(`id`, _utf8mb4'a') like _utf8mb4'1A' COLLATE utf8mb4_bin",
            ),
            (
                "`a` in ('1', _utf8mb4'2') or '3' != `a`",
                "`a` in ('1' COLLATE utf8mb4_bin, _utf8mb4'2' COLLATE utf8mb4_bin) or '3' COLLATE \
                 utf8mb4_bin != `a`",
            ),
            ("`j`->'$.a'", "`j`->'$.a'"),
            ("`j`->>'$.a'", "`j`->>'$.a'"),
            ("json_extract(`j`, '$.a')", "json_extract(`j`, '$.a')"),
        ] {
            assert_eq!(with_explicit_collation(text), expected);
        }
    }
}
