//! A value that is dropped when a timer expires, regardless of what its owner is doing.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

/// Drops its value at a deadline, or earlier if it is dropped itself.
pub(crate) struct Expiring<T> {
    value: Arc<Mutex<Option<T>>>,
    pub(crate) deadline: Instant,
    timer: JoinHandle<()>,
}

impl<T: Send + 'static> Expiring<T> {
    pub(crate) fn new(value: T, deadline: Instant) -> Self {
        let value = Arc::new(Mutex::new(Some(value)));
        let shared = Arc::clone(&value);
        let timer = tokio::spawn(async move {
            sleep_until(deadline).await;
            *shared.lock() = None;
        });
        Expiring { value, deadline, timer }
    }
}

impl<T: Clone> Expiring<T> {
    pub(crate) fn get(&self) -> Option<T> {
        self.value.lock().clone()
    }
}

impl<T> Drop for Expiring<T> {
    fn drop(&mut self) {
        self.timer.abort();
        *self.value.lock() = None;
    }
}
