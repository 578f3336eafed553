//! The state that reparo's commands persist downstream.
//!
//! This crate is internal: its items may change in any release.
//!
//! [`own_tables`] defines the shared state tables and the lock. [`action_log`] reads and writes the
//! audit log of commands, whose entries can carry a [`time_base`].

pub mod action_log;
pub mod own_tables;
pub mod time_base;
