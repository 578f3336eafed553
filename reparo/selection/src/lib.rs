//! Selects the changes that a command works on.
//!
//! This crate is internal: its items may change in any release.
//!
//! A [`request`] is what the user asks for, whether with reparo's flags or on a console page.
//! [`changed_columns`] is `-changed`, and [`text_search`] is `-find`. [`change_filter`] applies
//! `-txn`, `-where` and `-changed` to each change.

pub mod change_filter;
pub mod changed_columns;
pub mod request;
pub mod text_search;
