//! Turns the command line into the settings of one command.
//!
//! [`Flags`](crate::Flags) holds the raw input. `invocation` extracts what all commands need: where
//! to read (`origin`), which range and tables (`selection`), and where to write (`output`). `task`
//! then calls the command's module, such as `undo`, which adds the command's own flags.
//!
//! The flags that select changes become a [`binlog_selection::request::Request`], which the console uses
//! too. `run_options` holds the options that are not part of a task, and `inheritance` determines
//! the flags of suggested commands.

mod backup;
mod drill;
mod inheritance;
mod invocation;
mod log;
mod origin;
mod output;
mod relative_times;
mod reports;
pub(crate) mod rescue;
mod restore;
mod run_options;
mod selection;
mod table_copy;
mod task;
mod undo;
mod values;
mod window;

pub use inheritance::inherited_flags;
pub use log::LogSettings;
pub(crate) use output::MYSQL_PORT;
pub(crate) use run_options::RunOptions;
pub use task::Task;
pub use window::{WindowSettings, window};
