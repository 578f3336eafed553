//! Declares and validates the pump's settings.
//!
//! `config` declares the flags and the keys of the configuration file. `flags` and `groups` arrange
//! them in the help. `checked` parses the raw values into the `Settings` that the other modules
//! use.

pub(crate) mod checked;
pub(crate) mod config;
pub(crate) mod flags;
mod groups;
