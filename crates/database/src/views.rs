//! Creates a view whose definer the destination does not have, or whom the sink's account may not
//! name.

use binlog_catalog::internals::Cursor;
use binlog_catalog::sql::{Token, tokens};

/// Returns the statement for a view that runs with the rights of its user. `None`: `sql` creates no
/// view with a definer. Leaving out only the definer would give the view's users the rights of the
/// sink.
pub(super) fn for_invoker(sql: &str) -> Option<String> {
    let words: Vec<Token<'_>> = tokens(sql).take(24).collect();
    let mut cursor = Cursor::new(&words);
    let head = Cursor::new(cursor.take_until(|word| word.is_word("view")));
    let rest = sql.get(cursor.peek()?.start..)?;
    let is_view = head.is_at("create") && !head.has_ahead("table");
    let has_definer = head.has_ahead("definer =");
    (is_view && has_definer).then(|| format!("CREATE OR REPLACE SQL SECURITY INVOKER {rest}"))
}
