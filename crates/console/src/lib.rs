//! `binlogctl console`: web pages that find an accident and take it back.
//!
//! The console reads no binlogs itself. A page turns its address into the flags of a reparo command, runs the command
//! through reparo's library, and shows the result. It writes to no database.
//!
//! - `routes`: all pages. Start here.
//! - `access`: who may see them.
//! - `console`: the state that all pages share.

mod access;
mod console;
mod now;
mod process;
mod routes;
mod settings;

pub use process::main;
pub use settings::PROGRAM;
