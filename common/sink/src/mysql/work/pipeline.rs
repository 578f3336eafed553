//! Runs jobs concurrently on several connections, or serially on one.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;
use tokio::task::JoinSet;

use crate::Error;
use crate::mysql::session::sink_connection::Connection;
use crate::mysql::tables::sink_tables::SinkTables;
use crate::mysql::work::job::{Job, PlannedJob};
use crate::mysql::work::serial::{SerialBatch, SerialWriter, bytes_of};
use crate::schedule::{Claim, JobId, Scheduler};

/// Maximum number of waiting jobs for each connection. They keep it busy while the sink plans the
/// next events.
const MAX_JOBS_PER_CONNECTION: usize = 6;
/// Maximum number of unfinished tickets (groups of jobs). Usually reached only while a slow DDL
/// runs.
const MAX_UNFINISHED_TICKETS: usize = 4096;
/// With [`Order::Serial`], the jobs that wait become the next batch. These limit it.
const MAX_SERIAL_JOBS: usize = 64;
const MAX_SERIAL_BYTES: usize = 2 << 20;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Order {
    /// A job waits only for the jobs whose claims overlap its own.
    ByClaims,
    /// The only connection runs the jobs as they come.
    Serial { max_allowed_packet: usize },
}

#[derive(Debug)]
struct PipelineState {
    scheduler: Scheduler<Job>,
    running_jobs: usize,
    first_error: Option<Error>,
    /// No more jobs may start, because of an error or because the sink closes.
    stopped: bool,
}

#[derive(Debug)]
struct Shared {
    order: Order,
    state: Mutex<PipelineState>,
    /// Signals that a job may be ready.
    job_ready: Notify,
    /// Signals that a job has finished, or has made room by its start.
    job_finished: Notify,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, PipelineState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the oldest jobs, as far as they can commit together.
    fn take_batch(&self) -> SerialBatch {
        let mut state = self.lock();
        let mut batch = Vec::new();
        while !state.stopped
            && matches!(state.scheduler.ready_jobs().next(), Some(Job::ProgressTransaction(_)))
            && let Some((id, Job::ProgressTransaction(transaction))) =
                state.scheduler.take_ready_job()
        {
            batch.push((id, transaction));
        }
        batch
    }
}

/// Gives jobs to several connections. If it is dropped, the jobs are aborted, as in a crash.
#[derive(Debug)]
pub(crate) struct Pipeline {
    shared: Arc<Shared>,
    workers: JoinSet<()>,
    max_jobs: usize,
    last_reported_ticket: u64,
}

impl Pipeline {
    /// Starts a task for each connection. The first ticket follows `last_ticket`.
    pub(crate) fn start(
        connections: Vec<Connection>,
        order: Order,
        sink_tables: Option<&Arc<SinkTables>>,
        last_ticket: u64,
    ) -> Self {
        let scheduler = Scheduler::new(last_ticket);
        let state = PipelineState { scheduler, running_jobs: 0, first_error: None, stopped: false };
        let job_ready = Notify::new();
        let job_finished = Notify::new();
        let shared = Arc::new(Shared { order, state: Mutex::new(state), job_ready, job_finished });
        let max_jobs = connections.len() * MAX_JOBS_PER_CONNECTION;
        let mut workers = JoinSet::new();
        for connection in connections {
            workers.spawn(run_jobs(Arc::clone(&shared), connection, sink_tables.cloned()));
        }
        Pipeline { shared, workers, max_jobs, last_reported_ticket: last_ticket }
    }

    pub(crate) fn unfinished_jobs(&self) -> usize {
        self.shared.lock().scheduler.unfinished_jobs()
    }

    pub(crate) fn has_room(&self) -> bool {
        let state = self.shared.lock();
        let has_few_jobs = match self.shared.order {
            Order::ByClaims => state.scheduler.unfinished_jobs() < self.max_jobs,
            Order::Serial { .. } => {
                let waiting = state.scheduler.ready_jobs();
                waiting.len() < MAX_SERIAL_JOBS
                    && waiting.map(bytes_of).sum::<usize>() < MAX_SERIAL_BYTES
            }
        };
        has_few_jobs && state.scheduler.unfinished_tickets() < MAX_UNFINISHED_TICKETS
    }

    pub(crate) fn submit(&self, mut jobs: Vec<PlannedJob>) -> Result<u64, Error> {
        if let Order::Serial { .. } = self.shared.order {
            // A job starts before the one before it has committed, so none may block another.
            jobs.iter_mut().for_each(|(_, claim)| *claim = Claim::Tables(Vec::new()));
        }
        let ticket = {
            let mut state = self.shared.lock();
            if state.stopped && state.first_error.is_none() {
                return Err(Error::Stopped);
            }
            state.scheduler.add(jobs)
        };
        self.shared.job_ready.notify_waiters();
        Ok(ticket)
    }

