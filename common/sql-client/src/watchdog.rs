//! Distinguishes a dead connection from a long-running statement by querying the server from
//! another session.

use std::time::Duration;

use sqlx::Connection as _;
use tokio::time::sleep;

use crate::error_class::server_code;
use crate::process_list::{Activity, SessionId};
use crate::time_limit::{OPEN_TIMEOUT, timeout_error, with_timeout};
use crate::{MySqlDestination, opening};

/// How often to ask whether a statement still runs. A read timeout replaces this interval.
const DEFAULT_CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// How long to wait for an answer after the server says that it has finished the statement.
const LAST_ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The session's server counts as dead after this many checks in a row have not reached it.
const MAX_MISSED_CHECKS: u32 = 3;
/// How many connections a check opens, to get past a balancer to the session's server.
const CONNECTIONS_PER_CHECK: u32 = 16;

/// Watches the statements of one session.
#[derive(Clone, Copy, Debug)]
pub struct Watchdog<'a> {
    /// The server that hosts the session.
    pub server: &'a MySqlDestination,
    /// The session.
    pub session: &'a SessionId,
}

impl Watchdog<'_> {
    /// Waits for `answer`, the response to `statement`, for as long as the server is executing it.
    ///
    /// # Errors
    /// Any error from `answer`, or an I/O error if the connection is dead, in which case it must
    /// not be reused.
    pub async fn wait<T>(
        self,
        statement: &str,
        answer: impl Future<Output = sqlx::Result<T>>,
    ) -> sqlx::Result<T> {
        tokio::select! {
            biased;
            result = answer => result,
            why = self.until_dead(statement) => {
                Err(timeout_error(format!("the connection to {} is silent: {why}", self.server)))
            }
        }
    }

    async fn until_dead(self, statement: &str) -> &'static str {
        let interval = self.server.read_timeout.unwrap_or(DEFAULT_CHECK_INTERVAL);
        let mut missed_checks = 0;
        while missed_checks < MAX_MISSED_CHECKS {
            sleep(interval).await;
            match with_timeout(Some(OPEN_TIMEOUT), self.check(statement)).await {
                Ok(Activity::Running) => missed_checks = 0,
                Ok(Activity::Idle) => {
                    sleep(LAST_ANSWER_TIMEOUT).await;
                    return "the server does not run the statement, but no answer has arrived";
                }
                // A server that refuses, for example because it has too many connections, is alive.
                Err(error) if server_code(&error).is_some() => {
                    tracing::warn!(%error, "cannot check whether a long statement still runs");
                }
                Ok(Activity::OutOfSight) | Err(_) => missed_checks += 1,
            }
        }
        "new connections do not reach its server"
    }

    async fn check(self, statement: &str) -> sqlx::Result<Activity> {
        for _ in 0..CONNECTIONS_PER_CHECK {
            let (mut connection, asker) = opening::open(self.server).await?;
            let activity = self.session.activity(&mut connection, &asker, statement).await?;
            // An error does no harm, because nothing was written.
            let _ = connection.close().await;
            if activity != Activity::OutOfSight {
                return Ok(activity);
            }
        }
        Ok(Activity::OutOfSight)
    }
}
