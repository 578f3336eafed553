//! `reparo` without a subcommand: restores a range into a database, or writes it as text.
//!
//! The state of the restore is persisted downstream, so rerunning the command resumes it after a
//! crash ([`state`]).
//!
//! Start reading at `run`, which performs the following steps. `plan` is its dry run.
//!
//! 1. `state` decides whether to start or resume, based on the row that `table` stores.
//!    `repetition` detects a restore that has already completed.
//! 2. `preflight` scans the range: `requirements` checks that no table is missing, and `live` that
//!    no live data would be overwritten. Meanwhile, `range_start` buffers the first rows.
//! 3. `destination` writes the events as text, or passes them to `database`, where `net_writer`
//!    reduces them to one write per row and `sink_queue` submits them.
//! 4. `foreign_keys` drops the foreign keys of renamed copies in the upstream cluster.
//!
//! `load` loads a full backup before these steps. `next_ddl` and `without_stop` implement the rules
//! for a restore without an explicit end position.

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
