//! Reads the binlogs of one or several pumps as one ordered stream, of records or of decoded
//! events.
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
//! The stream returns records only up to the position that every pump has reached. If the pumps
//! capture from TiKV, one for each table is enough, and `mutations` joins their parts of a
//! transaction. Each pump has a part of the memory budget, which its records use until their batch
//! is dropped.
//!
//! The stream itself retries transient errors, such as a lost connection. An error from `next()` is
//! final.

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
