//! Writes to MySQL, MariaDB and TiDB.
//!
//! `sink` plans jobs from events, and `work` builds and runs their statements. `session` knows the
//! server and its table definitions. `tables` saves what a restart needs. `unfinished` keeps events
//! until they are durable, so that `reapply` can retry them if a column disappears.
//!
//! `rows` plans the row changes for `sink`, and `whole` joins them if transactions must stay whole.

mod reapply;
mod rows;
pub(crate) mod session;
pub(crate) mod sink;
pub(crate) mod tables;
mod unfinished;
mod whole;
pub(crate) mod work;
