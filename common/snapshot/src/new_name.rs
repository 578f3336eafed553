//! Maps upstream database names to downstream ones, for reparo's table copies and backup loads.

use std::sync::Arc;

/// Returns the new name of a database. `None`: it keeps its name.
pub type NewName<'a> = &'a (dyn Fn(&str) -> Option<Arc<str>> + Sync);

/// The name that `database` has in the destination.
pub(crate) fn renamed(new_name: NewName<'_>, database: &str) -> String {
    new_name(database).as_deref().unwrap_or(database).to_owned()
}
