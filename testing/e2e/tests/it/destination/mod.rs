//! Faults of the destination, while the drainer runs. It retries, or stops with a reason.

mod failover;
mod full_disk;
mod refusals;
mod setup;
