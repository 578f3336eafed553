//! Tracks the position up to which the drainer has applied the stream. That is its next checkpoint. No I/O.
//!
//! **Invariant:** the position never passes an event that is not durable in the destination, and never falls.

use std::collections::VecDeque;

use binlog_sink::{Checkpoint, Ticket};
use binlog_types::{CommitTs, SchemaVersion};

/// Events that the sink has received and not applied yet.
#[derive(Debug)]
struct Submission<T> {
    ticket: Ticket,
    complete_through: CommitTs,
    schema_version: SchemaVersion,
    kept: T,
}

/// The applied and the saved position. `T` is what the caller keeps until a submission is durable.
#[derive(Debug)]
pub struct Position<T> {
    unfinished: VecDeque<Submission<T>>,
    applied: Checkpoint,
    saved: Checkpoint,
}

impl<T> Position<T> {
    /// Continues from `checkpoint`. Without one, the position is zero.
    pub fn new(checkpoint: Option<Checkpoint>) -> Self {
        let no_checkpoint =
            Checkpoint { commit_ts: CommitTs::ZERO, schema_version: SchemaVersion(0), consistent: false };
        let position = Checkpoint { consistent: false, ..checkpoint.unwrap_or(no_checkpoint) };
        Position { unfinished: VecDeque::new(), applied: position, saved: position }
    }

    /// Sets the position from which a new drainer starts.
    pub(crate) fn start_at(&mut self, commit_ts: CommitTs) {
        self.applied.commit_ts = commit_ts;
    }

    /// Passes a part of the stream without events. False: earlier events are not durable yet, so the caller must
    /// submit this part, too.
    pub fn pass_if_idle(&mut self, complete_through: CommitTs, schema_version: SchemaVersion) -> bool {
        let is_idle = self.unfinished.is_empty();
        if is_idle {
            self.advance(complete_through, schema_version);
        }
        is_idle
    }

    /// Notes that the sink has received all events up to `complete_through`, the last ones under `ticket`.
    pub fn add(
        &mut self,
        ticket: Ticket,
        complete_through: CommitTs,
        schema_version: SchemaVersion,
        kept: T,
    ) {
        self.unfinished.push_back(Submission { ticket, complete_through, schema_version, kept });
    }

    /// Passes the oldest submission if its ticket is at or below `durable`. Call this until it returns `None`.
    pub fn finish_next(&mut self, durable: Ticket) -> Option<T> {
        let submission = self.unfinished.pop_front_if(|submission| submission.ticket <= durable)?;
        self.advance(submission.complete_through, submission.schema_version);
        Some(submission.kept)
    }

    fn advance(&mut self, commit_ts: CommitTs, schema_version: SchemaVersion) {
        self.applied.commit_ts = self.applied.commit_ts.max(commit_ts);
        self.applied.schema_version = self.applied.schema_version.max(schema_version);
    }

    /// The number of submissions that are not durable yet.
    pub fn unfinished(&self) -> usize {
        self.unfinished.len()
    }

    /// The checkpoint that may be saved now.
    pub fn applied(&self) -> Checkpoint {
        self.applied
    }

    /// The position of the checkpoint in the destination.
    pub(crate) fn saved_through(&self) -> CommitTs {
        self.saved.commit_ts
    }

    /// Notes which checkpoint the destination has now.
    pub fn set_saved(&mut self, saved: Checkpoint) {
        self.saved = Checkpoint { consistent: false, ..saved };
    }

    /// Whether the destination's checkpoint is not the applied position.
    pub fn is_unsaved(&self) -> bool {
        self.applied != self.saved
    }
}
