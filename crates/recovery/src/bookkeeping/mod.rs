//! The state that reparo keeps in a destination. `own_tables` defines its tables and locks.
//! `action_log` reads and writes the table that records who ran which command.

pub(crate) mod action_log;
pub(crate) mod own_tables;
