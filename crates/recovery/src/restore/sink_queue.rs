//! Gives events to the sink, and tracks up to which position everything is durable.

use std::collections::VecDeque;
use std::time::Duration;

use binlog_catalog::Event;
use binlog_pull::EventBatch;
use binlog_sink::{Checkpoint, Sink, Ticket};
use binlog_types::CommitTs;

use crate::error::Error;

#[derive(Debug)]
pub(super) struct SinkQueue {
    pub(super) sink: Sink,
    /// Batches that are not durable yet.
    in_flight: VecDeque<InFlight>,
    /// Everything at or below it is durable.
    pub(super) durable_through: CommitTs,
}

/// A batch that the sink is applying.
#[derive(Debug)]
struct InFlight {
    ticket: Ticket,
    /// Everything at or below it is restored once the batch is durable.
    through: CommitTs,
    /// Holds the batch's share of the memory budget until the batch is durable.
    _batch: EventBatch,
}

impl SinkQueue {
    pub(super) fn new(sink: Sink, durable_through: CommitTs) -> Self {
        SinkQueue { sink, in_flight: VecDeque::new(), durable_through }
    }

    /// Gives events to the sink. Waits while the sink is full. Once they are durable, everything at or below `through`
    /// is restored.
    pub(super) async fn submit(
        &mut self,
        events: Vec<Event>,
        batch: EventBatch,
        through: CommitTs,
    ) -> Result<(), Error> {
        if events.is_empty() {
            match self.in_flight.back_mut() {
                Some(last) => last.through = through,
                None => self.durable_through = through,
            }
            return Ok(());
        }
        // A full sink with nothing in flight is waiting for the next checkpoint. It still accepts events, so do not
        // wait.
        while !self.sink.has_room() && !self.in_flight.is_empty() {
            self.wait_for_progress().await?;
        }
        let position = self.durable_through;
        let ticket = self.sink.submit(events).await.map_err(|source| Error::Sink { position, source })?;
        self.in_flight.push_back(InFlight { ticket, through, _batch: batch });
        Ok(())
    }

    /// Whether any submitted batch is not durable yet.
    pub(super) fn is_writing(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Waits until the sink has made more batches durable. Cancel safe.
    pub(super) async fn wait_for_progress(&mut self) -> Result<(), Error> {
        let position = self.durable_through;
        let done = self.sink.wait_for_progress().await.map_err(|source| Error::Sink { position, source })?;
        while let Some(first) = self.in_flight.pop_front_if(|first| first.ticket <= done) {
            self.durable_through = first.through;
        }
        Ok(())
    }

    /// Removes the batches that are durable by now, without waiting.
    pub(super) async fn update_progress(&mut self) -> Result<(), Error> {
        while !self.in_flight.is_empty() {
            match tokio::time::timeout(Duration::ZERO, self.wait_for_progress()).await {
                Ok(progress) => progress?,
                Err(_) => break,
            }
        }
        Ok(())
    }

    /// Waits until everything is durable.
    pub(super) async fn finish_batches(&mut self) -> Result<(), Error> {
        while !self.in_flight.is_empty() {
            self.wait_for_progress().await?;
        }
        Ok(())
    }

    pub(super) async fn save_checkpoint(&mut self, checkpoint: Checkpoint) -> Result<(), Error> {
        let position = checkpoint.commit_ts;
        self.sink.save_checkpoint(checkpoint).await.map_err(|source| Error::Sink { position, source })
    }
}
