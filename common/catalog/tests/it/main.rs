//! Decodes captured binlogs of a real TiDB, and compares the tables that they produce.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "helpers of tests")]

mod captures;
mod fuzz;
mod replay;
mod restart;
mod typed;
