//! Supervises the long-running tasks of a server process.
//!
//! Tokio catches a task's panic, and the process carries on. A pump that has lost its capture task
//! would keep answering health checks, and never advance again. So every long-running task belongs
//! to a [`Supervisor`], and a process stops with an error when one of them fails.
//!
//! The supervisor never restarts a task. Most tasks own state that only the recovery after a start
//! can rebuild, and restarting the process is the service manager's job.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::task::{JoinError, JoinHandle};
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

/// A failpoint: in a build with debug assertions, the task with this name panics when it starts.
const FAILPOINT_VARIABLE: &str = "BINLOG_TEST_PANIC_IN_TASK";

/// Owns tasks that fail with `E`. Dropping it aborts them.
///
/// Call [`Supervisor::wait_for_failure`] while the process runs. Then tell the tasks to stop, join or
/// abort them in the order that the shutdown needs, and call [`Supervisor::finish`].
#[derive(Debug)]
pub struct Supervisor<E> {
    tasks: Vec<Task<E>>,
    /// Creates the error for a task that has panicked or has returned too early.
    crashed: fn(&'static str) -> E,
    first_error: Option<E>,
    /// The task that has returned `Ok` too early. Often another task's error has caused that.
    early_exit: Option<&'static str>,
}

#[derive(Debug)]
struct Task<E> {
    name: &'static str,
    handle: AbortOnDropHandle<Result<(), E>>,
    may_finish: bool,
}

type End<E> = Result<Result<(), E>, JoinError>;

impl<E: Send + 'static> Supervisor<E> {
    /// `crashed` creates the error for a task that panics or returns too early, from its name.
    pub fn new(crashed: fn(&'static str) -> E) -> Self {
        Supervisor { tasks: Vec::new(), crashed, first_error: None, early_exit: None }
    }

    /// Starts a task that must run until the shutdown.
    pub fn spawn(&mut self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_fallible(name, infallible(task));
    }

    /// Like [`Self::spawn`], for a task that can return an error.
    pub fn spawn_fallible(
        &mut self,
        name: &'static str,
        task: impl Future<Output = Result<(), E>> + Send + 'static,
    ) {
        self.add(name, tokio::spawn(with_failpoint(name, Box::pin(task))), false);
    }

    /// Starts a task that may also return earlier, for example because its feature is disabled.
    pub fn spawn_finite(
        &mut self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        self.add(name, tokio::spawn(with_failpoint(name, infallible(task))), true);
    }

    /// Like [`Self::spawn`], for a task that blocks its thread. It cannot be aborted.
    pub fn spawn_blocking<F: Future<Output = ()>>(
        &mut self,
        name: &'static str,
        task: impl FnOnce() -> F + Send + 'static,
    ) {
        let runtime = Handle::current();
        let run = move || runtime.block_on(with_failpoint(name, infallible(task())));
        self.add(name, tokio::task::spawn_blocking(run), false);
    }

    fn add(&mut self, name: &'static str, handle: JoinHandle<Result<(), E>>, may_finish: bool) {
        self.tasks.push(Task { name, handle: AbortOnDropHandle::new(handle), may_finish });
    }

    /// Waits until a task panics, fails or returns too early, and returns its name. Cancel safe.
    pub async fn wait_for_failure(&mut self) -> &'static str {
        loop {
            let (index, end) = poll_fn(|context| {
                let mut tasks = self.tasks.iter_mut().enumerate();
                let ended = tasks.find_map(|(index, task)| {
                    let Poll::Ready(end) = Pin::new(&mut task.handle).poll(context) else {
                        return None;
                    };
                    Some((index, end))
                });
                ended.map_or(Poll::Pending, Poll::Ready)
            })
            .await;
            let Task { name, may_finish, .. } = self.tasks.remove(index);
            match end {
                Ok(Ok(())) if may_finish => continue,
                Ok(Ok(())) => self.early_exit = Some(name),
                end => self.record(name, end),
            }
            return name;
        }
    }

    /// The first error so far.
    pub fn error(&self) -> Option<&E> {
        self.first_error.as_ref()
    }

    /// Waits for the tasks with this name, and aborts them after `limit`. Returns whether they have
    /// all ended in time.
    pub async fn join(&mut self, name: &str, limit: Duration) -> bool {
        let tasks = Vec::from_iter(self.tasks.extract_if(.., |task| task.name == name));
        self.join_tasks(tasks, limit).await
    }

