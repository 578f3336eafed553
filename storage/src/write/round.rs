//! Orders the writes of a *round*: the commands that the writer has taken from the queue at once.
//!
//! A large prewrite may take seconds. So it is *held* until the small writes of its round are
//! stored, also the ones that arrived after it. Within a round, the writes of one transaction
//! keep their order.

use std::collections::HashSet;

use binlog_types::StartTs;

use crate::Write;
use crate::write::acks::PendingAck;
use crate::write::committer::{BatchEntry, start_ts_of, write_size};

#[derive(Default)]
pub(super) struct Round {
    batch: Vec<BatchEntry>,
    batch_bytes: usize,
    /// The large prewrites, and the later writes of their transactions.
    held: Vec<(PendingAck, Write)>,
    held_transactions: HashSet<StartTs>,
}

impl Round {
    /// Returns the new size of the batch.
    pub(super) fn add_to_batch(&mut self, ack: PendingAck, write: Write) -> usize {
        self.batch_bytes += write_size(&write);
        self.batch.push(BatchEntry::Write(ack, write));
        self.batch_bytes
    }

    /// The caller must empty the vector. The next batch reuses its memory.
    pub(super) fn take_batch(&mut self) -> &mut Vec<BatchEntry> {
        self.batch_bytes = 0;
        &mut self.batch
    }

    pub(super) fn hold(&mut self, ack: PendingAck, write: Write) {
        self.held_transactions.insert(start_ts_of(&write));
        self.held.push((ack, write));
    }

    pub(super) fn holds_transaction_of(&self, write: &Write) -> bool {
        self.held_transactions.contains(&start_ts_of(write))
    }

    pub(super) fn take_held(&mut self) -> Vec<(PendingAck, Write)> {
        self.held_transactions.clear();
        std::mem::take(&mut self.held)
    }
}
