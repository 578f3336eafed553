//! Table names: how they are represented and compared, and how later DDLs change them.

mod later_names;
mod qualified_name;
mod sql_name;

pub use later_names::{NameInUse, later_names};
pub use qualified_name::QualifiedName;
pub use sql_name::SqlName;
