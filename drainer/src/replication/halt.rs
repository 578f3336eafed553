//! Reports a *halt* to the clients of the MySQL binlog: the binlog cannot continue until an
//! operator accepts a loss. Clients first receive everything that precedes the halt.
//!
//! A halt is not persisted. The checkpoint stays before its cause, so the next start encounters it
//! again.

use std::sync::Arc;
use std::time::Duration;

use binlog_pump_client::Error::{Gap, Purged, WrongStore};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::Error;
use crate::context::Context;

/// How long the exit waits for clients that are still reading.
const EXIT_GRACE: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Whether `error` halts the binlog. Any other error may be fixed by a restart and must not be sent
/// to clients, because a replica does not reconnect after error 1236.
pub(crate) fn is_caused_by(context: &Context, error: &Error) -> bool {
    let needs_a_decision = match error {
        Error::InDoubt(_) => true,
        Error::StreamFailed(error) => {
            matches!(error, Gap { .. } | Purged { .. } | WrongStore { .. })
        }
        Error::ApplyFailed { source, .. } => source.is_refused_by_binlog(),
        _ => false,
    };
    needs_a_decision && context.settings.binlog.is_some()
}

/// Runs `applying`. If it or the stream ends in a halt, publishes the reason, and returns it when
/// the drainer may exit.
pub(crate) async fn after(
    context: Arc<Context>,
    applying: impl Future<Output = Result<(), Error>>,
    stream_halt: oneshot::Receiver<Error>,
) -> Result<(), Error> {
    let error = match applying.await {
        Err(error) if is_caused_by(&context, &error) => error,
        Err(error) => return Err(error),
        Ok(()) => match stream_halt.await {
            Ok(error) => error,
            Err(_) => return Ok(()),
        },
    };
    context.binlog_tail.send_modify(|tail| tail.halt = Some(error.to_string()));
    if context.settings.binlog.as_ref().is_some_and(|binlog| binlog.keeps_serving) {
        tracing::error!(%error, "the binlog has halted; clients still get what came before");
        context.stop.cancelled().await;
    } else {
        context.stop.run_until_cancelled(wait_for_readers(&context)).await;
    }
    Err(error)
}

async fn wait_for_readers(context: &Context) {
    let deadline = Instant::now() + EXIT_GRACE;
    while context.mysql_clients.has_dumps() && Instant::now() < deadline {
        // A read lock would keep the last event groups and the reason from reaching the readers.
        context.mysql_clients.end_read_locks();
        sleep(POLL_INTERVAL).await;
    }
}
