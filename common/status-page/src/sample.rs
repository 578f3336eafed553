//! Caches the latest value of something that is slow to read, or whose read can hang.

use std::pin::pin;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

/// The pause between two readings. A reading that takes longer than this counts as a problem.
const INTERVAL: Duration = Duration::from_secs(3);

/// A cached value that a background task refreshes. Getting it never waits for a reading.
#[derive(Debug)]
pub struct Sample<T> {
    value: Mutex<Option<T>>,
    problem: Mutex<Option<String>>,
}

impl<T> Default for Sample<T> {
    fn default() -> Self {
        Sample { value: Mutex::new(None), problem: Mutex::new(None) }
    }
}

impl<T: Clone> Sample<T> {
    /// The value of the last reading that succeeded.
    pub fn value(&self) -> Option<T> {
        self.value.lock().clone()
    }

    /// Why the value is stale, as a message for operators.
    pub fn problem(&self) -> Option<String> {
        self.problem.lock().clone()
    }

    /// Calls `read` every three seconds, until the future is dropped. A reading that hangs is not
    /// repeated, so it occupies only one thread. `what` names the source in [`Sample::problem`].
    pub async fn keep_reading<F: Future<Output = Result<T, String>>>(
        &self,
        what: &str,
        read: impl Fn() -> F,
    ) {
        let report = |why: &str| {
            *self.problem.lock() =
                Some(format!("Cannot read {what}, so its figures are out of date: {why}"));
        };
        loop {
            let mut reading = pin!(read());
            let start = Instant::now();
            let result = loop {
                match timeout(INTERVAL, &mut reading).await {
                    Ok(result) => break result,
                    Err(_) => report(&format!("no answer for {} s", start.elapsed().as_secs())),
                }
            };
            match result {
                Ok(value) => {
                    *self.value.lock() = Some(value);
                    *self.problem.lock() = None;
                }
                Err(why) => report(&why),
            }
            sleep(INTERVAL).await;
        }
    }

    /// Like [`Sample::keep_reading`], for a `read` that blocks its thread.
    pub async fn keep_reading_blocking(
        &self,
        what: &str,
        read: impl Fn() -> Result<T, String> + Clone + Send + Sync + 'static,
    ) where
        T: Send + 'static,
    {
        let in_thread = || {
            let reading = tokio::task::spawn_blocking(read.clone());
            async { reading.await.map_err(|panic| panic.to_string())? }
        };
        self.keep_reading(what, in_thread).await;
    }
}
