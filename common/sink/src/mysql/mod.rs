//! The backend for MySQL, MariaDB and TiDB.
//!
//! `sink` plans jobs from events, and `work` builds and runs their statements. `session` tracks the
//! server's properties and table definitions. `tables` persists the state needed for a restart.
//! `unfinished` retains events until they are durable, so that `reapply` can replay them if a
//! column disappears.
//!
//! `rows` plans the row changes for `sink`, and `whole` combines them when transaction atomicity
//! must be preserved.

mod reapply;
mod rows;
pub(crate) mod session;
pub(crate) mod sink;
pub(crate) mod tables;
mod unfinished;
mod whole;
pub(crate) mod work;
