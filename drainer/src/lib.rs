//! The drainer: replicates the merged stream of all pumps into a database, into binlog files, or to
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
//! `fetch` reads, merges and decodes the next batches while `apply` hands the previous ones to the
//! sink. The checkpoint covers only events that are durable in the destination. It advances even if
//! nothing is committed. [`Drainer::start`] and [`Drainer::run_until`] show the order of starting
//! and stopping.
//!
//! `fetch` and `apply` are in `replication`, and use the filters and routes of `binlog_selection`.
//! With a relay log, `apply` first writes the events to `relay`. `membership` talks to the
//! registry, and `serving` answers HTTP and gRPC. With `-source`, `binlog_upkeep` copies and
//! compares tables. With `-mysql-addr`, `binlog_mysql_server` serves MySQL's binlog. All tasks
//! share one `context`, which has the `settings`.
//!
//! **Invariant:** everything at or below a saved checkpoint was applied, or skipped because a
//! setting or an operator says so.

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
mod replication;
mod restarts;
mod run;
mod serving;
mod settings;
mod upkeep_context;

pub use binlog_selection::{FilterRule, MigrateRule, Route, SourceName};
pub use error::Error;
pub use process::main;
pub use relay::RelayError;
pub use restarts::run;
pub use run::Drainer;
pub use settings::config::{
    CheckpointConfig, Config, Destination, Relay, SourceConfig, Syncer, TableName,
};
pub use settings::help::PROGRAM;
