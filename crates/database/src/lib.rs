//! Talks to MySQL, MariaDB, TiDB and SQLite. It knows neither binlogs nor events.
//!
//! This crate is internal: its items may change in any release.
//!
//! - [`Session`] runs queries and single statements in a [`Destination`], and takes locks there.
//!   Start here.
//! - [`definitions`] has the typed queries about databases and tables.
//! - [`OwnTable`] is a table in which a program keeps its progress.
//! - [`connection`] is the lower level for servers. It reconnects and retries, and notices lost
//!   commits.
//! - [`names`] and [`literal`] quote. No other code may put a name or a text into a statement.
//! - [`error_class`] says what the error codes of a server mean for a retry.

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
