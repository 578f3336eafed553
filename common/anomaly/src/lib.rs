//! Detects likely accidents, for the pump's metric, `reparo activity` and the console.
//!
//! This crate is internal: its items may change in any release.
//!
//! An accident is a DDL that deletes data, or a transaction that deletes or updates far more rows
//! than is *usual* for its table. The usual size is the size of the table's fifth largest delete or
//! update, so a recurring batch job does not count.
//!
//! The [`Detector`] keeps a `ranking` for each table. `statements` recognizes the DDLs, `sample`
//! tracks whether the lost rows are restored, and `accident` describes the results. [`incidents`]
//! groups the transactions and DDLs that belong to one user action.

mod accident;
pub mod damage;
mod detector;
pub mod incidents;
mod narrowing;
mod ranking;
mod sample;
mod statements;
#[cfg(test)]
mod tests;
mod updated_keys;

pub use accident::{Accident, AccidentKind, Undone};
pub use detector::{Detector, deletes_data};
pub use narrowing::{narrowed_columns, narrows};
pub use ranking::{MIN_FACTOR, MIN_ROWS, USUAL_RANK};
pub use sample::definition_bytes;
