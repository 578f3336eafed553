//! Change data capture (CDC) from TiKV: converts TiKV's change feed into records.
//!
//! TiDB 8.4 and later do not send binlogs. A pump in capture mode instead subscribes to the change
//! feed, and builds the same records from it, so that consumers work as they do in binlog mode. The
//! feed delivers prewrites and commits of individual keys, per region and without transaction
//! boundaries. The capture pairs them up, buffers them until the resolved timestamp of every region
//! has reached their commit_ts, and encodes each transaction with the schema in effect at that
//! time.
//!
//! This crate is internal: its items may change in any release.
//!
//! [`Capture`] returns the records in batches, and [`BatchWriter`] stores them. A capture has three
//! parts:
//!
//! - [`ChangeFeed`] turns TiKV's messages into committed changes, in order. `coverage` decides
//!   which regions to subscribe to, `matching` pairs prewrites with commits, and `assembly` sorts
//!   the changes by transaction.
//! - `recorder` converts the changes to records. `schema` tracks the tables and DDL jobs for it.
//! - `subscriber` does all I/O with PD and TiKV. [`resolve_locks`] resolves the transactions that
//!   dead TiDB servers have left open.
//!
//! `docs/design/capture.md` explains why no change is lost.

mod assembly;
mod batch_writer;
mod capture;
mod change;
mod change_feed;
mod coverage;
mod error;
mod key_range;
mod lock_resolver;
mod locks;
mod matching;
mod message;
mod recorder;
mod schema;
mod spool;
mod store_stream;
mod stores;
mod subscriber;

#[doc(hidden)]
pub mod internals;

pub use batch_writer::{BatchWriter, newest_objects, schema_entry};
pub use capture::{Capture, ranges_of_tables};
pub use change::{Change, Images};
pub use change_feed::{ChangeFeed, MemoryLimit};
pub use coverage::{Action, Region, Request};
pub use error::Error;
pub use key_range::{KeyRange, everything};
pub use lock_resolver::resolve_locks;
pub use locks::{
    AsyncCommit, Lock, LockResolution, Outcome, PrimaryStatus, Question, SecondaryStatus,
};
pub use message::FeedMessage;
pub use recorder::Batch;
pub use schema::Reach;
pub use store_stream::{Method, StoreStream};
pub use stores::{CrashRisk, check_stores};
