//! Creates a view whose definer the destination does not have, or whom the sink's account may not name.

use binlog_catalog::sql::{Token, tokens};

/// Returns the statement for a view that runs with the rights of its user. `None`: `sql` creates no view with a definer.
/// Leaving out only the definer would give the view's users the rights of the sink.
pub(super) fn for_invoker(sql: &str) -> Option<String> {
    let words: Vec<Token<'_>> = tokens(sql).take(24).collect();
    let view = words.iter().position(|word| word.is_word("view"))?;
    let head = words.get(..view)?;
    let has_definer = head.windows(2).any(|pair| pair[0].is_word("definer") && pair[1].is_symbol('='));
    let is_view = head.first()?.is_word("create") && !head.iter().any(|word| word.is_word("table"));
    let rest = sql.get(words.get(view)?.start..)?;
    (is_view && has_definer).then(|| format!("CREATE OR REPLACE SQL SECURITY INVOKER {rest}"))
}
