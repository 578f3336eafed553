//! Replaces a table with its copy, preserving all objects attached to the table. See
//! docs/design/copying.md.
//!
//! A plain RENAME is not enough, because triggers and foreign keys move with the old table, while
//! grants stay with the name: <https://dev.mysql.com/doc/refman/8.4/en/rename-table.html>.
//!
//! 1. `blueprint` gives the empty copy the table's indexes, `checks` and options. In TiDB,
//!    `tidb_options` chooses these options.
//! 2. `plan` rejects a swap that would lose `triggers` or `foreign_keys`, and otherwise generates
//!    its `steps`.
//! 3. The steps rename the tables and move the triggers. `old_table` does the rest.
//!
//! All of them use a `session`, and read definitions as the server reports them.

mod blueprint;
mod checks;
mod error;
mod foreign_keys;
mod names;
mod old_table;
mod plan;
mod session;

mod steps;
mod tidb_options;
mod triggers;

pub use self::blueprint::{Blueprint, SourceDefinitions};
pub use self::error::SwapError;
pub use self::old_table::SwapReport;
pub use self::plan::{Keep, SwapPlanner};
pub use self::session::SwapSession;
pub use self::steps::{Swap, SwapOutcome};
