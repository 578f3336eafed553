//! Stores the binlogs of a pump in RocksDB, and returns them in commit order.
//!
//! A [`Store`] accepts prewrites, commits and rollbacks in any order, and matches them by start_ts.
//! Readers get the committed transactions as records, in order of (commit_ts, start_ts). They see
//! the records up to the [watermark](Store::watermark): no record at or below it can still arrive.
//!
//! The store treats payloads as bytes. It knows nothing about rows, schemas, gRPC or SQL.
//!
//! ```
//! use binlog_storage::{Commit, Options, Prewrite, Store, Write};
//! use binlog_types::{ClusterId, CommitTs, NodeId, Range, SchemaVersion, StartTs, SystemClock};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! # let key = "key".into();
//! # let payload = "rows".into();
//! # let extra = "".into();
//! let options = Options::new(ClusterId(1), NodeId::new("pump-1")?, SystemClock::handle());
//! let store = Store::open(dir.path(), options)?;
//!
//! let start_ts = StartTs::new(100);
//! let commit_ts = CommitTs::new(105);
//! let schema_version = SchemaVersion(1);
//! store.write(Write::Prewrite(Prewrite { start_ts, schema_version, ddl: false, key, payload }))?;
//! store.write(Write::Commit(Commit { start_ts, commit_ts, extra }))?;
//!
//! // The watermark moves to a timestamp of the oracle if all earlier transactions have an outcome.
//! store.offer_ts(CommitTs::new(110));
//! futures::executor::block_on(store.watermark_reaches(commit_ts))?;
//!
//! let mut scan = store.scan(Range { after: CommitTs::ZERO, through: commit_ts })?;
//! let records = scan.next_batch(1 << 20)?;
//! assert_eq!(records[0].payload, "rows");
//! # Ok(())
//! # }
//! ```
//!
//! `examples/store.rs` is a complete program that embeds the store.
//!
//! # Guarantees
//!
//! - An acknowledged write survives a power failure, unless [`Options::sync`] is off.
//! - Records at or below the watermark never change, until GC deletes them. Reading a purged range
//!   fails with [`Error::Purged`].
//! - If records are missing, [`Store::gaps`] names the range.
//! - After a durable write has failed, the store refuses writes until it is opened again. Reads
//!   still work.
//!
//! # Captured records
//!
//! Instead of binlogs, a store can contain records that the pump captures from TiKV: see
//! [`Store::switch_to_capture`] and [`CaptureWriter`]. Captured records arrive complete and in
//! order. They are not synced individually, because the pump can capture them again after a crash.
//!
//! # On the disk
//!
//! | column family | content |
//! |---|---|
//! | `bundle` | the small prewrites and the commits of a batch, in one compressed entry |
//! | `pending` | prewrites of 8 KiB or more, in compressed fragments |
//! | `commit` | commit markers that are not in a bundle |
//! | `log` | records |
//! | `schema` | the schema history |
//! | `meta` | watermark, safe point (all up to it is purged), identity of the store, some of the gaps |
//! | `default` | a copy of `meta`, for readers |
//!
//! The store writes each payload about twice: to the write-ahead log with its prewrite, and to a
//! file of `log` with its record. Most prewrites are deleted before their memtable is flushed.
//!
//! # Where to start reading
//!
//! - `write/mod.rs`: how a batch is stored.
//! - `write/flusher.rs`: why no acknowledged commit is lost.
//! - `pairing/mod.rs`: why the watermark is right.
//! - `recovery/mod.rs`: what happens after a crash.
//! - `capture.rs`: how captured records are stored.
//! - `format/mod.rs`: the bytes of keys and values.

mod error;
mod failpoint;
mod observer;
mod options;
mod record;
mod store;

mod format;
#[allow(missing_docs, reason = "public only through `internals`")]
mod pairing;
mod read;
mod recovery;
mod rocks;
mod write;

mod callbacks;
mod capture;
mod gc;
mod health;
mod identity;
mod metrics;
mod schema;
mod shared;
mod stored_gaps;

#[doc(hidden)]
pub mod internals;

pub use callbacks::WatermarkGuard;
pub use capture::CaptureWriter;
pub use error::{Error, ErrorKind};
pub use failpoint::{FailHook, FailPoint, FailPoints};
pub use observer::{BatchObserver, BatchReport};
pub use options::{Options, Tuning};
pub use read::scan::Scan;
pub use read::verify::VerifyReport;
pub use record::{
    Commit, CorruptRange, LookupResult, Prewrite, SchemaEntry, SchemaId, SchemaRelevance,
    Unresolved, Write, WriteCallback, WriteResult,
};
pub use store::{ImportedRecords, Origin, Store};
