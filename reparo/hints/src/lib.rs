//! Hints in reports: the reparo command or TiDB statement to run next.
//!
//! This crate is internal: its items may change in any release.
//!
//! [`suggestions`] builds a request for each step. [`shell`] formats the request as a command line
//! and adds the report's [`common_flags`]. [`flashback`] suggests SQL statements that recover a
//! [`loss`], which is data that a DDL has removed. [`missing_binlogs`] has the hints for commands
//! that cannot tolerate gaps.

pub mod common_flags;
pub mod flashback;
pub mod loss;
pub mod missing_binlogs;
pub mod shell;
pub mod suggestions;
