//! Retains submitted events until they are durable, because the sink may have to replay them.

use std::collections::VecDeque;
use std::sync::Arc;

use binlog_catalog::Event;
use binlog_types::CommitTs;

#[derive(Clone, Debug)]
pub(crate) struct Submission {
    /// The last of its tickets.
    pub(super) ticket: u64,
    pub(super) events: Arc<Vec<Event>>,
    pub(super) complete_through: CommitTs,
    /// The large transaction that earlier submissions have left open.
    pub(super) continues: Option<CommitTs>,
}

/// The events that are not durable yet. Empty without
/// [`SinkOptions::skip_missing_columns`](crate::SinkOptions).
#[derive(Debug, Default)]
pub(crate) struct UnfinishedEvents {
    pub(super) submissions: VecDeque<Submission>,
    pub(super) last_durable_ticket: u64,
    /// Whether all `submissions` must be applied again.
    pub(super) must_repeat: bool,
    pub(super) failed_attempts: u32,
}

impl UnfinishedEvents {
    /// Removes the events up to this ticket, which are now durable.
    pub(crate) fn remove_durable(&mut self, ticket: u64) {
        while let Some(done) = self.submissions.pop_front_if(|first| first.ticket <= ticket) {
            self.last_durable_ticket = done.ticket;
            self.failed_attempts = 0;
        }
    }
}
