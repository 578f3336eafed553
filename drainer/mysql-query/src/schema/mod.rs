//! `information_schema`, and the SHOW statements that derive from it.
//!
//! A [`Schema`] holds the tables at one snapshot timestamp. [`RequiredMetadata`] determines which
//! of them a statement refers to, and a [`Lookup`] builds metadata rows for those tables only.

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
