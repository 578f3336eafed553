//! Runs work that must leave the processors to the writes, and starts it again after a panic.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use binlog_types::Backoff;
use prometheus::IntCounter;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// The pause after a panic doubles between these limits.
const MIN_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// How far a thread gives way to the writes. The number is its nice value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// Keeps a tenth of a busy processor. For work that somebody waits for.
    Low = 10,
    /// Uses only spare time, and leaves its processor as soon as another thread wakes up.
    Lowest = 19,
}

impl Priority {
    /// Gives it to the calling thread, and to the threads that this one starts.
    pub fn apply(self) {
        let mut result = rustix::process::nice(self as i32).map(drop).map_err(io::Error::from);
        if self == Priority::Lowest {
            result = result.and(use_idle_policy());
        }
        if let Err(error) = result {
            tracing::warn!(%error, "cannot lower the priority of a thread; it competes with writes");
        }
    }
}

/// With any nice value, a running thread may finish its time slice of some milliseconds. A write
/// would wait for that at each of its threads. See `SCHED_IDLE` in
/// <https://man7.org/linux/man-pages/man7/sched.7.html>.
#[allow(unsafe_code, reason = "rustix lacks this call")]
fn use_idle_policy() -> io::Result<()> {
    let parameters = libc::sched_param { sched_priority: 0 };
    // SAFETY: The call only reads `parameters`, which outlives it.
    match unsafe { libc::sched_setscheduler(0, libc::SCHED_IDLE, &raw const parameters) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// Work with a thread of its own, because a nice value applies to a whole thread.
pub(crate) struct BackgroundThread {
    pub(crate) name: &'static str,
    pub(crate) priority: Priority,
    pub(crate) panics: IntCounter,
}

/// Tells the work when to end.
pub(crate) struct Stop {
    pub(crate) token: CancellationToken,
    runtime: Handle,
}

impl Stop {
    pub(crate) fn is_due(&self) -> bool {
        self.token.is_cancelled()
    }

    /// Ends early if the work must stop.
    pub(crate) fn sleep(&self, pause: Duration) {
        self.runtime.block_on(async {
            tokio::select! {
                // A timer must not be polled once the runtime shuts down.
                biased;
                () = self.token.cancelled() => {}
                () = tokio::time::sleep(pause) => {}
            }
        });
    }
}

impl BackgroundThread {
    /// Runs `work` until it returns. It is told to stop with `stop`, or when the caller is aborted.
    pub(crate) async fn run(
        self,
        stop: &CancellationToken,
        work: impl Fn(&Stop) + Send + 'static,
    ) -> io::Result<()> {
        let (ended, has_ended) = oneshot::channel::<()>();
        let stop = Stop { token: stop.child_token(), runtime: Handle::current() };
        let _stop_guard = stop.token.clone().drop_guard();
        std::thread::Builder::new().name(self.name.to_owned()).spawn(move || {
            self.priority.apply();
            let mut backoff = Backoff::new(MIN_PAUSE, MAX_PAUSE);
            while catch_unwind(AssertUnwindSafe(|| work(&stop))).is_err() && !stop.is_due() {
                self.panics.inc();
                tracing::error!(
                    task = self.name,
                    "a background task has panicked, and starts again; the binlogs are not affected"
                );
                stop.sleep(backoff.next_pause());
            }
            // The caller closes the store next.
            drop(work);
            let _ = ended.send(());
        })?;
        has_ended.await.map_err(|_| io::Error::other("its thread has panicked"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_starts_again_after_a_panic_and_has_its_priority() {
        let panics = IntCounter::new("panics", "-").unwrap();
        let thread =
            BackgroundThread { name: "test", priority: Priority::Lowest, panics: panics.clone() };
        let (send, priorities) = std::sync::mpsc::channel();
        let work = move |_: &Stop| {
            // Fields 19 and 41 in proc_pid_stat(5): the nice value and the policy.
            let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
            let field = |number: usize| stat.split(' ').nth(number - 1).unwrap().parse::<i32>();
            send.send((field(19).unwrap(), field(41).unwrap())).unwrap();
            assert!(panics.get() > 0, "the first attempt fails");
        };
        thread.run(&CancellationToken::new(), work).await.unwrap();
        assert_eq!(Vec::from_iter(priorities), [(19, libc::SCHED_IDLE); 2]);
    }
}
