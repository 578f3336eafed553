//! Runs background work at a lower CPU priority than writes, and restarts it after a panic.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use binlog_types::Backoff;
use prometheus::IntCounter;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// Bounds of the exponential backoff after a panic.
const MIN_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// A write passes through several threads, each of which may have to wait for a running thread's
/// time slice to end. The default slice lasts milliseconds regardless of the nice value, so we
/// request the shortest one that Linux accepts. Linux before 6.12 ignores the request.
const TIME_SLICE: Duration = Duration::from_micros(100);

/// The scheduling priority of a background thread. The discriminant is its nice value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// Gets a tenth of a contended CPU, in short slices. For work that something is waiting on.
    Low = 10,
    /// Runs only on an idle CPU, and is preempted as soon as another thread wakes up.
    Lowest = 19,
}

impl Priority {
    /// Applies this priority to the calling thread. Threads that it spawns inherit the priority.
    pub fn apply(self) {
        let policy = match self {
            Priority::Low => libc::SCHED_OTHER,
            Priority::Lowest => libc::SCHED_IDLE,
        };
        let result = rustix::process::nice(self as i32)
            .map_err(io::Error::from)
            .and_then(|nice| set_scheduling(policy, nice));
        if let Err(error) = result {
            tracing::warn!(%error, "cannot lower the priority of a thread; it competes with writes");
        }
    }
}

/// See <https://man7.org/linux/man-pages/man2/sched_setattr.2.html>.
#[allow(unsafe_code, reason = "rustix lacks this call")]
fn set_scheduling(policy: libc::c_int, nice: i32) -> io::Result<()> {
    let attributes = libc::sched_attr {
        size: size_of::<libc::sched_attr>() as u32,
        sched_policy: policy.cast_unsigned(),
        sched_flags: 0,
        sched_nice: nice,
        sched_priority: 0,
        sched_runtime: TIME_SLICE.as_nanos() as u64,
        sched_deadline: 0,
        sched_period: 0,
    };
    let this_thread: libc::pid_t = 0;
    let flags: libc::c_uint = 0;
    // SAFETY: The call only reads `attributes`, which outlives it and states its own size.
    match unsafe {
        libc::syscall(libc::SYS_sched_setattr, this_thread, &raw const attributes, flags)
    } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// A task that runs on a dedicated thread, because a nice value applies to a whole thread.
pub(crate) struct BackgroundThread {
    pub(crate) name: &'static str,
    pub(crate) priority: Priority,
    pub(crate) panics: IntCounter,
}

/// The cancellation signal of a background thread.
pub(crate) struct Stop {
    pub(crate) token: CancellationToken,
    runtime: Handle,
}

impl Stop {
    pub(crate) fn is_due(&self) -> bool {
        self.token.is_cancelled()
    }

    /// Sleeps for `pause`, or until the work is canceled.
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
    /// Runs `work` until it returns, restarting it after a panic. The work is signaled to stop when
    /// `stop` is canceled or the calling task is aborted.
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

    #[test]
    fn a_low_priority_has_short_time_slices() {
        let report = std::thread::spawn(|| {
            Priority::Low.apply();
            assert!(rustix::process::getpriority_process(None).unwrap() >= 10);
            std::fs::read_to_string("/proc/thread-self/sched").unwrap_or_default()
        });
        let report = report.join().unwrap();
        let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap();
        let version = Vec::from_iter(release.split('.').take(2).flat_map(str::parse::<u32>));
        // Some kernels are built without this report.
        if version >= vec![6, 12] && !report.is_empty() {
            let slice = report.lines().find(|line| line.starts_with("se.slice")).unwrap();
            assert!(slice.ends_with(" 100000"), "{slice}");
        }
    }
}
