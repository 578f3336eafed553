//! The state that reparo keeps in a destination. `own_tables` defines the shared tables and lock.
//! `action_log` reads and writes the table that records who ran which command.

pub mod action_log;
pub mod own_tables;
