//! Decodes records into events, and filters the events.
//!
//! `events` has the stream. It keeps its place in a `batch_in_progress`, and returns an
//! `event_batch`. `event_filter` holds the caller's callbacks, and `filter_event` is the usual
//! filter by tables. `skipped_commits` lists the records that an operator skips, and `skipping`
//! finds the tables that a skip puts in doubt.

pub(crate) mod batch_in_progress;
pub(crate) mod event_batch;
pub(crate) mod event_filter;
pub(crate) mod events;
pub(crate) mod filter_event;
pub(crate) mod skipped_commits;
mod skipping;
mod text_sieve;
