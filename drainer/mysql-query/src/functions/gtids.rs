//! GTID set functions.

use binlog_formats::mysql_binlog::GtidSet;

use super::call::{Call, Function};
use crate::error::{SqlError, SqlResult};
use crate::result::{Type, Value};
use crate::scalar::types::UNBOUNDED;
use crate::term::Term;

const UUID_LENGTH: i64 = 36;

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new("gtid_subtract", 2..=2, subtract),
    Function::new("gtid_subset", 2..=2, |call| {
        call.strict(Type::BIGINT, |sets| {
            let part = parse(&sets[0])?;
            Ok(parse(&sets[1])?.includes(&part).into())
        })
    }),
];

fn subtract(call: Call<'_>) -> SqlResult<Term> {
    // MySQL's bound: each GTID of the second set can split a range of the first.
    let [first, second] = [0, 1].map(|index| i64::from(call.args[index].ty.max_bytes()));
    let length = first + (second - UUID_LENGTH) * 5 / 2;
    let ty = Type::string(length.try_into().unwrap_or(UNBOUNDED), call.collation);
    let term = call.strict(ty, |sets| {
        let rest = parse(&sets[0])?.subtract(&parse(&sets[1])?);
        Ok(rest.to_string().replace(',', ",\n").into())
    });
    term.map(Term::nullable)
}

fn parse(set: &Value) -> SqlResult<GtidSet> {
    let text = set.text().unwrap_or_default();
    let malformed = || format!("Malformed GTID set specification '{text:.200}'.");
    GtidSet::parse(&text).ok_or_else(|| SqlError::new(1772, malformed()))
}
