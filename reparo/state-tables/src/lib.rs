//! The state that reparo persists downstream. `own_tables` defines the shared state tables and the
//! lock. `action_log` reads and writes the audit log of commands, whose entries can carry a
//! `time_base`.

pub mod action_log;
pub mod own_tables;
pub mod time_base;