    /// Waits until another ticket is done. Also returns if the pipeline was full and now has room.
    /// Returns the last ticket that is done. Cancel safe.
    pub(crate) async fn wait_for_progress(&mut self) -> Result<u64, Error> {
        let was_full = !self.has_room();
        loop {
            let job_finished = self.shared.job_finished.notified();
            tokio::pin!(job_finished);
            job_finished.as_mut().enable();
            {
                let mut state = self.shared.lock();
                // After an error, the caller may repeat the events. So wait first until no job is
                // running.
                if state.stopped && state.running_jobs == 0 {
                    return Err(state.first_error.take().unwrap_or(Error::Stopped));
                }
                let done = state.scheduler.last_done_ticket();
                if done > self.last_reported_ticket && !state.stopped {
                    self.last_reported_ticket = done;
                    return Ok(done);
                }
            }
            if was_full && self.has_room() {
                return Ok(self.last_reported_ticket);
            }
            job_finished.await;
        }
    }

    /// Whether all jobs up to `ticket` are done.
    pub(crate) fn has_done(&self, ticket: u64) -> bool {
        self.shared.lock().scheduler.last_done_ticket() >= ticket
    }

    /// Waits until `ticket` is done, or until all running jobs have ended after an error.
    /// [`Pipeline::wait_for_progress`] reports the error.
    pub(crate) async fn wait_for(&self, ticket: u64) {
        loop {
            let job_finished = self.shared.job_finished.notified();
            tokio::pin!(job_finished);
            job_finished.as_mut().enable();
            {
                let state = self.shared.lock();
                if state.scheduler.last_done_ticket() >= ticket
                    || (state.stopped && state.running_jobs == 0)
                {
                    return;
                }
            }
            job_finished.await;
        }
    }

    /// Waits for the running jobs, then closes the connections.
    pub(crate) async fn close(mut self) {
        self.shared.lock().stopped = true;
        self.shared.job_ready.notify_waiters();
        while self.workers.join_next().await.is_some() {}
    }
}

/// Runs jobs on one connection until the pipeline stops.
async fn run_jobs(
    shared: Arc<Shared>,
    mut connection: Connection,
    sink_tables: Option<Arc<SinkTables>>,
) {
    loop {
        let job_ready = shared.job_ready.notified();
        tokio::pin!(job_ready);
        job_ready.as_mut().enable();
        let next = {
            let mut state = shared.lock();
            if state.stopped {
                break;
            }
            let next = state.scheduler.take_ready_job();
            state.running_jobs += usize::from(next.is_some());
            next
        };
        let Some((id, job)) = next else {
            job_ready.await;
            continue;
        };
        let running = RunningJob(&shared);
        let result = match (job, shared.order, sink_tables.as_deref()) {
            (
                Job::ProgressTransaction(first),
                Order::Serial { max_allowed_packet },
                Some(tables),
            ) => {
                let writer = SerialWriter::new(&mut connection, tables, max_allowed_packet);
                run_batches(&shared, writer, vec![(id, first)]).await
            }
            (job, _, tables) => job.run(&mut connection, tables).await,
        };
        {
            let mut state = shared.lock();
            match result {
                Ok(()) => state.scheduler.finish(id),
                Err(error) => {
                    state.stopped = true;
                    state.first_error.get_or_insert(error);
                }
            }
        }
        drop(running);
        shared.job_ready.notify_waiters();
    }
    connection.close().await;
}

/// Writes `batch` and the transactions that follow it, until all have committed and none waits.
async fn run_batches(
    shared: &Shared,
    mut writer: SerialWriter<'_>,
    mut batch: SerialBatch,
) -> Result<(), Error> {
    let finish = |id: JobId| {
        shared.lock().scheduler.finish(id);
        shared.job_finished.notify_waiters();
    };
    loop {
        batch.extend(shared.take_batch());
        if batch.is_empty() && writer.is_idle() {
            return Ok(());
        }
        shared.job_finished.notify_waiters();
        writer.advance(std::mem::take(&mut batch), finish).await?;
    }
}

/// Counts a job as running until this value is dropped, also by a panic.
struct RunningJob<'a>(&'a Shared);

impl Drop for RunningJob<'_> {
    fn drop(&mut self) {
        {
            let mut state = self.0.lock();
            state.running_jobs -= 1;
            if std::thread::panicking() {
                state.stopped = true;
            }
        }
        self.0.job_finished.notify_waiters();
    }
}
