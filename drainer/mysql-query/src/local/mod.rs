//! Evaluates queries without tables, and queries on in-memory tables such as `information_schema`.
//!
//! `typing` produces a plan in which each expression is a function with MySQL's semantics. SQLite
//! joins the tables (`join.rs`), but sees only row numbers and keys, so its own semantics cannot
//! affect the result. `block.rs` groups and sorts by the same kind of keys. `budget` limits time
//! and memory.

mod block;
mod join;
mod join_sql;
mod run;
mod tables;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use crate::budget::Budget;
use crate::context::Context;
use crate::error::{SqlError, SqlResult};
use crate::result::{Constant, Relation};
use crate::scalar::text::{Pattern, TextRules};
use crate::scalar::types::MAX_SCALE;
use crate::tree::{Expr, Item, Query, Select, TableExpr, TableName};
use crate::typing::{Binder, Bound};

/// The result of a query.
#[derive(Debug)]
pub struct Answer {
    /// The columns and rows.
    pub relation: Relation,
    /// A warning that a value was truncated, which must be passed on to the client.
    pub warning: Option<SqlError>,
}

impl Answer {
    fn uncut(self) -> SqlResult<Relation> {
        self.warning.map_or(Ok(self.relation), Err)
    }
}

/// Like [`answer`], but a warning is an error.
pub fn select(query: &Query, context: &Context<'_>) -> SqlResult<Relation> {
    answer(query, context)?.uncut()
}

/// Returns the result of a query. Error 1235 means that only TiDB could evaluate it.
pub fn answer(query: &Query, context: &Context<'_>) -> SqlResult<Answer> {
    let mut binder = Binder::new(context)?;
    let bound = binder.statement(query)?;
    result(binder, &bound)
}

fn result(binder: Binder<'_>, bound: &Bound) -> SqlResult<Answer> {
    if let Some(lack) = binder.lack {
        return Err(lack);
    }
    let rows = run::run(binder.plan, bound.block, &binder.budget)?;
    let relation = Relation { columns: bound.columns(), rows };
    Ok(Answer { relation, warning: binder.budget.warning.get().cloned() })
}

/// Returns the value of an expression, for SET.
pub fn value(expr: &Expr, context: &Context<'_>) -> SqlResult<Constant> {
    let items = vec![Item::Expr { expr: expr.clone(), alias: None, text: String::new() }];
    let mut binder = Binder::new(context)?;
    let bound = binder.statement(&Select { items, ..Select::default() }.into())?;
    // A variable gets all digits of a quotient.
    binder.plan.blocks[bound.block].outputs[0].ty.decimals = MAX_SCALE;
    let Relation { columns, rows } = result(binder, &bound)?.uncut()?;
    Ok(Constant { value: rows.into_iter().flatten().next().unwrap_or_default(), ty: columns[0].ty })
}

/// Keeps the rows for which `condition` holds, for `SHOW ... WHERE`.
pub fn filter(relation: Relation, condition: &Expr, context: &Context<'_>) -> SqlResult<Relation> {
    let relation = Arc::new(relation);
    // No table has an empty name.
    let shown = TableName { database: None, name: String::new() };
    let table = |name: &TableName| {
        if *name == shown { Ok(Arc::clone(&relation)) } else { (context.table)(name) }
    };
    let query = Select {
        items: vec![Item::Wildcard(None)],
        from: Some(TableExpr::Table { name: shown.clone(), alias: None, partitions: Vec::new() }),
        filter: Some(condition.clone()),
        ..Select::default()
    };
    let rows = select(&query.into(), &Context { table: &table, ..context.clone() })?.rows;
    Ok(Relation { columns: relation.columns.clone(), rows })
}

/// Keeps the rows whose value in `column` is LIKE `pattern`, using that column's collation.
pub fn like(relation: Relation, column: usize, pattern: &str) -> SqlResult<Relation> {
    let ty = relation.columns.get(column).ok_or_else(|| SqlError::syntax("LIKE"))?.ty;
    let pattern = Pattern::new(&pattern.into(), Some('\\'), TextRules::for_type(ty))?;
    let budget = Budget::without_session();
    let mut rows = Vec::new();
    for row in relation.rows {
        if !row[column].is_null() && pattern.matches(&row[column], &budget)? {
            rows.push(row);
        }
    }
    Ok(Relation { columns: relation.columns, rows })
}
