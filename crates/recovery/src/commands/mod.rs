//! One module for each command of reparo. Each takes typed settings, and returns a typed report.

pub(crate) mod activity;
pub(crate) mod backup;
pub(crate) mod diff;
pub(crate) mod drill;
pub(crate) mod look;
pub(crate) mod prove;
pub(crate) mod restore;
pub(crate) mod table_copy;
pub(crate) mod undo;
pub(crate) mod window;
