//! `binlogctl console`: a web UI for finding an accident and preparing its undo.
//!
//! This crate is internal: its items may change in any release.
//!
//! The console has no binlog reader of its own. Each page converts its URL into a request, runs it
//! through the same tasks as reparo, and renders the result. The console never writes to a
//! database; it shows the command that would.
//!
//! - [`health`]: the checks of `binlogctl doctor`, which also appear on the "Now" page.
//! - `routes`: all pages. Start here.
//! - `access`: access control.
//! - `console`: the state that all pages share.
//! - `scope`, `command`: convert a URL to a request, and the request to a shell command.
//! - `query`: runs a command with progress reporting, and cancels it when the browser disconnects.
//! - `now`, `when`, `transactions`, `transaction`, `row`, `rescue`, `undo`, `window`: one page
//!   each.
//! - `script`: downloads an undo as a SQL script.
//! - `extent`: the range that a page can read without waiting.
//! - `axis`, `heat_map`, `peaks`, `findings`, `incident`, `groups`, `author`, `changes`, `parts`,
//!   `text`: page components.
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
