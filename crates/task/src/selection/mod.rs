//! Which changes of a range the user means: by transaction, or by a condition on their rows.
//!
//! `transaction_id` parses `-txn`, `changed_columns` parses `-changed`, and `condition` evaluates
//! `-where`. `change_filter` applies them to each change. `undo_options` can narrow an undo to
//! columns, or extend it to dependents. `cascades` finds the rows that foreign keys changed with
//! the selected ones, and `own_undo` recognises the transactions of an undo.

pub mod cascades;
pub mod change_filter;
pub mod changed_columns;
pub mod condition;
pub mod own_undo;
pub mod transaction_id;
pub mod undo_options;
