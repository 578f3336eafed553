//! Reads a range of binlogs for a command.
//!
//! `read_events` passes each event to the command, maintains the `counts`, and advances the
//! `progress_bar`. `summary` describes the range at the end. `producer` moves blocking work to a
//! separate thread. `uncertain_tables` matches the stream's suspect flags against the selected
//! changes.

pub mod counts;
pub mod producer;
pub mod progress_bar;
pub mod read_events;
pub mod summary;
pub mod uncertain_tables;
