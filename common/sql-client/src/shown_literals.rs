//! Corrects the literals that TiDB's SHOW CREATE TABLE prints in a form that it cannot execute.

use binlog_catalog::ddl::unquoted_text;
use binlog_catalog::sql::{Token, TokenKind, tokens};

use crate::literal;

/// Returns SHOW CREATE TABLE output with its ENUM and SET members and binary defaults in executable
/// form. Text that needs no correction, such as MySQL's output or an earlier result, is returned
/// unchanged.
pub fn with_executable_literals(text: &str) -> String {
    // The origin is unknown, so a member stays if each of its backslashes may begin an escape.
    let is_raw = |member: &str| {
        let unpaired = member.replace(r"\\", "");
        unpaired.split('\\').skip(1).any(|rest| !rest.starts_with(['0', 'n', 'r', 'Z']))
    };
    with_fitting_defaults(&with_escaped_members(text, is_raw))
}

/// Escapes the ENUM and SET members in a table or a column type that comes directly from TiDB.
///
/// TiDB escapes only NUL, line breaks and quotes in a member: see `OutputFormat` in
/// <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/parser/format/format.go>. `C:\new` is therefore
/// ambiguous, and is assumed to contain a line break.
pub fn with_members_of_tidb(text: &str) -> String {
    with_escaped_members(text, |member| {
        member.split('\\').skip(1).any(|rest| !rest.starts_with(['0', 'n', 'r']))
    })
}

fn with_escaped_members(text: &str, is_raw: fn(&str) -> bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    let mut rest = text;
    // The tokenizer would run past the end of a member that ends in a backslash, so it starts
    // again after each list.
    while let Some(start) = start_of_members(rest) {
        let (head, list) = rest.split_at(start);
        escaped.push_str(head);
        rest = list;
        while let Some(end) = end_of_member(rest) {
            let (member, tail) = rest.split_at(end);
            if is_raw(member) {
                escaped.push_str(&member.replace('\\', r"\\"));
            } else {
                escaped.push_str(member);
            }
            rest = tail;
        }
    }
    escaped + rest
}

/// The offset after the first `enum(` or `set(`.
fn start_of_members(text: &str) -> Option<usize> {
    let mut follows_type = false;
    let is_start = |token: &Token<'_>| {
        let is_type = token.is_word("enum") || token.is_word("set");
        std::mem::replace(&mut follows_type, is_type) && token.is_symbol('(')
    };
    tokens(text).find(is_start).map(|bracket| bracket.end())
}

/// The offset after the member, with its comma, that `list` begins with. Servers double the quotes
/// in a member.
fn end_of_member(list: &str) -> Option<usize> {
    let mut rest = list.strip_prefix(',').unwrap_or(list).strip_prefix('\'')?;
    loop {
        rest = rest.split_once('\'')?.1;
        match rest.strip_prefix('\'') {
            Some(after_pair) => rest = after_pair,
            None => return Some(list.len() - rest.len()),
        }
    }
}

/// TiDB stores a default as JSON text, so each invalid byte of `x'ff00'` becomes the three bytes of
/// U+FFFD. The result can exceed the column's length. Cut it, as the translation for MySQL does.
fn with_fitting_defaults(text: &str) -> String {
    let words: Vec<Token<'_>> = tokens(text).collect();
    let mut fitting = text.to_owned();
    for column in words.split(|word| word.is_symbol(',')).rev() {
        let length = column.windows(3).find_map(|ty| {
            let is_binary = ty[0].is_word("binary") || ty[0].is_word("varbinary");
            ty[2].text.parse::<usize>().ok().filter(|_| is_binary && ty[1].is_symbol('('))
        });
        let default = column.iter().skip_while(|word| !word.is_word("default")).nth(1);
        if let Some(default) = default.filter(|default| default.kind == TokenKind::Text)
            && let value = unquoted_text(default.text)
            && value.contains(char::REPLACEMENT_CHARACTER)
            && let Some(length) = length.filter(|length| (1..value.len()).contains(length))
        {
            let kept = literal::hex(&value.as_bytes()[..length]);
            fitting.replace_range(default.start..default.end(), &kept);
        }
    }
    fitting
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_corrected(shown: &str, executable: &str) {
        let table = |columns: &str| format!("CREATE TABLE `set` (\n  {columns},\n  `z` int\n)");
        assert_eq!(with_executable_literals(&table(shown)), table(executable));
        assert_eq!(with_executable_literals(&table(executable)), table(executable));
    }

    #[test]
    fn only_the_backslashes_of_members_are_escaped() {
        assert_corrected(
            r"`a` enum('dir\','it''s \','a\nb') DEFAULT 'dir\\', `b` set('C:\temp','','\')",
            r"`a` enum('dir\\','it''s \\','a\nb') DEFAULT 'dir\\', `b` set('C:\\temp','','\\')",
        );
        let other = r"`a` char(9) CHARACTER SET ascii DEFAULT 'enum(''\t'')'";
        assert_corrected(other, other);
    }

    #[test]
    fn tidb_never_escapes_a_backslash_in_a_member() {
        let escaped = with_members_of_tidb(r"enum('\\srv','C:\temp','\Z','a\nb')");
        assert_eq!(escaped, r"enum('\\\\srv','C:\\temp','\\Z','a\nb')");
        assert_eq!(with_executable_literals(&escaped), escaped);
    }

    #[test]
    fn a_binary_default_is_cut_to_its_column() {
        assert_corrected(
            "`b` binary(4) NOT NULL DEFAULT '\u{fffd}\\0\\0\\0', `v` varbinary(1) DEFAULT '\u{fffd}'",
            "`b` binary(4) NOT NULL DEFAULT 0xEFBFBD00, `v` varbinary(1) DEFAULT 0xEF",
        );
        let fitting = "`v` varbinary(3) DEFAULT '\u{fffd}', `c` char(1) DEFAULT '\u{fffd}'";
        assert_corrected(fitting, fitting);
    }
}
