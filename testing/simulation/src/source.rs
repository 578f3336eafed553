//! A source cluster with its pumps.

use std::time::Duration;

use crate::event::Event;
use crate::log::Log;
use crate::scheduler::Scheduler;
use crate::truth::Truth;

/// Commits transactions, and tells the truth about them. Ends the faults when it has begun the last
/// transaction.
pub(crate) trait Source {
    fn handle(&mut self, event: Event, scheduler: &mut Scheduler, truth: &mut Truth);

    /// The longest time for which a fault can hold back a pump after the faults have ended.
    fn longest_wait(&self) -> Duration;

    fn pump_count(&self) -> usize;

    /// Whether each pump has all transactions.
    fn has_replicas(&self) -> bool;

    /// `None`: the pump is down.
    fn log(&self, pump: usize) -> Option<&Log>;

    /// Whether all transactions have ended, and all pumps run and have passed them.
    fn is_finished(&self, truth: &Truth) -> bool;

    /// Compares the pumps with the truth, at the end of a schedule.
    fn check(&self, truth: &Truth);
}
