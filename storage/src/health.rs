//! Poisons the store after a durable write has failed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use binlog_types::CommitTs;

use crate::Error;
use crate::callbacks::Callbacks;

/// The first failure of a durable write. The store never retries a durable write: after a failed
/// sync, only a restart shows what is on the disk.
#[derive(Debug, Default)]
pub(crate) struct Health {
    reason: OnceLock<Arc<str>>,
    is_out_of_space: AtomicBool,
    /// Called when the store is poisoned or closed. The argument has no meaning.
    pub(crate) stop_callbacks: Arc<Callbacks>,
}

impl Health {
    /// Fails with [`Error::Poisoned`] if a durable write has failed.
    pub(crate) fn check(&self) -> Result<(), Error> {
        match self.reason.get() {
            None => Ok(()),
            Some(reason) => Err(Error::Poisoned { reason: Arc::clone(reason) }),
        }
    }

    /// Makes the store refuse all further writes. Returns the error that these writes get, which
    /// always describes the first failure.
    pub(crate) fn poison(&self, error: &Error) -> Error {
        let mut is_first_failure = false;
        let reason = self.reason.get_or_init(|| {
            is_first_failure = true;
            Arc::from(error.to_string())
        });
        if is_first_failure {
            self.is_out_of_space.store(matches!(error, Error::NoSpace { .. }), Ordering::Relaxed);
            tracing::error!(error = %error, "a durable write failed, so the store refuses writes \
                until the pump is restarted; all acknowledged binlogs are safe");
            self.notify_stopped();
        }
        Error::Poisoned { reason: Arc::clone(reason) }
    }

    /// Wakes the tasks that wait for the watermark, which will not advance any more. Call this
    /// after the reason has become visible to them.
    pub(crate) fn notify_stopped(&self) {
        self.stop_callbacks.call_all(CommitTs::ZERO);
    }

    /// Whether the first failure was a full disk.
    pub(crate) fn is_out_of_space(&self) -> bool {
        self.is_out_of_space.load(Ordering::Relaxed)
    }

    /// The message of the first failure; `None` if there was none.
    pub(crate) fn reason(&self) -> Option<String> {
        self.reason.get().map(|reason| reason.to_string())
    }
}
