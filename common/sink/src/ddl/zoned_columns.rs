//! Handles *zoned columns*: stored generated columns whose value depends on the time zone of the
//! session that wrote the row.
//!
//! The downstream would compute them in UTC. Their values are in the binlogs, so the sink creates
//! them as ordinary columns.

use binlog_catalog::cursor::Cursor;
use binlog_catalog::sql::{Token, tokens};
use binlog_catalog::{Column, Table};

use crate::sql::generated::is_zoned;

/// The warning that a column of the table `label` is made a plain one.
pub(super) fn plain_warning(label: &str, column: &Column) -> String {
    format!(
        "{label}: column `{}` is not generated here: its value depends on the time zone of each \
         writer",
        column.name
    )
}

/// Removes `[GENERATED ALWAYS] AS (…) STORED` from the zoned columns of `table` in the text of a
/// CREATE TABLE.
pub(super) fn as_plain_columns(text: &str, table: &Table) -> String {
    let words: Vec<Token<'_>> = tokens(text).collect();
    let mut out = String::new();
    let mut copied = 0;
    let mut depth = 0;
    let mut is_zoned_column = false;
    let mut clause_start = None;
    let mut cursor = Cursor::new(&words);
    while let Some(word) = cursor.take_token()
        && let Some(next) = cursor.peek()
    {
        depth += i32::from(word.is_symbol('(')) - i32::from(word.is_symbol(')'));
        if depth != 1 {
            continue;
        }
        if word.is_symbol('(') || word.is_symbol(',') {
            let name = next.name().unwrap_or_else(|| next.text.trim_matches('"').to_owned());
            is_zoned_column = table.column(&name).is_some_and(|c| is_zoned(table, c));
            clause_start = None;
        } else if is_zoned_column && (word.is_word("generated") || word.is_word("as")) {
            clause_start.get_or_insert(word.start);
        } else if word.is_word("stored")
            && let Some(start) = clause_start.take()
        {
            out.push_str(text.get(copied..start).unwrap_or_default());
            copied = word.end();
        }
    }
    out + text.get(copied..).unwrap_or_default()
}
