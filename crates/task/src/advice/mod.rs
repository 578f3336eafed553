//! What reports suggest as the next step: a command of reparo, or a statement for TiDB.
//!
//! `suggestions` makes a request for each step. `shell` formats the request as a command line, and
//! adds the `common_flags` of the report, which include the program's `inherited_flags`.
//! `flashback` suggests SQL statements that recover a `loss`: data that a DDL has removed.
//! `missing_binlogs` advises the commands that cannot skip any.

pub mod common_flags;
pub mod flashback;
pub mod inherited_flags;
pub mod loss;
pub mod missing_binlogs;
pub mod shell;
pub mod suggestions;
