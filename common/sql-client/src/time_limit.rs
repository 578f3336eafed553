//! Applies a timeout to a server's response.

use std::time::Duration;

/// Time limit for opening a session, and for asking the server about another session or ending it.
pub(crate) const OPEN_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the result of `work`, or an error after the time limit.
///
/// This boxes `work`, which may open a session. Any statement may reconnect, so each caller's
/// future would otherwise hold the state of a whole login.
pub(crate) fn with_timeout<T>(
    limit: Option<Duration>,
    work: impl Future<Output = sqlx::Result<T>>,
) -> impl Future<Output = sqlx::Result<T>> {
    let work = Box::pin(work);
    async move {
        let Some(limit) = limit else { return work.await };
        let result = tokio::time::timeout(limit, work).await;
        result.unwrap_or_else(|_| Err(timeout_error(format!("no answer within {limit:?}"))))
    }
}

/// Returns an I/O error, which makes the caller drop the connection. Otherwise, the next statement
/// could receive the late response to this one.
pub(crate) fn timeout_error(text: String) -> sqlx::Error {
    sqlx::Error::Io(std::io::Error::new(std::io::ErrorKind::TimedOut, text))
}
