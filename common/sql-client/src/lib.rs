//! The client layer for MySQL, MariaDB, TiDB and SQLite. It knows nothing about binlogs or events.
//!
//! This crate is internal: its items may change in any release.
//!
//! Every component that accesses a database needs the same session settings, quoting and error
//! handling, and has to cope with the differences between these systems. This crate implements them
//! in one place.
//!
//! - [`Session`] runs queries and individual statements against a [`Destination`], and takes locks
//!   there. Start here.
//! - [`definitions`] contains the typed metadata queries for databases and tables.
//! - [`OwnTable`] is a state table in which a program persists its progress.
//! - [`connection`] is the lower-level interface for servers. It reconnects, retries, and detects
//!   lost commits.
//! - [`names`] and [`literal`] quote identifiers and values. No other code may interpolate an
//!   identifier or a string into a statement.
//! - [`error_class`] classifies server error codes by whether and how to retry.

mod changed_values;
pub mod connection;
pub mod definitions;
pub mod describe;
mod destination;
mod error;
pub mod error_class;
mod grants;
mod kind;
pub mod literal;
mod lock;
pub mod names;
pub mod opening;
mod own_table;
mod packet;
mod process_list;
pub mod server_identity;
mod session;
pub mod shown_literals;
pub mod shown_table;
mod spare_password;
mod statement_observer;
mod time_limit;
mod views;
mod watchdog;
pub mod writer;

pub use destination::{Destination, MySqlDestination};
pub use error::{Error, shorten_sql};
pub use grants::Grants;
pub use kind::{DbKind, VERSION};
pub use lock::{MAX_IDLE_SECONDS, lock_file};
pub use own_table::OwnTable;
pub use process_list::SessionId;
pub use session::{Session, StatementOutcome};
pub use spare_password::SparePassword;
pub use statement_observer::{NotApplied, StatementKind, StatementObserver};
pub use watchdog::Watchdog;
