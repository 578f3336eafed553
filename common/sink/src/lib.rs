//! Applies transactions and schema changes to a database or to binlog files with exactly-once
//! semantics, or writes them to Kafka with at-least-once semantics.
//!
//! This crate is internal: its items may change in any release.
//!
//! A [`Sink`] receives the events of the stream in order. It does not read or filter binlogs. A
//! [`SinkQueue`] feeds it, and tracks the position up to which everything is durable.
//!
//! The checkpoint trails the applied changes, so some events are replayed after a crash. Each kind
//! of event is written in a way that makes this replay harmless:
//!
//! - Changes to a table with a key are merged into net changes: each row is either deleted or *put*
//!   (inserted or replaced). They are written over several connections, with idempotent multi-row
//!   statements.
//! - Changes to keyless tables are not idempotent, so they are written serially, and each
//!   transaction also saves the row progress.
//! - A DDL waits for earlier changes to its tables. An intent row records each of its statements,
//!   so that a restart after a crash reruns only what is necessary.
//!
//! ```text
//!         ┌─ keyed rows: net changes ─► deletes, then puts ─┐
//! events ─┼─ keyless rows: in order, with row progress ─────┼─► scheduler ─► N connections
//!         └─ DDL: statements, each recorded ────────────────┘
//! ```
//!
//! A job waits only for earlier jobs that share a conflict key or a table with it, and jobs for
//! keyless tables run serially. There is no barrier between batches: events from different calls to
//! [`Sink::submit`] may be applied concurrently.
//!
//! `sink` dispatches each call to one of four backends: `mysql`, `sqlite`, `files` (which also
//! writes [`mysql_binlog`]) or `topic`. The backends share the planning code in `ddl`, `dml` and
//! `sql`. `table_mapper` prepares events that arrive without table definitions. `doubts` tracks the
//! suspect tables, which may be inconsistent with the upstream.

pub mod bulk;
mod checkpoint;
mod ddl;
mod dml;
mod doubts;
mod error;
mod file_ages;
mod file_doubts;
mod file_writer;
mod files;
mod mysql;
pub mod mysql_binlog;
mod options;
mod position;
mod queue;
mod refusal;
mod restored_tables;
pub mod row_counts;
pub mod row_sql;
pub mod saved_tables;
mod schedule;
mod sink;
mod sql;
mod sqlite;
mod state_tables;
mod table_mapper;
mod temporary_checkpoint;
mod topic;
mod warn_once;

#[doc(hidden)]
pub mod internals;

pub use binlog_formats::files::UploadOptions;
// The settings of reparo's library have these types, and its users name them here.
pub use binlog_sql_client::{Destination, MySqlDestination};
pub use checkpoint::checkpoint_of_row;
pub use ddl::existing_table::existing_table_doubt;
pub use ddl::partition::definition::partition_clause_with;
pub use ddl::partition::misplaced_row_queries;
pub use ddl::recycle_bin::RecycleBin;
pub use ddl::scope::DdlScope;
pub use ddl::statement_text::with_ttl_off;
pub use ddl::tidb_column_definition;
pub use ddl::views_and_sequences::{Definer, create_view_or_sequence};
pub use doubts::Doubts;
pub use error::{Error, ErrorLocation};
pub use files::FileDestination;
pub use mysql::tables::loopback::{LOOPBACK_MARK_SCHEMA, LOOPBACK_MARK_TABLE};
pub use options::{ChangeFilter, LoopbackMarks, SinkOptions};
pub use position::Checkpoint;
pub use queue::{Position, SinkQueue, Submissions};
pub use restored_tables::{FOR_DDL_UNDO, RestoredTables};
pub use sink::{Sink, Ticket};
pub use sql::fingerprints::Fingerprints;
pub use sql::generated::{refresh_zoned_values, zoned_columns};
pub use sql::pattern::{RowPattern, ValueDigest};
pub use sql::render::{BEGIN_SQL, SESSION_SQL, SqlDialect, render_ddl_sql, render_dml_sql};
pub use state_tables::is_state_table;
pub use table_mapper::TableMapper;
pub use table_mapper::error::MapperError;
pub use temporary_checkpoint::TemporaryCheckpoint;
pub use topic::TopicDestination;
