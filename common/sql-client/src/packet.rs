//! Sends several statements in one round trip.

use std::sync::Arc;

use futures::TryStreamExt as _;
use sqlx::{AssertSqlSafe, MySqlConnection};

/// Adds the matched rows of each statement that succeeds to `counts`. The server runs none after
/// one that fails: <https://dev.mysql.com/doc/c-api/8.4/en/c-api-multiple-queries.html>.
pub(crate) async fn execute(
    session: &mut MySqlConnection,
    statements: Arc<String>,
    counts: &mut Vec<u64>,
) -> sqlx::Result<()> {
    let mut answers = sqlx::raw_sql(AssertSqlSafe(statements)).execute_many(session);
    while let Some(answer) = answers.try_next().await? {
        counts.push(answer.rows_affected());
    }
    Ok(())
}
