//! Runs the parts without I/O together, under random faults and in simulated time.
//!
//! This crate is internal: its items may change in any release.
//!
//! ```text
//! binlogs: TiDB ──► pumps ───────┐            ┌─► drainer ──► destination
//!                                ├─► reader ──┤
//! capture: TiKV ──► replicas ────┘            └─► reparo
//! ```
//!
//! A *schedule* is one run. Its seed decides everything: the cluster, the transactions, the faults,
//! and the order of events. `docs/design/simulation.md` says which code is real, and what is
//! checked.
//!
//! Start reading at `world.rs`. `truth.rs` knows what has committed, and `tests.rs` runs the
//! schedules. Pumps that select different tables have a world of their own, in `sharing`.
#![cfg(test)]

mod binlogs;
mod capture;
mod destination;
mod drainer;
mod event;
mod faults;
mod log;
mod reader;
mod reparo;
mod rows;
mod scheduler;
mod sharing;
mod source;
mod stream;
mod tests;
mod truth;
mod world;
