//! Turns the command line into the settings of one command.
//!
//! [`Flags`](crate::Flags) has what the user wrote. An `Invocation` has what all commands take from
//! it: where to read (`origin`), which range and tables, and where to write (`output`). Each
//! command adds its own flags to that.
//!
//! The flags that select changes become a [`binlog_recovery::Request`], as the console's pages do.

mod backup;
mod drill;
mod invocation;
mod log;
mod origin;
mod output;
mod reports;
mod restore;
mod selection;
mod table_copy;
mod task;
mod undo;
mod values;
mod window;

pub use log::LogSettings;
pub(crate) use restore::RunOptions;
pub use task::Task;
pub use window::{WindowSettings, window};
