//! Tests the store through its public API.
#![expect(clippy::unwrap_used, reason = "a step that fails, fails the test")]

mod backlog;
mod capture;
mod corruption;
mod crash;
mod failures;
mod fixture;
mod freeing;
mod gaps;
mod gc;
mod large_prewrites;
mod lookup;
mod model;
mod opening;
mod powerloss;
mod schema;
mod support;
mod waiting;
mod watermark;
mod writes;
