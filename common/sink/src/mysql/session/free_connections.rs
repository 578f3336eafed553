//! Limits how many connections the sink opens, so that other clients can still log in.

use sqlx::Row as _;

use crate::Error;
use crate::mysql::session::sink_connection::Connection;

/// Minimum number of connections to leave free for other clients.
const MIN_SPARE_CONNECTIONS: u64 = 2;

/// Returns `wanted`, or fewer if the server has too few free connections.
pub(crate) async fn limit_workers(
    connection: &mut Connection,
    wanted: usize,
) -> Result<usize, Error> {
    let sink_error = Error::cannot("read the server's connection limits");
    let rows = connection
        .fetch(
            "SELECT CAST(@@max_connections AS UNSIGNED), CAST(@@max_user_connections AS UNSIGNED)",
        )
        .await
        .map_err(&sink_error)?;
    let limit = |column: usize| {
        rows.first().and_then(|row| row.try_get::<u64, _>(column).ok()).filter(|limit| *limit > 0)
    };
    let status = connection
        .fetch("SHOW GLOBAL STATUS LIKE 'Threads_connected'")
        .await
        .map_err(&sink_error)?;
    let connected_text: Option<String> =
        status.first().and_then(|row| row.try_get_unchecked(1).ok());
    let connected = connected_text.and_then(|text| text.parse().ok()).unwrap_or(1);
    let allowed = |limit: u64, connected: u64| {
        let free = limit.saturating_sub(connected);
        free.saturating_sub(MIN_SPARE_CONNECTIONS.max(free / 4)).max(1)
    };
    // The account's other connections are not known, so assume that there is only this one.
    let allowed_counts =
        [limit(0).map(|limit| allowed(limit, connected)), limit(1).map(|limit| allowed(limit, 1))];
    let allowed =
        allowed_counts.into_iter().flatten().min().and_then(|count| usize::try_from(count).ok());
    match allowed {
        Some(allowed) if allowed < wanted => {
            tracing::warn!(
                wanted,
                connections = allowed,
                "the server has few free connections: writing rows with `connections` sessions \
                 instead of `wanted`. Raise max_connections or max_user_connections there"
            );
            Ok(allowed)
        }
        _ => Ok(wanted),
    }
}
