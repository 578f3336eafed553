//! Functions whose values come from the session, and stay the same during a statement.

use jiff::tz::TimeZone;

use super::call::{Call, Function};
use crate::error::{SqlError, SqlResult};
use crate::result::{Type, Value, collation, tp};
use crate::scalar::temporal;
use crate::scalar::types::UNBOUNDED;
use crate::term::{Coercibility, Term};

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new("database schema", 0..=0, |call| name(call.context.database, 34)),
    Function::new("user session_user system_user", 0..=0, |call| name(call.context.user, 288)),
    Function::new("current_user", 0..=0, |call| name(call.context.current_user, 288)),
    Function::new("current_role", 0..=0, |_| name("NONE", UNBOUNDED)),
    Function::new("version", 0..=0, |call| {
        let version = call.context.setting("version")?;
        name(&version, version.len() as u32).map(Term::never_null)
    }),
    Function::new("connection_id", 0..=0, |call| fact(call.context.connection_id, Type::UNSIGNED)),
    Function::new("last_insert_id", 0..=0, |_| fact(0u64, Type::UNSIGNED)),
    Function::new("found_rows", 0..=0, |call| fact(call.context.found_rows, Type::BIGINT)),
    Function::new("row_count", 0..=0, |call| fact(call.context.row_count, Type::BIGINT)),
    Function::new("unix_timestamp", 0..=0, |call| fact(call.context.now.as_second(), Type::BIGINT)),
    Function::new("now current_timestamp localtime localtimestamp sysdate", 0..=1, |call| {
        now(call, tp::DATETIME, call.zone()?)
    }),
    Function::new("curdate current_date", 0..=0, |call| now(call, tp::DATE, call.zone()?)),
    Function::new("curtime current_time", 0..=1, |call| now(call, tp::DURATION, call.zone()?)),
    Function::new("utc_timestamp", 0..=1, |call| now(call, tp::DATETIME, TimeZone::UTC)),
    Function::new("utc_date", 0..=0, |call| now(call, tp::DATE, TimeZone::UTC)),
    Function::new("utc_time", 0..=1, |call| now(call, tp::DURATION, TimeZone::UTC)),
];

/// Whether TiDB would answer this call for its own session, not for the client's.
pub(crate) fn has(name: &str, arguments: usize) -> bool {
    FUNCTIONS.iter().any(|function| function.is_named(name) && function.takes(arguments))
}

pub(super) fn name(value: impl Into<Value>, length: u32) -> SqlResult<Term> {
    let ty = Type::string(length, collation::UTF8MB3_GENERAL_CI);
    Ok(Term::constant(value, ty).coercible(Coercibility::System))
}

fn fact(value: impl Into<Value>, ty: Type) -> SqlResult<Term> {
    Ok(Term::constant(value, ty).never_null())
}

/// Checks a number of digits for the fraction of a second.
pub(super) fn fraction_digits(digits: u64) -> SqlResult<u8> {
    if digits > 6 {
        return Err(SqlError::new(1426, format!("Too-big precision {digits}. Maximum is 6.")));
    }
    Ok(digits as u8)
}

fn now(call: Call<'_>, code: u8, zone: TimeZone) -> SqlResult<Term> {
    let decimals = match call.constant(0) {
        Some(Value::Int(digits @ 0..)) => fraction_digits(digits.unsigned_abs())?,
        _ if call.args.is_empty() => 0,
        _ => return Err(SqlError::syntax("the precision of a time must be a number")),
    };
    let mut ty = Type::temporal(code, decimals);
    if code == tp::DURATION {
        // A time of day has no sign, and two digits for the hour.
        ty.length -= 2;
    }
    let micros = temporal::to_micros(zone.to_datetime(call.context.now));
    let cut = temporal::from_micros(micros - micros.rem_euclid(temporal::resolution(decimals)));
    fact(cut.and_then(|at| temporal::print(at, ty)), ty)
}
