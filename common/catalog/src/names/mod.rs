//! Table names: how they are represented and compared.

mod qualified_name;
mod sql_name;

pub use qualified_name::QualifiedName;
pub use sql_name::SqlName;
