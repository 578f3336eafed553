//! Selects changes within a range, by transaction or by a condition on their rows.
//!
//! `transaction_id` parses `-txn`, `changed_columns` parses `-changed`, and `condition` evaluates
//! `-where`. `change_filter` applies them to each change. `text_search` is `-find`.

pub mod change_filter;
pub mod changed_columns;
pub mod condition;
pub mod text_search;
pub mod transaction_id;
