//! The state that reparo keeps in a destination. `own_tables` defines the shared tables and lock.
//! `action_log` reads and writes the table that records who ran which command. An entry can
//! have a `time_base`.

pub mod action_log;
pub mod own_tables;
pub mod time_base;
