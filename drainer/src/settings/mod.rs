//! The drainer's configuration.
//!
//! `config` declares the raw options, and `help` and `help_groups` describe them. `checked`
//! validates them into the `Settings` that the rest of the drainer reads. It delegates the
//! downstream to `destination`, `kafka` and `mysql_binlog`, and `-source` to `source`.

pub(crate) mod checked;
pub(crate) mod config;
pub(crate) mod destination;
pub(crate) mod help;
pub(crate) mod help_groups;
pub(crate) mod kafka;
pub(crate) mod mysql_binlog;
pub(crate) mod source;
