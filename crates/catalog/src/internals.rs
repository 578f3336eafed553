//! The parts with which our other crates read SQL.
//!
//! This module is internal: its items may change in any release.

pub use crate::cursor::Cursor;
pub use crate::ddl::kind::{DdlKind, Object, Verb};
pub use crate::ddl::literals::string_value;
