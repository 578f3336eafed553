//! Ranges that are read from real stores.
#![expect(clippy::unwrap_used, reason = "a step that fails, fails the test")]

mod archives;
mod counting;
mod stores;
mod tikv;
