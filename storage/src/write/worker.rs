//! A background thread that runs the writer's jobs in order, and returns each one when it is done.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;

use crate::Error;
use crate::shared::Shared;
use crate::write::queue::WriterCommand;

/// Whether to wait for a job that is still running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    Yes,
    No,
}

pub(super) type Finished<J> = (J, Result<(), Error>);

/// A job that fails or panics poisons the store. In a poisoned store, jobs fail without running.
pub(super) struct Worker<J> {
    /// `None` while the worker is being dropped.
    jobs: Option<Sender<J>>,
    finished: Receiver<Finished<J>>,
    /// The number of jobs that were submitted, and not collected yet.
    outstanding: usize,
    thread: Option<JoinHandle<()>>,
}

impl<J: Send + 'static> Worker<J> {
    pub(super) fn start(
        name: &'static str,
        shared: &Arc<Shared>,
        mut work: impl FnMut(&Shared, &mut J) -> Result<(), Error> + Send + 'static,
    ) -> Result<Self, Error> {
        let (jobs, submitted) = channel();
        let (results, finished) = channel();
        let shared = Arc::clone(shared);
        let run = move || {
            for mut job in submitted {
                let result = shared.health.check().and_then(|()| {
                    catch_unwind(AssertUnwindSafe(|| work(&shared, &mut job))).unwrap_or_else(
                        |_| {
                            let message = format!("the {name} thread panicked");
                            Err(Error::Internal { action: "write", message })
                        },
                    )
                });
                if let Err(error) = &result {
                    shared.health.poison(error);
                }
                // The receiver outlives this thread. If the queue is closed, the writer collects
                // its jobs without being woken.
                let _ = results.send((job, result));
                let _ = shared.queue.push(WriterCommand::Advance);
            }
        };
        let thread =
            std::thread::Builder::new().name(format!("binlog-{name}")).spawn(run).map_err(
                |error| Error::Internal { action: "start a thread", message: error.to_string() },
            )?;
        Ok(Worker { jobs: Some(jobs), finished, outstanding: 0, thread: Some(thread) })
    }

    pub(super) fn submit(&mut self, job: J) {
        if self.jobs.as_ref().is_some_and(|jobs| jobs.send(job).is_ok()) {
            self.outstanding += 1;
        }
    }

    /// Whether all jobs have been collected.
    pub(super) fn is_idle(&self) -> bool {
        self.outstanding == 0
    }

    /// Returns the oldest job if it has finished.
    pub(super) fn collect(&mut self, wait: Wait) -> Option<Finished<J>> {
        let finished = match wait {
            _ if self.is_idle() => return None,
            Wait::Yes => self.finished.recv().ok()?,
            Wait::No => self.finished.try_recv().ok()?,
        };
        self.outstanding -= 1;
        Some(finished)
    }
}

impl<J> Drop for Worker<J> {
    fn drop(&mut self) {
        self.jobs = None;
        if let Some(thread) = self.thread.take() {
            // The thread catches the panics of its jobs.
            let _ = thread.join();
        }
    }
}
