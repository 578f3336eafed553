//! Keeps submitted events until they are durable, because the sink may have to repeat them.

use std::collections::VecDeque;
use std::sync::Arc;

use binlog_catalog::Event;

/// The events that are not durable yet. Empty without
/// [`SinkOptions::skip_missing_columns`](crate::SinkOptions).
#[derive(Debug, Default)]
pub(crate) struct UnfinishedEvents {
    /// The events of each submission, with its last ticket.
    pub(super) submissions: VecDeque<(u64, Arc<Vec<Event>>)>,
    pub(super) last_durable_ticket: u64,
    /// Whether all `submissions` must be applied again.
    pub(super) must_repeat: bool,
    pub(super) failed_attempts: u32,
}

impl UnfinishedEvents {
    /// Removes the events up to this ticket, which are now durable.
    pub(crate) fn remove_durable(&mut self, ticket: u64) {
        while let Some((last_ticket, _)) =
            self.submissions.pop_front_if(|(last, _)| *last <= ticket)
        {
            self.last_durable_ticket = last_ticket;
            self.failed_attempts = 0;
        }
    }
}
