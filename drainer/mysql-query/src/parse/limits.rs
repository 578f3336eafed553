//! The limits on the size and nesting depth of a statement.

use std::collections::HashMap;

use crate::error::{SqlError, SqlResult};
use crate::tree::{Node, TableExpr};

/// The maximum depth of a tree, with each CTE counted where it is used.
pub const MAX_DEPTH: usize = 100;
pub(super) const MAX_TOKENS: usize = 65_536;
/// sqlparser needs several KiB for each SELECT.
pub(super) const MAX_SELECTS: usize = 256;
/// The most nodes and tables of a tree, with each CTE counted as often as it is used.
const MAX_NODES: usize = 2 * MAX_TOKENS;
const MAX_TABLES: usize = 256;
/// A name is copied for each column of its table, and compared with each.
const MAX_NAME_BYTES: usize = 1024;
/// Enough for the limits above in a build without optimisation. Untouched pages take no memory.
pub(super) const STACK_BYTES: usize = 32 << 20;

pub(super) fn check_count(count: usize, limit: usize, what: &str) -> SqlResult<()> {
    if count > limit {
        return Err(SqlError::unsupported(format!("statements with more than {limit} {what}")));
    }
    Ok(())
}

pub(super) fn checked_name(name: &str) -> SqlResult<String> {
    check_count(name.len(), MAX_NAME_BYTES, "bytes in a name")?;
    Ok(name.to_owned())
}

pub(super) fn too_deep() -> SqlError {
    SqlError::unsupported(format!("statements with more than {MAX_DEPTH} levels of nesting"))
}

/// Fails if the tree is too deep or too large. A few CTEs that each use the one before twice
/// stand for a huge query, so the walk follows their uses.
pub(super) fn check(root: Node<'_>) -> SqlResult<()> {
    let mut ctes = HashMap::new();
    let (mut nodes, mut tables) = (0, 0);
    let mut level = vec![root];
    for _ in 0..MAX_DEPTH {
        let mut below = Vec::new();
        for node in level {
            let mut children = node.children();
            match node {
                Node::Query(query) => {
                    ctes.extend(query.with.iter().map(|cte| (cte.id, Node::Query(&cte.query))));
                }
                Node::Table(TableExpr::Cte { id, .. }) => children.extend(ctes.get(id)),
                Node::Table(TableExpr::Table { .. }) => tables += 1,
                _ => {}
            }
            nodes += children.len();
            check_count(nodes, MAX_NODES, "parts")?;
            below.append(&mut children);
        }
        if below.is_empty() {
            return check_count(tables, MAX_TABLES, "tables");
        }
        level = below;
    }
    Err(too_deep())
}
