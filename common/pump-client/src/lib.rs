//! Reads the binlogs of one or several pumps as one stream of records or decoded events, in commit
//! order.
//!
//! This crate is internal: its items may change in any release.
//!
//! ```text
//! pump A ── task ──► inbox ─┐
//! pump B ── task ──► inbox ─┼► Merge ──► MergedStream ──► Interpreter + filter ──► EventStream
//! pump C ── task ──► inbox ─┘                                  ▲ SchemaFetcher
//! ```
//!
//! `pump` receives the records of each pump, `merge` orders them, and `stream` connects the two.
//! `decode` turns the records into events, with the table definitions from `schema_history`.
//!
//! In binlog mode, any pump may hold any transaction, so the stream returns records only up to the
//! position that every pump has reached. In capture mode, one pump per table is enough, and
//! `mutations` joins the parts of a transaction that come from different pumps.
//!
//! Each pump has its own share of the memory budget, which its records occupy until their batch is
//! dropped. A single shared budget could deadlock, because a fast pump could fill it with records
//! that are waiting for a slow one.
//!
//! The stream itself retries transient errors, such as a lost connection. An error from `next()` is
//! final, except as described at `MergedStream::next`.

mod decode;
mod error;
mod merge;
mod mutations;
mod pump;
mod reader_state;
mod receive_observer;
mod record;
mod schema_history;
mod status;
mod stream;

#[doc(hidden)]
pub mod internals;

pub use decode::event_batch::EventBatch;
pub use decode::event_filter::EventFilter;
pub use decode::events::EventStream;
pub use decode::filter_event::filter_event;
pub use decode::skipped_commits::SkippedCommits;
pub use error::Error;
pub use pump::client::{PumpClient, ScanStream};
pub use pump::connect::ConnectOptions;
pub use pump::feed::{Feed, FeedMember};
pub use pump::member::{Member, MemberStatus};
pub use reader_state::{KnownGaps, LastSeenStore, ReaderState};
pub use receive_observer::ReceiveObserver;
pub use record::{Record, RecordBatch};
pub use schema_history::fetcher::{SchemaFetcher, SchemaSource};
pub use schema_history::start::SchemaStart;
pub use schema_history::tikv::TikvSchema;
pub use schema_history::unite::{HistoryPart, keep_oldest_snapshot, unite_schemas};
pub use status::StreamStatus;
pub use stream::{MergedStream, StreamOptions};
