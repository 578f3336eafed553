//! Date and time functions. An invalid date yields NULL.

use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{Span, Timestamp};

use super::call::{Call, Function};
use super::cast::to_temporal;
use crate::context::time_zone;
use crate::error::SqlResult;
use crate::result::{Type, Value, tp};
use crate::scalar::decimal::Decimal;
use crate::scalar::temporal::{
    DAY, HOUR, MINUTE, SECOND, check_form, date_time, duration, from_micros, print, print_time,
    time, to_micros,
};
use crate::scalar::types::Class;
use crate::term::Term;

/// The Unix times that MySQL converts, in microseconds. They end in the year 3001.
const UNIX_TIMES: std::ops::Range<i64> = 0..32_536_771_200 * SECOND;

pub(super) const FUNCTIONS: &[Function] = &[
    Function::new("date", 1..=1, |call| to_temporal(call, tp::DATE, 0)),
    Function::new("time", 1..=1, |call| to_temporal(call, tp::DURATION, decimals(call, 0).into())),
    Function::new("year month day dayofmonth hour minute second", 1..=1, |call| {
        extract(call, &call.name.to_uppercase(), i64::abs)
    }),
    Function::new("extract", 2..=2, |call| {
        extract(call.on(&call.args[1..]), constant_text(call, 0)?, |signed| signed)
    }),
    Function::new("time_to_sec", 1..=1, |call| {
        temporal_function(call, Type::integer(10), |values| Some(time(&values[0])? / SECOND))
    }),
    Function::new("sec_to_time", 1..=1, |call| {
        let ty = Type::temporal(tp::DURATION, call.args[0].ty.decimals);
        temporal_function(call, ty, move |values| {
            Some(print_time(seconds(&values[0]), ty.decimals))
        })
    })
    .with_numbers(&[0]),
    Function::new("timediff", 2..=2, time_difference),
    Function::new("datediff", 2..=2, |call| {
        expect_dates(call)?;
        let day = |value: &Value| Some(to_micros(date_time(value)?).div_euclid(DAY));
        temporal_function(call, Type::integer(9), move |values| {
            Some(day(&values[0])? - day(&values[1])?)
        })
    }),
    Function::new("timestampdiff", 3..=3, difference_in_units),
    Function::new("date_add date_sub", 3..=3, add_interval).with_numbers(&[1]),
    Function::new("timestampadd", 3..=3, |call| {
        add_interval(call.on(&Vec::from_iter(call.args.iter().rev().cloned())))
    })
    .with_numbers(&[1]),
    Function::new("unix_timestamp", 1..=1, to_unix_time),
    Function::new("from_unixtime", 1..=2, from_unix_time).with_numbers(&[0]),
    Function::new("convert_tz", 3..=3, convert_zone),
    Function::new("date_format", 2..=2, format),
    Function::new("time_format", 2..=2, format_time),
];

/// Like [`Call::partial`], but fails where NULL may only mean that we cannot read an argument.
fn temporal_function<T: Into<Value>>(
    call: Call<'_>,
    ty: Type,
    function: impl Fn(&[Value]) -> Option<T> + Send + Sync + 'static,
) -> SqlResult<Term> {
    let term = call.strict(ty, move |values| match function(values) {
        Some(value) => Ok(value.into()),
        None => values.iter().try_for_each(check_form).map(|()| Value::Null),
    });
    term.map(Term::nullable)
}

/// Refuses a TIME, to which MySQL would add the current date.
fn expect_dates(call: Call<'_>) -> SqlResult<()> {
    if call.args.iter().any(|arg| arg.ty.class() == Class::Time) {
        return Err(call.unsupported());
    }
    Ok(())
}

fn constant_text(call: Call<'_>, index: usize) -> SqlResult<&str> {
    match call.constant(index) {
        Some(Value::Text(text)) => Ok(text),
        _ => Err(call.unsupported()),
    }
}

/// The digits that an argument has for the fraction of a second.
fn decimals(call: Call<'_>, index: usize) -> u8 {
    match constant_text(call, index) {
        Ok(text) => text.rsplit_once('.').map_or(0, |(_, fraction)| fraction.len().min(6) as u8),
        Err(_) => call.args[index].ty.decimals.min(6),
    }
}

/// Reads a number of seconds as microseconds.
fn seconds(value: &Value) -> i64 {
    let exact = value.to_decimal().and_then(|number| number.with_scale(6));
    let exact = exact.ok().and_then(|number| number.units.try_into().ok());
    exact.unwrap_or_else(|| (value.to_double() * 1e6) as i64)
}

#[derive(Clone, Copy, PartialEq)]
enum Unit {
    Micros(i64),
    Months(i64),
}

fn unit(call: Call<'_>, index: usize) -> SqlResult<Unit> {
    expect_dates(call)?;
    Ok(match constant_text(call, index)? {
        "MICROSECOND" => Unit::Micros(1),
        "SECOND" => Unit::Micros(SECOND),
        "MINUTE" => Unit::Micros(MINUTE),
        "HOUR" => Unit::Micros(HOUR),
        "DAY" => Unit::Micros(DAY),
        "WEEK" => Unit::Micros(7 * DAY),
        "MONTH" => Unit::Months(1),
        "QUARTER" => Unit::Months(3),
        "YEAR" => Unit::Months(12),
        _ => return Err(call.unsupported()),
    })
}

