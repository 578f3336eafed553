//! Limits the wait for the answer of a server.

use std::time::Duration;

/// Time limit for opening a session, and for asking the server about another session or ending it.
pub(crate) const OPEN_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the result of `work`, or an error after the time limit.
pub(crate) async fn with_timeout<T>(
    limit: Option<Duration>,
    work: impl Future<Output = sqlx::Result<T>>,
) -> sqlx::Result<T> {
    let Some(limit) = limit else { return work.await };
    let result = tokio::time::timeout(limit, work).await;
    result.unwrap_or_else(|_| Err(timeout_error(format!("no answer within {limit:?}"))))
}

/// Returns an I/O error, which makes the caller drop the connection. Otherwise, the next statement
/// could receive the late response to this one.
pub(crate) fn timeout_error(text: String) -> sqlx::Error {
    sqlx::Error::Io(std::io::Error::new(std::io::ErrorKind::TimedOut, text))
}
