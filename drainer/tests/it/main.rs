//! Tests of the drainer, most of them with real pumps and a SQLite file.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod disk_faults;
mod first_start;
mod kafka;
mod large;
mod original;
mod page;
mod program;
mod replicate;
mod selection;
mod site;
mod skip;
mod stop;
mod supervision;
