//! `binlogctl console`: web pages that find an accident and take it back.
//!
//! This crate is internal: its items may change in any release.
//!
//! The console reads no binlogs itself. A page turns its address into a request, runs it
//! as reparo would, and shows the result. It writes to no database.
//!
//! - [`health`]: the checks of `binlogctl doctor`, which the page Now shows, too.
//! - `routes`: all pages. Start here.
//! - `access`: who may see them.
//! - `console`: the state that all pages share.
//! - `scope`, `command`: from an address to a request, and to its command for a shell.
//! - `query`: runs a command with progress, and stops it when the browser leaves.
//! - `now`, `when`, `transactions`, `transaction`, `row`, `rescue`, `undo`, `window`: one page
//!   each.
//! - `script`: the download of an undo.
//! - `extent`: the range that a page can read without waiting.
//! - `axis`, `heat_map`, `peaks`, `findings`, `incident`, `groups`, `author`, `changes`, `parts`,
//!   `text`: pieces of the pages.
//! - `settings`, `process`: the command line and the server process.

mod access;
mod author;
mod axis;
mod changes;
mod command;
mod console;
mod extent;
mod findings;
mod groups;
pub mod health;
mod heat_map;
mod incident;
mod now;
mod parts;
mod peaks;
mod process;
mod query;
mod rescue;
mod routes;
mod row;
mod scope;
mod script;
mod settings;
mod text;
mod transaction;
mod transactions;
mod undo;
mod when;
mod window;

pub use process::main;
pub use settings::PROGRAM;
