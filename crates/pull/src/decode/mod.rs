//! Decodes records into events, and filters the events.

pub(crate) mod batch_in_progress;
pub(crate) mod event_batch;
pub(crate) mod event_filter;
pub(crate) mod events;
pub(crate) mod filter_event;
pub(crate) mod skipped_commits;
mod skipping;
