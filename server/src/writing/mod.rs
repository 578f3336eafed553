//! The write path: how changes enter the store, and when they become final.
//!
//! Binlogs arrive through `store_writer`, and TiKV's changes through `capture`. `resolver` and
//! `timestamps` advance the watermark, immediately if there is a `timestamp_request`, and
//! `watermark` then wakes the readers. In the background, `schema_follower` copies the schema
//! history, and `indexer` indexes new records.

pub(crate) mod capture;
pub(crate) mod indexer;
pub(crate) mod resolver;
pub(crate) mod schema_follower;
pub(crate) mod store_writer;
pub(crate) mod timestamp_request;
pub(crate) mod timestamps;
pub(crate) mod watermark;
