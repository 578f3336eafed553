//! Declares and validates the pump's configuration.
//!
//! `config` declares the flags and the configuration file options. `flags` and `groups` arrange
//! them in the help text. `checked` parses the raw values into the `Settings` that the other
//! modules use.

pub(crate) mod checked;
pub(crate) mod config;
pub(crate) mod flags;
mod groups;
