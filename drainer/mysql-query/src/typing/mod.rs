//! Resolves the names in a query, and finds the names and types that MySQL gives its columns.
//!
//! The same pass handles queries for TiDB, where only the result columns are used, and local
//! queries, whose plan is then executed.

mod binder;
mod expression;
mod from;
mod literal;
mod scope;
mod select;

pub(crate) use self::binder::{Binder, Bound};
use crate::context::Context;
use crate::error::SqlResult;
use crate::functions::session;
use crate::result::Column;
use crate::tree::{Expr, NodeMut, Query};

/// A column of a query's result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    /// The name that MySQL would give it.
    pub name: String,
    /// Its definition. `None` if only TiDB knows the type.
    pub column: Option<Column>,
}

/// Returns the columns of a query's result. Fails as MySQL does if a name is wrong.
pub fn columns(query: &Query, context: &Context<'_>) -> SqlResult<Vec<Output>> {
    let columns = Binder::new(context)?.statement(query)?.columns();
    let output = |column: Column| Output {
        name: column.name.clone(),
        column: column.ty.is_known().then_some(column),
    };
    Ok(columns.into_iter().map(output).collect())
}

/// Replaces variables and functions such as `DATABASE()` and `NOW()` by their values, so that TiDB
/// does not evaluate them in its own session. This loses their types, so call [`columns`] first.
pub fn fold(query: &mut Query, context: &Context<'_>) -> SqlResult<()> {
    let mut binder = Binder::new(context)?;
    NodeMut::Query(query).change_exprs(|expr| {
        let is_of_session = match &*expr {
            Expr::Call { name, args } => session::has(name, args.len()),
            other => matches!(other, Expr::Variable(_)),
        };
        if is_of_session {
            let term = binder.term(expr)?;
            if let Some(value) = term.as_constant() {
                *expr = literal::expression(value.clone(), term.ty);
            }
        }
        Ok(())
    })
}
