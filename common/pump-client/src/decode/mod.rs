//! Decodes records into events, and filters the events.
//!
//! `events` contains the stream, which tracks its progress in a `batch_in_progress`, and returns an
//! `event_batch`. `event_filter` holds the caller's callbacks, and `filter_event` is the standard
//! table filter. `skipped_commits` lists the records that an operator skips, and `skipping` finds
//! the tables that a skip makes suspect.

pub(crate) mod batch_in_progress;
pub(crate) mod event_batch;
pub(crate) mod event_filter;
pub(crate) mod events;
pub(crate) mod filter_event;
pub(crate) mod skipped_commits;
mod skipping;
mod text_sieve;