fn extract(call: Call<'_>, part: &str, finish: fn(i64) -> i64) -> SqlResult<Term> {
    let reading = |length, read: fn(&Value) -> Option<i64>| {
        temporal_function(call, Type::integer(length), move |values| read(&values[0]).map(finish))
    };
    if !matches!(part, "HOUR" | "MINUTE" | "SECOND") {
        expect_dates(call)?;
    }
    match part {
        "YEAR" => reading(5, |value| Some(date_time(value)?.year().into())),
        "MONTH" => reading(3, |value| Some(date_time(value)?.month().into())),
        "DAY" | "DAYOFMONTH" => reading(3, |value| Some(date_time(value)?.day().into())),
        "HOUR" => reading(4, |value| Some(time(value)? / HOUR)),
        "MINUTE" => reading(3, |value| Some(time(value)? / MINUTE % 60)),
        "SECOND" => reading(3, |value| Some(time(value)? / SECOND % 60)),
        _ => Err(call.unsupported()),
    }
}

fn time_difference(call: Call<'_>) -> SqlResult<Term> {
    if call.args.iter().any(|arg| arg.ty.code == tp::DATE) {
        return Err(call.unsupported());
    }
    let ty = Type::temporal(tp::DURATION, decimals(call, 0).max(decimals(call, 1)));
    temporal_function(call, ty, move |values| {
        let micros = match (duration(&values[0]), duration(&values[1])) {
            (None, None) => to_micros(date_time(&values[0])?) - to_micros(date_time(&values[1])?),
            (end, start) => end? - start?,
        };
        Some(print_time(micros, ty.decimals))
    })
}

fn difference_in_units(call: Call<'_>) -> SqlResult<Term> {
    let unit = unit(call, 0)?;
    let whole_months = |start: DateTime, end: DateTime| {
        let month = |at: DateTime| i64::from(at.year()) * 12 + i64::from(at.month());
        month(end) - month(start) - i64::from((end.day(), end.time()) < (start.day(), start.time()))
    };
    temporal_function(call, Type::BIGINT, move |values| {
        let (start, end) = (date_time(&values[1])?, date_time(&values[2])?);
        Some(match unit {
            Unit::Micros(micros) => (to_micros(end) - to_micros(start)) / micros,
            Unit::Months(months) if start <= end => whole_months(start, end) / months,
            Unit::Months(months) => -whole_months(end, start) / months,
        })
    })
}

fn add_interval(call: Call<'_>) -> SqlResult<Term> {
    let unit = unit(call, 2)?;
    let sign = if call.name == "date_sub" { -1 } else { 1 };
    let keeps_time = !matches!(unit, Unit::Micros(..DAY));
    let added_decimals = match unit {
        Unit::Micros(1) => 6,
        Unit::Micros(SECOND) => call.args[1].ty.decimals,
        _ => 0,
    };
    let ty = match call.args[0].ty {
        from if from.code == tp::DATE && keeps_time => Type::temporal(tp::DATE, 0),
        from if from.class() == Class::Date => {
            Type::temporal(tp::DATETIME, from.decimals.max(added_decimals))
        }
        _ => Type { code: tp::STRING, ..Type::string(29, call.collation) },
    };
    temporal_function(call, ty, move |values| {
        let start = date_time(&values[0])?;
        let end = shifted(start, unit, sign, &values[1])?;
        if ty.class() == Class::Date {
            return print(end, ty);
        }
        // A string gets only the parts that it needs.
        let is_date = keeps_time && values[0].text()?.len() <= "YYYY-MM-DD".len();
        let decimals = if end.subsec_nanosecond() == 0 { 0 } else { 6 };
        print(end, Type::temporal(if is_date { tp::DATE } else { tp::DATETIME }, decimals))
    })
}

/// Adds `sign` times `amount` units. `None`: the result is out of range.
fn shifted(start: DateTime, unit: Unit, sign: i64, amount: &Value) -> Option<DateTime> {
    let (Unit::Micros(size) | Unit::Months(size)) = unit;
    let count = match unit {
        // Only seconds keep their fraction.
        Unit::Micros(SECOND) => seconds(amount).checked_mul(sign)?,
        _ => i64::try_from(amount.to_integer() * i128::from(sign * size)).ok()?,
    };
    match unit {
        Unit::Micros(_) => from_micros(to_micros(start).checked_add(count)?),
        Unit::Months(_) => start.checked_add(Span::new().try_months(count).ok()?).ok(),
    }
}

/// The moment of a local time, if MySQL converts it. A time that clocks skip means the gap's end.
fn moment(at: DateTime, zone: &TimeZone) -> Option<Timestamp> {
    let candidates = zone.to_ambiguous_timestamp(at);
    let mut moment = candidates.earlier().ok()?;
    if matches!(candidates.offset(), AmbiguousOffset::Gap { .. }) {
        moment = zone.following(moment).next()?.timestamp();
    }
    UNIX_TIMES.contains(&moment.as_microsecond()).then_some(moment)
}

