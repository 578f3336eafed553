//! Submits events to a sink, and tracks the stream position up to which they are durable.
//!
//! A sink applies events asynchronously, so a caller must not checkpoint a position merely because
//! it has submitted the events before it. [`SinkQueue`] records the position of each submission,
//! and advances the durable position as the sink completes them. The drainer, the arbiter, restores
//! and table copies all use it.
//!
//! **Invariant:** the position never passes an event that is not durable downstream, and never
//! moves backward.

use std::collections::VecDeque;

use binlog_catalog::Event;
use binlog_types::CommitTs;

use crate::error::Error;
use crate::position::Checkpoint;
use crate::sink::{Sink, Ticket};

/// A position in the caller's stream.
pub trait Position: Copy {
    /// Returns the position after advancing from `self` to `later`.
    #[must_use]
    fn advanced_to(self, later: Self) -> Self;
}

impl Position for CommitTs {
    fn advanced_to(self, later: Self) -> Self {
        self.max(later)
    }
}

impl Position for Checkpoint {
    fn advanced_to(self, later: Self) -> Self {
        let schema_version = self.schema_version.max(later.schema_version);
        Checkpoint {
            commit_ts: self.commit_ts.max(later.commit_ts),
            schema_version,
            consistent: false,
        }
    }
}

/// `None` does not advance the position. It stands for events that end inside a transaction.
impl<T: Copy> Position for Option<T> {
    fn advanced_to(self, later: Self) -> Self {
        later.or(self)
    }
}

/// The in-flight submissions, and the durable position that precedes them. Does no I/O.
///
/// `T` is a value that the caller holds until a submission is durable, such as its share of a
/// memory budget.
#[derive(Debug)]
pub struct Submissions<P, T> {
    unfinished: VecDeque<(Ticket, P, T)>,
    durable: P,
}

impl<P: Position, T> Submissions<P, T> {
    /// Starts with everything up to `durable` already applied downstream.
    pub fn new(durable: P) -> Self {
        Submissions { unfinished: VecDeque::new(), durable }
    }

    /// Records that the sink has received all events up to `through`, the latest of them under
    /// `ticket`.
    pub fn add(&mut self, ticket: Ticket, through: P, kept: T) {
        self.unfinished.push_back((ticket, through, kept));
    }

    /// Advances over a part of the stream that has no events. The durable position reaches
    /// `through` once all earlier submissions are durable.
    pub fn pass(&mut self, through: P) {
        let last = match self.unfinished.back_mut() {
            Some((_, position, _)) => position,
            None => &mut self.durable,
        };
        *last = last.advanced_to(through);
    }

    /// Marks the submissions up to `ticket` as durable. Returns their `kept` values.
    pub fn finish(&mut self, ticket: Ticket) -> Vec<T> {
        let mut finished = Vec::new();
        while let Some((_, through, kept)) =
            self.unfinished.pop_front_if(|(own, ..)| *own <= ticket)
        {
            self.durable = self.durable.advanced_to(through);
            finished.push(kept);
        }
        finished
    }

    /// The number of submissions that are not durable yet.
    pub fn unfinished(&self) -> usize {
        self.unfinished.len()
    }

    /// Everything up to this position is durable, so it is safe to checkpoint.
    pub fn durable(&self) -> P {
        self.durable
    }
}

/// A sink with its [`Submissions`].
#[derive(Debug)]
pub struct SinkQueue<P, T> {
    /// The sink, which the caller needs to save checkpoints.
    pub sink: Sink,
    submissions: Submissions<P, T>,
}

impl<P: Position, T> SinkQueue<P, T> {
    /// Starts with everything up to `durable` already applied downstream.
    pub fn new(sink: Sink, durable: P) -> Self {
        SinkQueue { sink, submissions: Submissions::new(durable) }
    }

    /// Submits events to the sink, ignoring backpressure. Once they are durable, the position
    /// advances to `through`.
    pub async fn submit(&mut self, events: Vec<Event>, through: P, kept: T) -> Result<(), Error> {
        self.submit_through(events, CommitTs::MAX, through, kept).await
    }

    /// Like [`SinkQueue::submit`]. [`Sink::submit_through`] explains `complete_through`.
    pub async fn submit_through(
        &mut self,
        events: Vec<Event>,
        complete_through: CommitTs,
        through: P,
        kept: T,
    ) -> Result<(), Error> {
        if events.is_empty() && !self.sink.holds_events() {
            self.submissions.pass(through);
        } else {
            let ticket = self.sink.submit_through(events, complete_through).await?;
            self.submissions.add(ticket, through, kept);
        }
        Ok(())
    }

    /// See [`Submissions::pass`].
    pub fn pass(&mut self, through: P) {
        self.submissions.pass(through);
    }

    /// Waits until more submissions are durable, and returns their `kept` values. Cancel safe.
    pub async fn wait_for_progress(&mut self) -> Result<Vec<T>, Error> {
        let ticket = self.sink.wait_for_progress().await?;
        Ok(self.submissions.finish(ticket))
    }

    /// Waits until the sink has room, or all submissions are durable. An idle sink can report no
    /// room until the next checkpoint, but it still accepts events.
    pub async fn wait_for_room(&mut self) -> Result<(), Error> {
        while !self.sink.has_room() && self.unfinished() > 0 {
            self.wait_for_progress().await?;
        }
        Ok(())
    }

    /// Waits until at most `max_unfinished` submissions remain. Returns the `kept` values of the
    /// submissions that became durable.
    pub async fn wait_until(&mut self, max_unfinished: usize) -> Result<Vec<T>, Error> {
        let mut finished = Vec::new();
        while self.unfinished() > max_unfinished {
            finished.extend(self.wait_for_progress().await?);
        }
        Ok(finished)
    }

    /// See [`Submissions::unfinished`].
    pub fn unfinished(&self) -> usize {
        self.submissions.unfinished()
    }

    /// See [`Submissions::durable`].
    pub fn durable(&self) -> P {
        self.submissions.durable()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_position_waits_for_all_earlier_events() {
        let at = CommitTs::new;
        let mut submissions = Submissions::new(at(5));
        submissions.pass(at(3));
        assert_eq!(submissions.durable(), at(5), "it never falls");
        submissions.add(Ticket(1), at(10), "a");
        submissions.add(Ticket(2), at(20), "b");
        submissions.pass(at(30));
        assert_eq!((submissions.finish(Ticket(1)), submissions.durable()), (vec!["a"], at(10)));
        assert_eq!((submissions.finish(Ticket(2)), submissions.durable()), (vec!["b"], at(30)));
    }
}
