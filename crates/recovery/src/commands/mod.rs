//! One module for each command of reparo. Each takes typed settings, and returns a typed report.
//!
//! Some commands build on others. `drill` runs `restore` and then `prove`, which implements
//! `reparo check`. `table_copy` applies a plan of `undo` to its copies. `diff` and `prove` use the
//! code of `undo` to track tables across DDLs.

pub(crate) mod activity;
pub(crate) mod backup;
pub(crate) mod diff;
pub(crate) mod drill;
pub(crate) mod look;
pub(crate) mod prove;
pub(crate) mod requests;
pub(crate) mod restore;
pub(crate) mod table_copy;
pub(crate) mod undo;
pub(crate) mod undo_ddl;
pub(crate) mod window;
