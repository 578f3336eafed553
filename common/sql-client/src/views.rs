//! Rewrites a CREATE VIEW whose DEFINER does not exist downstream, or cannot be set by the sink's
//! account.

use binlog_catalog::cursor::Cursor;
use binlog_catalog::sql::{Token, tokens};

/// Replaces the definer of a CREATE VIEW with `SQL SECURITY INVOKER`. Returns `None` if `sql` is no
/// CREATE VIEW with a definer.
///
/// Only removing the definer would be unsafe: the view would run with the sink's privileges.
pub(super) fn for_invoker(sql: &str) -> Option<String> {
    let words: Vec<Token<'_>> = tokens(sql).take(24).collect();
    let mut cursor = Cursor::new(&words);
    let head = Cursor::new(cursor.take_until(|word| word.is_word("view")));
    let rest = sql.get(cursor.peek()?.start..)?;
    let is_view = head.is_at("create") && !head.has_ahead("table");
    let has_definer = head.has_ahead("definer =");
    (is_view && has_definer).then(|| format!("CREATE OR REPLACE SQL SECURITY INVOKER {rest}"))
}
