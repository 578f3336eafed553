//! What reports suggest as the next step: a command of reparo, or a statement for TiDB.
//!
//! `suggestions` makes a request for each step. `shell` writes it as a command, with the
//! `common_flags` of the report. `flashback` has the statements for a `loss`.

pub(crate) mod common_flags;
pub(crate) mod flashback;
pub(crate) mod loss;
pub(crate) mod shell;
pub(crate) mod suggestions;