    /// Like [`Self::join`], for all remaining tasks.
    pub async fn join_all(&mut self, limit: Duration) -> bool {
        let tasks = std::mem::take(&mut self.tasks);
        self.join_tasks(tasks, limit).await
    }

    /// Aborts the tasks with this name. Their errors are ignored, but not their panics.
    pub fn abort(&mut self, name: &str) {
        self.tasks.iter().filter(|task| task.name == name).for_each(|task| task.handle.abort());
    }

    /// Aborts the remaining tasks, and returns the cause of the stop, if it was a failure.
    ///
    /// # Errors
    /// The first panic of any task, or the first error of one that was awaited or joined. Otherwise,
    /// a task's early return.
    pub async fn finish(&mut self) -> Result<(), E> {
        for task in std::mem::take(&mut self.tasks) {
            if task.handle.is_finished()
                && let Err(error) = task.handle.await
            {
                self.record(task.name, Err(error));
            }
        }
        let early_exit = self.early_exit.take().map(self.crashed);
        self.first_error.take().or(early_exit).map_or(Ok(()), Err)
    }

    async fn join_tasks(&mut self, tasks: Vec<Task<E>>, limit: Duration) -> bool {
        let begun = Instant::now();
        let mut all_ended = true;
        for task in tasks {
            match timeout(limit.saturating_sub(begun.elapsed()), task.handle).await {
                Ok(end) => self.record(task.name, end),
                Err(_) => all_ended = false,
            }
        }
        all_ended
    }

    fn record(&mut self, name: &'static str, end: End<E>) {
        let error = match end {
            Ok(result) => result.err(),
            Err(error) => error.is_panic().then(|| (self.crashed)(name)),
        };
        self.first_error = self.first_error.take().or(error);
    }
}

/// Boxes the task, so that the futures around it stay small.
fn infallible<E>(task: impl Future<Output = ()>) -> impl Future<Output = Result<(), E>> {
    let task = Box::pin(task);
    async move {
        task.await;
        Ok(())
    }
}

async fn with_failpoint<T>(name: &'static str, task: impl Future<Output = T>) -> T {
    let fails =
        cfg!(debug_assertions) && std::env::var(FAILPOINT_VARIABLE).is_ok_and(|it| it == name);
    assert!(!fails, "{FAILPOINT_VARIABLE} makes this task panic");
    task.await
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::sync::oneshot;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(60);

    fn supervisor() -> Supervisor<String> {
        Supervisor::new(|name| format!("{name} crashed"))
    }

    #[tokio::test]
    async fn only_a_finite_task_may_return_before_the_shutdown() {
        let mut tasks = supervisor();
        tasks.spawn_finite("once", ready(()));
        tasks.spawn("forever", pending());
        tasks.spawn("early", ready(()));
        assert_eq!(tasks.wait_for_failure().await, "early");
        assert_eq!(tasks.finish().await, Err("early crashed".to_owned()));
    }

    #[tokio::test]
    async fn an_error_takes_precedence_over_the_early_return_that_it_caused() {
        let mut tasks = supervisor();
        let (fail, may_fail) = oneshot::channel::<()>();
        tasks.spawn("consumer", ready(()));
        tasks.spawn_fallible("producer", async { may_fail.await.map_err(|_| "cause".to_owned()) });
        assert_eq!(tasks.wait_for_failure().await, "consumer");
        drop(fail);
        assert!(tasks.join("producer", LIMIT).await);
        assert_eq!(tasks.finish().await, Err("cause".to_owned()));
    }

    #[tokio::test]
    async fn a_panic_during_the_shutdown_is_an_error() {
        for is_joined in [true, false] {
            let mut tasks = supervisor();
            tasks.spawn("fetch", async { panic!("a bug") });
            tasks.spawn("other", tokio::task::yield_now());
            assert!(tasks.join(if is_joined { "fetch" } else { "other" }, LIMIT).await);
            assert_eq!(tasks.finish().await, Err("fetch crashed".to_owned()));
        }
    }

    #[tokio::test]
    async fn a_task_that_does_not_stop_in_time_is_aborted() {
        let mut tasks = supervisor();
        let (held, released) = oneshot::channel::<()>();
        tasks.spawn("stuck", async move {
            let _held = held;
            pending::<()>().await;
        });
        assert!(!tasks.join("stuck", Duration::from_millis(1)).await);
        assert!(released.await.is_err());
        assert_eq!(tasks.finish().await, Ok(()));
    }
}
