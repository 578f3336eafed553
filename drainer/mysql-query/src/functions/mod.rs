//! MySQL's functions and operators. Each has a single definition that covers both its result type
//! and its evaluation.

pub(crate) mod aggregates;
pub(crate) mod call;
pub(crate) mod cast;
pub(crate) mod choice;
mod dates;
mod gtids;
mod json;
mod key_set;
pub(crate) mod numbers;
pub(crate) mod predicates;
mod search;
pub(crate) mod session;
mod strings;
pub(crate) mod subqueries;
mod uuid;

use self::call::Call;
pub(crate) use self::search::{like, regexp};
use crate::error::{SqlError, SqlResult};
use crate::term::Term;

/// Returns the term for a call of a scalar function. Fails with 1235 if we lack the function.
pub(crate) fn bind(call: Call<'_>) -> SqlResult<Term> {
    let families = [
        session::FUNCTIONS,
        choice::FUNCTIONS,
        strings::FUNCTIONS,
        search::FUNCTIONS,
        numbers::FUNCTIONS,
        dates::FUNCTIONS,
        gtids::FUNCTIONS,
        json::FUNCTIONS,
        uuid::FUNCTIONS,
    ];
    let name = call.name.to_uppercase();
    let mut named = families.into_iter().flatten().filter(|it| it.is_named(call.name)).peekable();
    if named.peek().is_none() {
        return Err(SqlError::unsupported(format!("the function {name} in this query")));
    }
    let Some(function) = named.find(|function| function.takes(call.args.len())) else {
        let message = format!("Incorrect parameter count in the call to native function '{name}'");
        return Err(SqlError::new(1582, message));
    };
    function.bind(call)
}
