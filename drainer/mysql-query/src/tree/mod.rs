//! The syntax tree of the statements that the MySQL port supports.
//!
//! The tree is closed: it has no node for a write, a file, a locking read or a piece of unparsed
//! text. Names are as the client wrote them, without quotes, unless a field says "in lower case".
//! The parser limits the depth of a tree, so code may walk it recursively.

#![expect(missing_docs, reason = "a node without a comment is named after its SQL")]

mod query;
mod statement;
mod walk;

pub use query::*;
pub use statement::*;
pub use walk::{Node, NodeMut};
