//! Restarts a drainer from its checkpoint if the downstream may have lost changes.

use std::time::Duration;

use binlog_types::CommitTs;
use tokio::time::Instant;

use crate::run::{Drainer, StopCause};
use crate::{Config, Error};

/// How long the drainer keeps trying to reopen the downstream after a failover.
const REOPEN_TIMEOUT: Duration = Duration::from_secs(300);
/// The maximum number of attempts at one large transaction.
const MAX_ATTEMPTS: u32 = 10;

/// Counts how often the same large transaction was interrupted.
#[derive(Default)]
struct Interruptions {
    commit_ts: CommitTs,
    count: u32,
}

impl Interruptions {
    fn allow_restart(&mut self, error: &binlog_sink::Error) -> bool {
        let binlog_sink::Error::Interrupted { commit_ts, .. } = *error else { return true };
        let earlier = if commit_ts == self.commit_ts { self.count } else { 0 };
        *self = Interruptions { commit_ts, count: earlier + 1 };
        self.count < MAX_ATTEMPTS
    }
}

/// Runs a drainer until `shutdown`, until an operator pauses or closes it, or until it fails. If
/// the downstream may have lost changes, for example after a failover, the drainer restarts from
/// the checkpoint stored there.
///
/// # Errors
/// When the drainer cannot start or cannot continue. See [`Error::exit_code`].
pub async fn run(config: Config, shutdown: impl Future<Output = ()>) -> Result<(), Error> {
    tokio::pin!(shutdown);
    let mut interruptions = Interruptions::default();
    let mut drainer = Drainer::start(config.clone()).await?;
    loop {
        match drainer.run_and_stop(shutdown.as_mut()).await {
            (Err(Error::ApplyFailed { source, .. }), StopCause::Failure)
                if source.may_have_lost_rows() && interruptions.allow_restart(&source) =>
            {
                if matches!(source, binlog_sink::Error::Interrupted { .. }) {
                    tracing::warn!(error = %source, "beginning the transaction again");
                } else {
                    tracing::warn!(error = %source, "the downstream may have lost changes, for \
                        example after a failover; starting again from the checkpoint that it has");
                }
            }
            (result, _) => return result,
        }
        let reopening_since = Instant::now();
        drainer = loop {
            // Startup may wait minutes for the downstream. It is safe to cancel, because nothing
            // has been applied yet.
            let started = tokio::select! {
                () = &mut shutdown => return Ok(()),
                started = Drainer::start(config.clone()) => started,
            };
            match started {
                Err(error)
                    if is_transient(&error) && reopening_since.elapsed() < REOPEN_TIMEOUT =>
                {
                    tracing::warn!(%error, "cannot start again yet; trying again");
                    tokio::select! {
                        () = &mut shutdown => return Ok(()),
                        () = tokio::time::sleep(Duration::from_secs(1)) => {}
                    }
                }
                result => break result?,
            }
        };
    }
}

/// Whether a later start may succeed. After a failover, the new server may need some time.
fn is_transient(error: &Error) -> bool {
    match error {
        Error::DestinationUnavailable(error) => error.is_retryable() || error.may_have_lost_rows(),
        Error::ClusterUnavailable { source, .. } => source.is_retryable(),
        Error::Upkeep { is_transient, .. } => *is_transient,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_transaction_has_ten_attempts() {
        let mut interruptions = Interruptions::default();
        for commit_ts in [CommitTs::new(5), CommitTs::new(6)] {
            let error = binlog_sink::Error::Interrupted { commit_ts, why: String::new() };
            assert_eq!((1..20).find(|_| !interruptions.allow_restart(&error)), Some(10));
        }
    }
}
