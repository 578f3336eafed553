//! A synthetic banking workload that writes binlogs to the pumps of an embedded cluster as TiDB
//! would, so that pumps and their consumers can be exercised without a TiDB cluster.
//!
//! This crate is internal: its items may change in any release.
//!
//! The bank has three tables: accounts (with an integer key), transfers (with an auto-increment
//! key) and audit (keyless, with duplicate rows). Several sessions write to all pumps at once, in
//! TiDB's order: the prewrite binlog, the commit timestamp, the commit binlog. Some transactions
//! roll back.
//!
//! An in-memory model tracks the rows that a downstream must contain after applying the binlogs,
//! with a digest of each table ([`Snapshot`]). What a session writes depends only on the seed, not
//! on the other sessions.
//!
//! ```text
//! Workload ── create_schema, run, delete_all, drop_database, snapshot
//!   ├─ schema    TiDB's JSON of databases, tables and DDL jobs
//!   ├─ session   chooses the next transaction of a connection
//!   ├─ executor  sends a transaction: prewrite binlog, then commit or rollback
//!   ├─ pumps     gRPC clients of all pumps
//!   └─ model     the expected rows, and their digests
//! ```

mod digest;
mod error;
mod executor;
mod model;
mod pumps;
mod schema;
mod session;
mod workload;

pub use digest::{RowHasher, TableDigest};
pub use error::Error;
pub use model::Snapshot;
pub use session::MAX_SESSIONS;
pub use workload::{Deletion, Limit, Options, Progress, Workload};
