//! `reparo` without a command: restores a range into a database, or writes it as text.
//!
//! The destination database remembers the restore, so the same command resumes it after a crash
//! ([`state`]).
//!
//! Start at `run`, which takes these steps. `plan` is its dry run.
//!
//! 1. `state` decides whether to start or to resume, from the row that `table` stores. `repetition`
//!    detects a restore that is already complete.
//! 2. `preflight` reads the range: `requirements` checks that no table is missing, and `live` that
//!    no live data would be overwritten. Meanwhile, `range_start` buffers the first rows.
//! 3. `destination` writes the events as text, or passes them to `database`. There, `net_writer`
//!    reduces them to one write per row, and `sink_queue` submits them.
//! 4. `foreign_keys` drops the foreign keys of renamed copies in the source cluster.
//!
//! `load` loads a full backup before these steps. `next_ddl` and `without_stop` have the rules for
//! a restore without an explicit end.

pub(crate) mod database;
pub(crate) mod destination;
#[cfg(test)]
mod file_doubt_tests;
mod foreign_keys;
pub(crate) mod live;
pub(crate) mod load;
mod net_writer;
pub(crate) mod next_ddl;
pub(crate) mod plan;
mod preflight;
mod range_start;
mod repetition;
pub(crate) mod requirements;
pub(crate) mod run;
pub(crate) mod settings;
mod sink_queue;
pub(crate) mod state;
pub(crate) mod table;
#[cfg(test)]
mod text_tests;
pub(crate) mod without_stop;
