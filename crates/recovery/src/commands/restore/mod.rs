//! `reparo` without a command: restores a range into a database, or writes it as text.
//!
//! The destination database remembers the restore, so the same command resumes it after a crash
//! ([`state`]).

pub(crate) mod database;
pub(crate) mod destination;
mod foreign_keys;
pub(crate) mod live;
pub(crate) mod load;
mod net_writer;
pub(crate) mod next_ddl;
pub(crate) mod plan;
mod range_start;
mod repetition;
pub(crate) mod requirements;
pub(crate) mod run;
pub(crate) mod settings;
mod sink_queue;
pub(crate) mod state;
pub(crate) mod table;
pub(crate) mod without_stop;
