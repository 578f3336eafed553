//! Reads a table range by range, or by key, in TiDB, MySQL, MariaDB and SQLite.
//!
//! - [`Walk`] splits a table into pages by keyset pagination. A [`Bound`] is the boundary between
//!   two pages.
//! - [`Lookup`] looks up rows by key.
//! - [`AllRows`] reads a whole table.
//! - [`Side`] is the connection that they use, and [`RawRow`] is what they return.
//!
//! Only the database compares keys, so this module is independent of collations.

mod all_rows;
mod bound;
mod count;
mod json_types;
mod key;
mod lookup;
mod scan;
mod side;
#[cfg(test)]
mod tests;
mod walk;

pub(crate) use self::all_rows::{AllRows, Selection};
pub use self::bound::Bound;
pub(crate) use self::bound::{KeyRange, bounds_carry_over};
pub(crate) use self::count::count_in_steps;
pub(crate) use self::json_types::{comparable_json_columns, json_columns};
pub(crate) use self::lookup::Lookup;
pub use self::side::Side;
pub(crate) use self::side::{Queries, RawRow, Rows};
pub(crate) use self::walk::{Page, Walk};
pub(crate) use crate::text_rows::select_list;
