//! `information_schema`, and the SHOW statements that derive from it.
//!
//! A [`Schema`] has the tables of one moment. [`RequiredMetadata`] says which of them a statement
//! concerns, and a [`Lookup`] makes the rows about these tables. No other table is described.

mod column_default;
mod column_type;
mod keys;
mod lookup;
mod needs;
mod selection;
mod server_rows;
mod show;
mod show_create;
mod system;
mod table_rows;
mod tables;
#[cfg(test)]
mod tests;

pub use lookup::Lookup;
pub use needs::RequiredMetadata;
pub use system::is_system_database;
pub use table_rows::{Estimate, Estimates};
pub use tables::{Database, Definer, Schema};
