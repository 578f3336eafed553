//! Creates a view whose definer the destination does not have, or whom the sink's account may not name.

use binlog_catalog::sql::{Token, tokens};
use sqlx::Row as _;

use crate::connection::Connection;
use crate::error_class::server_code;

/// Error code: the account may not name another definer.
const NO_PRIVILEGE: u32 = 1227;
/// Warning code: the definer does not exist, so every query of the view would fail.
const NO_DEFINER: u32 = 1449;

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

impl Connection {
    /// Runs `sql`. If its definer does not work here, runs the result of [`for_invoker`].
    pub(super) async fn create_view(&mut self, sql: &str, for_invoker: &str) -> sqlx::Result<u64> {
        match self.execute_once(sql).await {
            Err(error) if matches!(server_code(&error), Some(NO_PRIVILEGE | NO_DEFINER)) => {}
            Err(error) => return Err(error),
            Ok(rows) => {
                let warnings = self.fetch_once("SHOW WARNINGS").await?;
                if !warnings
                    .iter()
                    .any(|row| row.try_get_unchecked::<u32, _>(1).is_ok_and(|code| code == NO_DEFINER))
                {
                    return Ok(rows);
                }
            }
        }
        tracing::info!(
            "the destination does not take the definer of a view: the view runs with the rights of its users"
        );
        self.execute_once(for_invoker).await
    }
}
