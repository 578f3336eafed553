//! The model of row changes that row undo, DDL undo and the rescue share. It accesses no server.
//!
//! This crate is internal: its items may change in any release.
//!
//! - **Row identity.** [`row_keys`] gives each row a key that is stable across DDLs,
//!   [`split_updates`] pairs the delete and the insert of a key update, and [`unique_values`] hashes
//!   the values that a row holds in unique indexes.
//! - **The effect of a DDL on earlier row images.** [`successors`] maps columns, [`type_change`]
//!   converts values, [`partitions`] finds the rows of lost partitions, and [`fit`] checks that a
//!   value fits its column. [`uncertain_tables`] tracks writes whose effect had to be guessed.
//! - **Writes.** A [`guarded_change`] applies only if its row has the expected values. A
//!   [`side_table`] stages the rows that a DDL undo restores.

pub mod fit;
pub mod guarded_change;
pub mod partitions;
pub mod row_keys;
pub mod side_table;
pub mod split_updates;
pub mod successors;
pub mod type_change;
pub mod uncertain_tables;
pub mod unique_values;
