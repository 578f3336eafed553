//! The drainer: replicates the merged stream of all pumps to a database, to binlog files, or to
//! Kafka.
//!
//! This crate is internal: its items may change in any release.
//!
//! ```text
//! registry ──► pump_discovery ──pumps──► fetch ──batches of events──► apply ──► sink
//!    ▲                                                                  │
//!    └───────────────── heartbeat: state, checkpoint ◄──────────────────┘
//! ```
//!
//! Changes are spread over a changing set of pumps, and must reach the downstream in commit order,
//! with none lost across crashes. The drainer is a two-stage pipeline: `fetch` reads, merges and
//! decodes the next batches while `apply` submits the previous ones to the sink. A bounded queue
//! and a memory budget provide backpressure. The checkpoint covers only events that are durable
//! downstream, and advances even if nothing is committed. A restart resumes from it, and the
//! position that the heartbeat publishes tells the pumps which binlogs to retain.
//! [`Drainer::start`] and [`Drainer::run_until`] show the startup and shutdown order.
//!
//! `fetch` and `apply` are in `replication`, and use the filters and routes of `binlog_filter`.
//! With a relay log, `apply` first writes the events to `relay`. `membership` talks to the
//! registry, and `serving` handles HTTP and gRPC. With `-source`, `binlog_replica_sync` performs replica
//! maintenance: table copies, consistency checks and repair. With `-mysql-addr`,
//! `binlog_mysql_server` serves the MySQL binlog. All tasks share one `context`, which holds the
//! `settings`.
//!
//! In identifiers, *source* and *destination* mean upstream and downstream, a *doubt* flags a
//! suspect table (one that may be inconsistent with the upstream), *set aside* means quarantined,
//! and *first copy* is the initial load.
//!
//! **Invariant:** everything at or below a saved checkpoint has been applied, or skipped because of
//! the configuration or an operator's request.

mod cluster;
mod context;
mod error;
#[cfg(test)]
mod fuzz;
mod membership;
mod metrics;
mod mysql_port;
mod process;
mod reader_state;
mod relay;
mod replica_sync_context;
mod replication;
mod restarts;
mod run;
mod serving;
mod settings;
mod table_moves;

pub use binlog_filter::{FilterRule, MigrateRule, Route, SourceName};
pub use error::Error;
pub use process::main;
pub use relay::RelayError;
pub use restarts::run;
pub use run::Drainer;
pub use settings::config::{
    CheckpointConfig, Config, Destination, Relay, SourceConfig, Syncer, TableName,
};
pub use settings::help::PROGRAM;
