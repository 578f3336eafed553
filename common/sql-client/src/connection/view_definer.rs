//! Creates a view even if the downstream does not accept its DEFINER.

use sqlx::Row as _;

use super::Connection;
use crate::error_class::server_code;

/// Error code: the account may not name another definer.
const NO_PRIVILEGE: u32 = 1227;

/// Warning code: the definer does not exist, so every query of the view would fail.
const NO_DEFINER: u32 = 1449;

impl Connection {
    /// Runs the CREATE VIEW in `sql`. If the server lacks or refuses the definer, runs
    /// `for_invoker` instead.
    pub(super) async fn create_view(&mut self, sql: &str, for_invoker: &str) -> sqlx::Result<u64> {
        match self.execute_once(sql).await {
            Err(error) if matches!(server_code(&error), Some(NO_PRIVILEGE | NO_DEFINER)) => {}
            Err(error) => return Err(error),
            Ok(rows) => {
                let warnings = self.fetch_once("SHOW WARNINGS").await?;
                let lacks_definer = warnings.iter().any(|row| {
                    row.try_get_unchecked::<u32, _>(1).is_ok_and(|code| code == NO_DEFINER)
                });
                if !lacks_definer {
                    return Ok(rows);
                }
            }
        }
        tracing::info!(
            "the downstream does not take the definer of a view: the view runs with the rights of \
             its users"
        );
        self.execute_once(for_invoker).await
    }
}