fn to_unix_time(call: Call<'_>) -> SqlResult<Term> {
    expect_dates(call)?;
    let zone = call.zone()?;
    let ty = match decimals(call, 0) {
        0 => Type::BIGINT,
        decimals => Type::decimal(11, decimals),
    };
    call.strict(ty, move |values| {
        check_form(&values[0])?;
        let moment = date_time(&values[0]).and_then(|at| moment(at, &zone)).unwrap_or_default();
        Value::exact(Decimal { units: moment.as_microsecond().into(), scale: 6 }, ty)
    })
}

fn from_unix_time(call: Call<'_>) -> SqlResult<Term> {
    if let [_, pattern] = call.args {
        return format(call.on(&[from_unix_time(call.on(&call.args[..1]))?, pattern.clone()]));
    }
    let zone = call.zone()?;
    let ty = Type::temporal(tp::DATETIME, call.args[0].ty.decimals);
    temporal_function(call, ty, move |values| {
        let micros = Some(seconds(&values[0])).filter(|micros| UNIX_TIMES.contains(micros))?;
        print(zone.to_datetime(Timestamp::from_microsecond(micros).ok()?), ty)
    })
}

fn convert_zone(call: Call<'_>) -> SqlResult<Term> {
    expect_dates(call)?;
    let ty = Type::temporal(tp::DATETIME, decimals(call, 0));
    temporal_function(call, ty, move |values| {
        let zone = |index: usize| time_zone(&values[index].text()?).ok();
        let (at, from, to) = (date_time(&values[0])?, zone(1)?, zone(2)?);
        print(moment(at, &from).map_or(at, |moment| to.to_datetime(moment)), ty)
    })
}

/// DATE_FORMAT, with a constant pattern and without the numbers of weeks.
fn format(call: Call<'_>) -> SqlResult<Term> {
    let mut characters = constant_text(call, 1)?.chars();
    let (mut pattern, mut length) = (String::new(), 0);
    while let Some(character) = characters.next() {
        if character != '%' {
            pattern.push(character);
            length += 1;
            continue;
        }
        // The spelling of `strftime`, and the room that MySQL reserves.
        let (field, room) = match characters.next().unwrap_or('%') {
            '%' => ("%%", 1),
            'Y' => ("%Y", 4),
            'm' => ("%m", 2),
            'c' => ("%-m", 2),
            'M' => ("%B", 64),
            'b' => ("%b", 32),
            'd' => ("%d", 2),
            'e' => ("%-d", 2),
            'j' => ("%j", 3),
            'W' => ("%A", 64),
            'a' => ("%a", 32),
            'H' => ("%H", 7),
            'k' => ("%-H", 7),
            'h' | 'I' => ("%I", 2),
            'p' => ("%p", 2),
            'i' => ("%M", 2),
            's' | 'S' => ("%S", 2),
            'f' => ("%6f", 6),
            'T' => ("%T", 8),
            _ => return Err(call.unsupported()),
        };
        pattern.push_str(field);
        length += room;
    }
    if call.args[0].ty.class() == Class::Time || length > u16::MAX.into() {
        return Err(call.unsupported());
    }
    temporal_function(call, Type::string(length, call.collation), move |values| {
        let text = jiff::fmt::strtime::format(&pattern, date_time(&values[0])?);
        text.ok().filter(|text| !text.is_empty())
    })
}

/// TIME_FORMAT, with a constant pattern and the 24-hour clock. A client can learn the server's
/// offset from UTC this way, and TiDB would drop its minus sign.
fn format_time(call: Call<'_>) -> SqlResult<Term> {
    /// The most characters that one of the pattern becomes.
    const GROWTH: u32 = 3;
    let pattern = constant_text(call, 1)?.to_owned();
    let length = u8::try_from(pattern.len()).map_err(|_| call.unsupported())?;
    if pattern.is_empty() || spell_time(&pattern, 0).is_none() {
        return Err(call.unsupported());
    }
    let ty = Type::string(1 + GROWTH * u32::from(length), call.collation);
    temporal_function(call, ty, move |values| spell_time(&pattern, time(&values[0])?))
}

/// Returns `None` if the pattern has a field that we lack.
fn spell_time(pattern: &str, micros: i64) -> Option<String> {
    let mut text = String::from(if micros < 0 { "-" } else { "" });
    let micros = micros.abs();
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        if character != '%' {
            text.push(character);
            continue;
        }
        let (number, width) = match characters.next()? {
            'H' => (micros / HOUR, 2),
            'k' => (micros / HOUR, 1),
            'i' => (micros / MINUTE % 60, 2),
            's' | 'S' => (micros / SECOND % 60, 2),
            'f' => (micros % SECOND, 6),
            _ => return None,
        };
        text.push_str(&format!("{number:0width$}"));
    }
    Some(text)
}
