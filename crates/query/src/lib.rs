//! The SQL of the drainer's MySQL port. `docs/design/mysql-sql.md` has the design.
//!
//! This crate is internal: its items may change in any release.
//!
//! [`parse`] makes a [`tree`] of a client's text, and [`typing`] finds the columns of its result.
//! [`local`] answers from [`schema`] and [`variables`]. A query of tables goes to TiDB, as
//! [`source_sql`] writes it.

mod budget;
pub mod charset;
pub mod context;
pub mod error;
mod functions;
pub mod harmless;
pub mod local;
pub mod parse;
mod plan;
pub mod result;
mod scalar;
pub mod schema;
pub mod source_sql;
mod term;
pub mod tree;
pub mod typing;
pub mod variables;

pub use error::{SqlError, SqlResult};
