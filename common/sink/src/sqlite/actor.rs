//! Runs a SQLite sink in its own task, so that the caller can prepare the next events concurrently.

use binlog_catalog::Event;
use binlog_types::TableId;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use super::sink::SqliteSink;
use crate::position::RowProgress;
use crate::{Checkpoint, Error};

/// Maximum number of waiting requests. Each has its events in memory.
const MAX_REQUESTS: usize = 2;

enum Request {
    Apply { events: Vec<Event>, expected_recoveries: Vec<TableId> },
    SaveCheckpoint(Checkpoint, oneshot::Sender<Result<(), Error>>),
}

/// Sends requests to the task. The task ends when this is dropped.
#[derive(Debug)]
pub(crate) struct SqliteActor {
    requests: mpsc::Sender<Request>,
    apply_results: mpsc::UnboundedReceiver<Result<(), Error>>,
    task: JoinHandle<Result<(), Error>>,
    checkpoint: Option<Checkpoint>,
    /// The progress of earlier runs.
    earlier_progress: RowProgress,
    /// Tables that a later event will recover. To be sent with the next events.
    expected_recoveries: Vec<TableId>,
    last_ticket: u64,
    last_done_ticket: u64,
}

impl SqliteActor {
    pub(crate) fn spawn(mut sink: SqliteSink) -> Self {
        let checkpoint = sink.checkpoint();
        let earlier_progress = sink.applied_progress();
        let (requests, mut request_receiver) = mpsc::channel(MAX_REQUESTS);
        let (result_sender, apply_results) = mpsc::unbounded_channel();
        let task = tokio::spawn(async move {
            let mut failed = false;
            while let Some(request) = request_receiver.recv().await {
                match request {
                    // After an error, do not apply later events.
                    Request::Apply { .. } if failed => {}
                    Request::Apply { events, expected_recoveries } => {
                        sink.expect_recovery(expected_recoveries);
                        let result = sink.apply(&events).await;
                        failed = result.is_err();
                        let _ = result_sender.send(result);
                    }
                    Request::SaveCheckpoint(checkpoint, reply) => {
                        let _ = reply.send(sink.save_checkpoint(checkpoint).await);
                    }
                }
            }
            sink.close().await
        });
        SqliteActor {
            requests,
            apply_results,
            task,
            checkpoint,
            earlier_progress,
            expected_recoveries: Vec::new(),
            last_ticket: 0,
            last_done_ticket: 0,
        }
    }

    pub(crate) fn checkpoint(&self) -> Option<Checkpoint> {
        self.checkpoint
    }

    pub(crate) fn earlier_progress(&self) -> RowProgress {
        self.earlier_progress
    }

    pub(crate) fn expect_recovery(&mut self, tables: Vec<TableId>) {
        self.expected_recoveries.extend(tables);
    }

    pub(crate) fn waiting_requests(&self) -> usize {
        MAX_REQUESTS - self.requests.capacity()
    }

    pub(crate) fn has_room(&self) -> bool {
        self.requests.capacity() > 0
    }

    pub(crate) async fn submit(&mut self, events: Vec<Event>) -> Result<u64, Error> {
        let expected_recoveries = std::mem::take(&mut self.expected_recoveries);
        let request = Request::Apply { events, expected_recoveries };
        self.requests.send(request).await.map_err(|_| Error::Stopped)?;
        self.last_ticket += 1;
        Ok(self.last_ticket)
    }

    /// Waits until the next submission is durable. Returns its ticket. Cancel safe.
    pub(crate) async fn wait_for_progress(&mut self) -> Result<u64, Error> {
        match self.apply_results.recv().await {
            Some(result) => result?,
            None => return Err(Error::Stopped),
        }
        self.last_done_ticket += 1;
        Ok(self.last_done_ticket)
    }

    pub(crate) async fn save_checkpoint(&mut self, checkpoint: Checkpoint) -> Result<(), Error> {
        let (reply, result) = oneshot::channel();
        self.requests
            .send(Request::SaveCheckpoint(checkpoint, reply))
            .await
            .map_err(|_| Error::Stopped)?;
        result.await.map_err(|_| Error::Stopped)??;
        self.checkpoint = Some(checkpoint);
        Ok(())
    }

    pub(crate) async fn close(self) -> Result<(), Error> {
        let SqliteActor { requests, task, .. } = self;
        drop(requests);
        task.await.map_err(|_| Error::Stopped)?
    }
}
