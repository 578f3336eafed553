//! Which changes of a range the user means: by transaction, or by a condition on their rows.
//!
//! `transaction_id` parses `-txn`, and `condition` evaluates `-where`. `change_filter` applies both
//! to each change. `undo_options` can narrow an undo to columns, or extend it to dependents.

pub(crate) mod change_filter;
pub(crate) mod condition;
pub(crate) mod transaction_id;
pub(crate) mod undo_options;
