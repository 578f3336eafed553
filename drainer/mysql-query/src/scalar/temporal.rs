//! Parses and formats dates and times. A TIME is a number of microseconds.

use std::sync::LazyLock;

use jiff::SignedDuration;
use jiff::civil::{self, DateTime};
use regex::{Captures, Regex};

use crate::error::{SqlError, SqlResult};
use crate::result::{Type, Value, tp};

pub(crate) const SECOND: i64 = 1_000_000;
pub(crate) const MINUTE: i64 = 60 * SECOND;
pub(crate) const HOUR: i64 = 60 * MINUTE;
pub(crate) const DAY: i64 = 24 * HOUR;
const MAX_TIME: i64 = 839 * HOUR - SECOND;
const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);

/// The groups are the year, month, day, hour, minute, second and fraction.
static DATE_FORMS: LazyLock<[Regex; 2]> = LazyLock::new(|| {
    forms([
        r"(\d{1,4}) [[:punct:]] (\d\d?) [[:punct:]] (\d\d?)
          (?: (?:T|\s+) (\d\d?) (?: [[:punct:]] (\d\d?) (?: [[:punct:]] (\d\d?) (\.\d*)? )? )? )?",
        r"(\d{4}|\d\d) (\d\d) (\d\d) (?: T? (\d\d) (\d\d) (\d\d) (\.\d*)? )?",
    ])
});
/// The groups are the sign, days, hours, minutes, seconds and fraction.
static TIME_FORMS: LazyLock<[Regex; 2]> = LazyLock::new(|| {
    forms([
        r"(-)? (?:(\d\d?)\s+)? (\d{1,9}) : (\d\d?) (?: : (\d\d?) (\.\d*)? )?",
        r"(-)? () (\d{0,3}?) (\d{0,2}?) (\d\d?) (\.\d*)?",
    ])
});

fn forms(patterns: [&str; 2]) -> [Regex; 2] {
    patterns.map(|form| Regex::new(&format!(r"(?x-u)^\s*{form}\s*$")).expect("a valid pattern"))
}

fn number(parts: &Captures<'_>, group: usize) -> i64 {
    parts.get(group).and_then(|digits| digits.as_str().parse().ok()).unwrap_or(0)
}

/// Reads hours, minutes, seconds and a fraction, from the group `first` on.
fn clock(parts: &Captures<'_>, first: usize) -> Option<i64> {
    let [hours, minutes, seconds] = [0, 1, 2].map(|offset| number(parts, first + offset));
    let fraction = parts.get(first + 3).map_or("", |fraction| &fraction.as_str()[1..]);
    let micros = (format!("{fraction:0<7.7}").parse::<i64>().ok()? + 5) / 10;
    let time = hours * HOUR + minutes * MINUTE + seconds * SECOND + micros;
    (minutes < 60 && seconds < 60).then_some(time)
}

/// Reads a date with an optional time. `None` if there is no such day.
pub(crate) fn date_time(value: &Value) -> Option<DateTime> {
    let text = value.text()?;
    let parts = DATE_FORMS.iter().find_map(|form| form.captures(&text))?;
    let year = match number(&parts, 1) {
        year if parts[1].len() != 2 => year,
        year @ ..70 => 2000 + year,
        year => 1900 + year,
    };
    let date = civil::Date::new(year as i16, number(&parts, 2) as i8, number(&parts, 3) as i8);
    let time = clock(&parts, 4).filter(|_| number(&parts, 4) < 24)?;
    from_micros(to_micros(date.ok()?.into()) + time)
}

/// Fails for a text that is no date to us, but may be one to MySQL: with a zone or other
/// characters at its end, or with a zero for the month or the day.
pub(crate) fn check_form(value: &Value) -> SqlResult<()> {
    let Value::Text(text) = value else { return Ok(()) };
    let is_known = match DATE_FORMS.iter().find_map(|form| form.captures(text)) {
        _ if TIME_FORMS.iter().any(|form| form.is_match(text)) => true,
        Some(parts) => {
            let date = [1, 2, 3].map(|group| number(&parts, group));
            date == [0; 3] || !date[1..].contains(&0)
        }
        None => !text.trim_start().starts_with(|first: char| first.is_ascii_digit()),
    };
    if is_known { Ok(()) } else { Err(SqlError::unsupported(format!("the time '{text:.64}'"))) }
}

/// Reads a TIME without a date.
pub(crate) fn duration(value: &Value) -> Option<i64> {
    let text = value.text()?;
    let parts = TIME_FORMS.iter().find_map(|form| form.captures(&text))?;
    let time = (number(&parts, 2) * DAY + clock(&parts, 3)?).min(MAX_TIME);
    Some(if parts.get(1).is_some() { -time } else { time })
}

/// Reads a TIME, or the time of a DATETIME.
pub(crate) fn time(value: &Value) -> Option<i64> {
    duration(value).or_else(|| Some(to_micros(date_time(value)?).rem_euclid(DAY)))
}

/// The microseconds since 1970, on a clock without zones.
pub(crate) fn to_micros(at: DateTime) -> i64 {
    at.duration_since(EPOCH).as_micros() as i64
}

pub(crate) fn from_micros(micros: i64) -> Option<DateTime> {
    EPOCH.checked_add(SignedDuration::from_micros(micros)).ok()
}

/// The resolution, in microseconds, of a time with `decimals` fractional digits.
pub(crate) fn resolution(decimals: u8) -> i64 {
    10i64.pow(6u8.saturating_sub(decimals).into())
}

fn rounded(micros: i64, decimals: u8) -> i64 {
    let step = resolution(decimals);
    (micros + step / 2).div_euclid(step) * step
}

pub(crate) fn print_time(micros: i64, decimals: u8) -> String {
    let time = rounded(micros.saturating_abs().min(MAX_TIME), decimals);
    let sign = if micros < 0 && time > 0 { "-" } else { "" };
    let [hours, minutes, seconds] = [time / HOUR, time / MINUTE % 60, time / SECOND % 60];
    let fraction = format!(".{:06}", time % SECOND);
    let shown = if decimals == 0 { 0 } else { usize::from(decimals) + 1 };
    format!("{sign}{hours:02}:{minutes:02}:{seconds:02}{fraction:.shown$}")
}

/// Prints the parts of `at` that the type has. `None` outside the years 0 to 9999.
pub(crate) fn print(at: DateTime, ty: Type) -> Option<String> {
    let micros = rounded(to_micros(at), if ty.code == tp::DATE { 6 } else { ty.decimals });
    let date = from_micros(micros).filter(|at| at.year() >= 0)?.date();
    let time = print_time(micros.rem_euclid(DAY), ty.decimals);
    Some(match ty.code {
        tp::DATE => date.to_string(),
        tp::DURATION => time,
        _ => format!("{date} {time}"),
    })
}
