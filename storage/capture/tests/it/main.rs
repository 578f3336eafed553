//! Reads the change feed of a fake TiKV, and recordings of a real one. `testing/simulation` has the
//! random schedules.
#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "helpers of tests")]

mod bad_messages;
mod dead_transactions;
mod recordings;
mod stream;
mod support;

/// Runs a test with some random seeds, and prints each. `BINLOG_SEED` repeats a run.
fn with_seeds(count: usize, test: impl Fn(u64)) {
    if let Some(seed) = std::env::var("BINLOG_SEED").ok().and_then(|seed| seed.parse().ok()) {
        return test(seed);
    }
    for _ in 0..count {
        let seed = rand::random();
        println!("to repeat: BINLOG_SEED={seed}");
        test(seed);
    }
}
