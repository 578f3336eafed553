//! Which changes of a range the user means: by transaction, or by a condition on their rows.

pub(crate) mod change_filter;
pub(crate) mod condition;
pub(crate) mod transaction_id;
pub(crate) mod undo_options;
