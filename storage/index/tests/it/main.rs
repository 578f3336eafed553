//! Compares scans with the index with scans of everything.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]
#![expect(clippy::print_stdout, reason = "seeds are shown when a test fails")]

mod counts;
mod files;
mod lookups;
mod random_log;
mod reader;
mod rows;
