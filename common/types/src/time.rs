//! Parses user-supplied times and durations, and formats timestamps for display.

use std::sync::OnceLock;
use std::time::Duration;

use jiff::civil::{Date, DateTime};
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{Timestamp, Zoned};

use crate::Ts;

/// How long binlogs are kept.
pub type Retention = Duration;

/// The maximum duration of a configuration option: 100 years. The cap prevents overflows.
const MAX_DURATION: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Converts a configured number of seconds to a duration, capped at 100 years.
pub fn capped_seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds).min(MAX_DURATION)
}

/// The text is not a time or duration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid {expected} {text:?}: {hint}")]
pub struct TimeParseError {
    expected: &'static str,
    text: String,
    hint: String,
}

/// [`parse_ts`] treats a number with at most this many digits as seconds since 1970. That covers
/// times up to the year 5138.
const MAX_SECONDS_DIGITS: usize = 11;
/// [`parse_ts`] treats a number with exactly this many digits as milliseconds since 1970. That
/// covers the years 2001 to 2286.
const MILLIS_DIGITS: usize = 13;
/// The start of the year 2000 in milliseconds since 1970. No TSO of a real cluster is older.
const YEAR_2000_MILLIS: u64 = 946_684_800_000;

/// Whether `ts` is plausible as the TSO of a real cluster, meaning that its physical time is in the
/// year 2000 or later. Use this to detect other numbers in user input, such as Unix seconds.
pub fn is_plausible_ts(ts: Ts) -> bool {
    ts.physical() >= YEAR_2000_MILLIS
}

/// Parses a time that a user wrote. Accepts:
///
/// - `2026-11-22T12:57:55Z` (RFC 3339)
/// - `2026-11-22 12:57:55[.123]`, in the time zone `zone`, or with a zone at the end: `+08:00` or
///   `Europe/Berlin`. The date may also be `2026/11/22` or `22 Nov 2026`
/// - seconds since 1970, with up to 11 digits or as `@SECONDS`
/// - milliseconds since 1970, with 13 digits
/// - a TSO
///
/// # Errors
/// If the text has another form, the time is before 1970, or the TSO is from before the year 2000.
///
/// # Examples
/// ```
/// use binlog_types::{parse_ts, utc};
/// use jiff::tz::TimeZone;
///
/// let ts = parse_ts("2026-11-22 12:57:55", &TimeZone::UTC)?;
/// assert_eq!(utc(ts), "2026-11-22T12:57:55.000Z");
/// assert_eq!(parse_ts(&ts.to_string(), &TimeZone::UTC)?, ts);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub fn parse_ts(text: &str, zone: &TimeZone) -> Result<Ts, TimeParseError> {
    let trimmed = text.trim();
    let invalid = |hint: String| TimeParseError { expected: "time", text: text.to_owned(), hint };
    let instant = if !trimmed.is_empty() && trimmed.bytes().all(|b| b.is_ascii_digit()) {
        let number: i64 =
            trimmed.parse().map_err(|_| invalid("a TSO has at most 63 bits".to_owned()))?;
        let instant = match trimmed.len() {
            ..=MAX_SECONDS_DIGITS => Timestamp::from_second(number),
            MILLIS_DIGITS => Timestamp::from_millisecond(number),
            _ => {
                let ts = Ts::new(number.unsigned_abs());
                let hint = "it is not a time: seconds since 1970 have 10 digits, milliseconds 13, \
                            and TSOs 18 or more";
                return if is_plausible_ts(ts) { Ok(ts) } else { Err(invalid(hint.to_owned())) };
            }
        };
        instant.map_err(|e| invalid(e.to_string()))?
    } else if let Some(seconds) = trimmed.strip_prefix('@') {
        let seconds: i64 = seconds
            .parse()
            .map_err(|_| invalid("write seconds since 1970 after the @".to_owned()))?;
        Timestamp::from_second(seconds).map_err(|e| invalid(e.to_string()))?
    } else {
        parse_datetime(trimmed, zone).map_err(invalid)?
    };
    match u64::try_from(instant.as_millisecond()) {
        Ok(ms) => Ok(Ts::compose(ms, 0)),
        Err(_) => Err(invalid("it is before 1970".to_owned())),
    }
}

/// Adds a date to a time of day such as `12:30` or `12:30 Europe/Berlin`, choosing its latest
/// occurrence at or before `now`. Returns any other text unchanged. `zone` applies if the text
/// names no time zone.
pub fn with_date(text: &str, zone: &TimeZone, now: Ts) -> String {
    let (time, zone_name) = text.trim().split_once(' ').unwrap_or((text.trim(), ""));
    let zone =
        if zone_name.is_empty() { Some(zone.clone()) } else { parse_zone(zone_name.trim()).ok() };
    let is_time =
        time.contains(':') && time.bytes().all(|b| b.is_ascii_digit() || b == b':' || b == b'.');
    if !is_time {
        return text.to_owned();
    }
    let Some(zone) = zone else { return text.to_owned() };
    let millis = i64::try_from(now.physical()).unwrap_or(i64::MAX);
    let Ok(now_instant) = Timestamp::from_millisecond(millis) else { return text.to_owned() };
    let leading_zero = if time.find(':') == Some(1) { "0" } else { "" };
    let today = now_instant.to_zoned(zone.clone()).date();
    let dates = [Some(today), today.yesterday().ok()].into_iter().flatten();
    let mut moments = dates.flat_map(|date| {
        let Ok(local_time) = format!("{date} {leading_zero}{time}").parse::<DateTime>() else {
            return Vec::new();
        };
        let moment = || zone.to_ambiguous_timestamp(local_time);
        match moment().offset() {
            AmbiguousOffset::Unambiguous { .. } => {
                vec![format!("{date} {leading_zero}{}", text.trim())]
            }
            // When the clocks go back, this local time occurs twice.
            AmbiguousOffset::Fold { .. } => {
                let instants = [moment().later(), moment().earlier()];
                instants.into_iter().flatten().map(|instant| instant.to_string()).collect()
            }
            // When the clocks go forward, this local time does not exist.
            AmbiguousOffset::Gap { .. } => Vec::new(),
        }
    });
    let is_past = |moment: &String| parse_ts(moment, &zone).is_ok_and(|ts| ts <= now);
    moments.find(is_past).unwrap_or_else(|| text.to_owned())
}

/// Formats a timestamp as a time in UTC, to the millisecond: `2026-11-22T12:57:55.000Z`.
pub fn utc(ts: Ts) -> String {
    let millis = i64::try_from(ts.physical()).unwrap_or(i64::MAX);
    match Timestamp::from_millisecond(millis) {
        Ok(time) => format!("{time:.3}"),
        Err(_) => "after the year 9999".to_owned(),
    }
}

/// The time zone in which [`local_time`] writes times.
static OUTPUT_ZONE: OnceLock<TimeZone> = OnceLock::new();

/// Sets the time zone of [`local_time`]. A program calls this once, before it prints. Later calls
/// have no effect.
pub fn set_output_zone(zone: TimeZone) {
    let _ = OUTPUT_ZONE.set(zone);
}

/// The time zone of [`set_output_zone`], or else UTC.
pub fn output_zone() -> TimeZone {
    OUTPUT_ZONE.get().cloned().unwrap_or(TimeZone::UTC)
}

/// Formats a timestamp for display: `2026-11-22T13:57:55.000+01:00`. The time zone comes from
/// [`set_output_zone`], and defaults to UTC. Machine-readable output uses [`utc`].
pub fn local_time(ts: Ts) -> String {
    time_in_zone(ts, OUTPUT_ZONE.get().unwrap_or(&TimeZone::UTC))
}

/// Formats a timestamp as a time in `zone`, with its UTC offset. [`parse_ts`] accepts the result.
pub fn time_in_zone(ts: Ts, zone: &TimeZone) -> String {
    let time = i64::try_from(ts.physical())
        .ok()
        .and_then(|millis| Timestamp::from_millisecond(millis).ok());
    match time.map(|time| time.to_zoned(zone.clone())) {
        Some(time) if !time.offset().is_zero() => {
            time.strftime("%Y-%m-%dT%H:%M:%S%.3f%:z").to_string()
        }
        _ => utc(ts),
    }
}

fn parse_datetime(text: &str, zone: &TimeZone) -> Result<Timestamp, String> {
    if let Ok(instant) = text.parse::<Timestamp>() {
        return Ok(instant);
    }
    if let Ok(zoned) = text.parse::<Zoned>() {
        return Ok(zoned.timestamp());
    }
    let hint = "write a TSO, 2026-11-22T12:57:55Z, \"2026-11-22 12:57:55 +08:00\", \"2026-11-22 \
                12:57:55 Europe/Berlin\" or seconds since 1970. Commands also take 2h and \
                \"yesterday 14:00\"";
    // Log lines enclose their timestamps in brackets.
    let text = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    let mut words: Vec<&str> = text.split_whitespace().collect();
    let after_time =
        words.iter().position(|word| word.contains(':')).map_or(words.len(), |at| at + 1);
    let zone_words = words.split_off(after_time);
    let datetime: DateTime =
        with_iso_date(&words.join(" "))?.parse().map_err(|_| hint.to_owned())?;
    let in_zone =
        |zone: &TimeZone| zone.to_ambiguous_zoned(datetime).compatible().map_err(|e| e.to_string());
    let zoned = match zone_words[..] {
        [] => in_zone(zone)?,
        [name] => match with_abbreviation(datetime, zone, name) {
            Some(zoned) => zoned,
            None => in_zone(&parse_zone(name)?)?,
        },
        // As Go prints it: `+0800 CST`.
        [offset, _] => in_zone(&parse_offset(offset).ok_or(hint)?)?,
        _ => return Err(hint.to_owned()),
    };
    Ok(zoned.timestamp())
}

/// Rewrites the dates `2026/12/26` and `26 Dec 2026` at the start of `text` as `2026-12-26`.
fn with_iso_date(text: &str) -> Result<String, String> {
    let (first_word, time) = text.split_once(' ').unwrap_or((text, ""));
    let numbers: Vec<&str> = first_word.split(['/', '.', '-']).collect();
    if matches!(numbers[..], [first, _, _] if first.len() <= 2) {
        return Err(
            "it is ambiguous which number is the month. Begin with the year, as in 2026-02-01"
                .to_owned(),
        );
    }
    let words: Vec<&str> = text.splitn(4, ' ').collect();
    let (day_month_year, later) = words.split_at(words.len().min(3));
    let with_name = |form| Date::strptime(form, day_month_year.join(" ")).ok();
    let (date, time) = match with_name("%d %b %Y").or_else(|| with_name("%d %B %Y")) {
        Some(date) => (date, later.first().copied().unwrap_or_default()),
        None => match Date::strptime("%Y/%m/%d", first_word) {
            Ok(date) => (date, time),
            Err(_) => return Ok(text.to_owned()),
        },
    };
    Ok(format!("{date} {time}").trim_end().to_owned())
}

/// Interprets `datetime` in `zone`, if `abbreviation` (such as `CEST`) is the zone's abbreviation
/// at that time. Abbreviations of other zones are refused, because they are not unique worldwide.
fn with_abbreviation(datetime: DateTime, zone: &TimeZone, abbreviation: &str) -> Option<Zoned> {
    let readings =
        [zone.to_ambiguous_zoned(datetime).earlier(), zone.to_ambiguous_zoned(datetime).later()];
    let fits = |zoned: &Zoned| {
        zoned.datetime() == datetime && zoned.strftime("%Z").to_string() == abbreviation
    };
    readings.into_iter().flatten().find(fits)
}

/// Parses a time zone that a user wrote: `UTC`, `+08:00` or `Asia/Shanghai`.
///
/// # Errors
/// If the zone is unknown. The message shows the accepted forms.
pub fn parse_zone(name: &str) -> Result<TimeZone, String> {
    if name == "Z" || name.eq_ignore_ascii_case("utc") {
        return Ok(TimeZone::UTC);
    }
    parse_offset(name).or_else(|| TimeZone::get(name).ok()).ok_or_else(|| {
        format!("unknown time zone {name:?}; write +08:00 or a name such as Asia/Shanghai")
    })
}

fn parse_offset(text: &str) -> Option<TimeZone> {
    let (sign, offset) = match text.as_bytes().first()? {
        b'+' => (1, &text[1..]),
        b'-' => (-1, &text[1..]),
        _ => return None,
    };
    let (hours, minutes) = match offset.split_once(':') {
        Some(parts) => parts,
        None if offset.len() == 4 => offset.split_at_checked(2)?,
        None => (offset, "0"),
    };
    let hours = hours.parse::<i32>().ok()?;
    let minutes = minutes.parse::<i32>().ok()?;
    if !(0..=14).contains(&hours) || !(0..60).contains(&minutes) {
        return None;
    }
    jiff::tz::Offset::from_seconds(sign * (hours * 3600 + minutes * 60)).ok().map(TimeZone::fixed)
}

/// Parses how long to keep binlogs: a number of days, or a duration in Go's format (`8h`, `30m`,
/// `1h30m`). The result is at most 100 years.
///
/// # Errors
/// If the text has another form, or the duration is zero.
pub fn parse_retention(text: &str) -> Result<Retention, TimeParseError> {
    let invalid_retention = |hint: &str| TimeParseError {
        expected: "gc time",
        text: text.to_owned(),
        hint: hint.to_owned(),
    };
    let usage = "write 7 for 7 days, 7h for 7 hours, 30m for 30 minutes";
    let trimmed = text.trim();
    let retention = match trimmed.parse::<u64>() {
        Ok(days) => capped_seconds(days.saturating_mul(86_400)),
        Err(_) => {
            parse_go_duration(trimmed).ok_or_else(|| invalid_retention(usage))?.min(MAX_DURATION)
        }
    };
    if retention.is_zero() {
        Err(invalid_retention("it must be above zero"))
    } else {
        Ok(retention)
    }
}

fn parse_go_duration(text: &str) -> Option<Duration> {
    let mut total = Duration::ZERO;
    let mut rest = text;
    if rest.is_empty() {
        return None;
    }
    while !rest.is_empty() {
        let number_len = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let number: f64 = rest[..number_len].parse().ok()?;
        let unit_len = rest[number_len..]
            .find(|c: char| c.is_ascii_digit() || c == '.')
            .unwrap_or(rest.len() - number_len);
        let unit_seconds = match &rest[number_len..number_len + unit_len] {
            "h" => 3600.0,
            "m" => 60.0,
            "s" => 1.0,
            "ms" => 1e-3,
            "us" | "µs" => 1e-6,
            "ns" => 1e-9,
            _ => return None,
        };
        total = total.checked_add(Duration::try_from_secs_f64(number * unit_seconds).ok()?)?;
        rest = &rest[number_len + unit_len..];
    }
    Some(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_people_and_our_programs_write_them() {
        let berlin = parse_zone("Europe/Berlin").unwrap();
        for (text, expected) in [
            ("2026/12/26 15:10:10.451 +00:00", "2026-12-26T15:10:10.451Z"),
            ("[2026/12/26 15:10:10.451 +08:00]", "2026-12-26T07:10:10.451Z"),
            ("2026/12/26 15:10", "2026-12-26T14:10:00.000Z"),
            ("26 Dec 2026 15:10", "2026-12-26T14:10:00.000Z"),
            ("1 february 2026", "2026-01-31T23:00:00.000Z"),
            ("2026-12-26 15:10:10 +0530 IST", "2026-12-26T09:40:10.000Z"),
            ("2026-10-25 02:30:00 CEST", "2026-10-25T00:30:00.000Z"),
            ("2026-10-25 02:30:00 CET", "2026-10-25T01:30:00.000Z"),
        ] {
            assert_eq!(parse_ts(text, &berlin).map(utc).as_deref(), Ok(expected), "{text}");
        }
        for (text, reason) in [
            ("01/02/2026", "ambiguous"),
            ("1.2.26 10:00", "ambiguous"),
            ("2026-12-26 15:10 CST", "unknown time zone"),
        ] {
            assert!(parse_ts(text, &berlin).unwrap_err().to_string().contains(reason), "{text}");
        }
    }

    #[test]
    fn a_time_of_day_is_the_last_one() {
        let now = parse_ts("2026-11-22T12:57:55Z", &TimeZone::UTC).unwrap();
        let berlin = parse_zone("Europe/Berlin").unwrap();
        for (text, expected) in [
            ("13:57", "2026-11-22 13:57"),
            ("13:58", "2026-11-21 13:58"),
            ("9:30:01.5", "2026-11-22 09:30:01.5"),
            ("20:57 +08:00", "2026-11-22 20:57 +08:00"),
            ("00:10 Asia/Shanghai", "2026-11-22 00:10 Asia/Shanghai"),
        ] {
            let found = with_date(text, &berlin, now);
            assert_eq!(found, expected);
            assert!(parse_ts(&found, &berlin).is_ok(), "{found}");
        }
        // In autumn 02:30 comes twice, in spring it is missing.
        for (now, last) in [
            ("2026-10-25T01:45:00Z", "2026-10-25T01:30:00Z"),
            ("2026-10-25T01:15:00Z", "2026-10-25T00:30:00Z"),
            ("2026-03-29T10:00:00Z", "2026-03-28T01:30:00Z"),
        ] {
            let [now, last] = [now, last].map(|text| parse_ts(text, &TimeZone::UTC).unwrap());
            assert_eq!(parse_ts(&with_date("02:30", &berlin, now), &berlin).unwrap(), last);
        }
        for other in ["2026-11-22 12:00", "latest", "1546355220", "25:00", "12:00 Nowhere", "@5"] {
            assert_eq!(with_date(other, &berlin, now), other);
        }
    }

    #[test]
    fn times_are_written_with_their_offset() {
        let ts = Ts::new(405_367_742_791_680_000);
        let in_zone = |name: &str| time_in_zone(ts, &parse_zone(name).unwrap());
        assert_eq!(in_zone("Europe/Berlin"), "2019-01-01T16:07:00.000+01:00");
        assert_eq!(in_zone("-03:30"), "2019-01-01T11:37:00.000-03:30");
        assert_eq!(in_zone("UTC"), "2019-01-01T15:07:00.000Z");
        assert_eq!(parse_ts(&in_zone("Europe/Berlin"), &TimeZone::UTC), Ok(ts));
        assert!(parse_zone("Berlin").unwrap_err().contains("unknown time zone"));
    }

    #[test]
    fn all_forms_of_a_time_are_accepted() {
        let expected = parse_ts("2019-01-01T15:07:00Z", &TimeZone::UTC).unwrap();
        assert_eq!(expected.raw(), 405_367_742_791_680_000);
        for text in [
            "405367742791680000",
            "2019-01-01 15:07:00",
            "2019-01-01 23:07:00 +08:00",
            "2019-01-01 16:07:00 Europe/Berlin",
            "2019-01-01 15:07:00 UTC",
            "@1546355220",
            "1546355220",
            "1546355220000",
        ] {
            assert_eq!(parse_ts(text, &TimeZone::UTC).unwrap(), expected, "{text}");
        }
        assert_eq!(
            parse_ts("9999-01-01", &TimeZone::UTC).unwrap(),
            Ts::MAX,
            "beyond all timestamps"
        );
        let shanghai = TimeZone::get("Asia/Shanghai").unwrap();
        assert_eq!(parse_ts("2019-01-01 23:07:00", &shanghai).unwrap(), expected);
    }

    #[test]
    fn other_texts_are_not_times() {
        for (bad, reason) in [
            ("", "write a TSO"),
            ("yesterday", "write a TSO"),
            ("2019-13-01 00:00:00", "write a TSO"),
            ("2019-01-01 15:07:00 Mars/Olympus", "unknown time zone"),
            ("99999999999999999999", "at most 63 bits"),
            // Too long for seconds, not 13 digits, and as TSOs in the year 1970.
            ("154635522000", "it is not a time"),
            ("15463552200000", "it is not a time"),
        ] {
            let error = parse_ts(bad, &TimeZone::UTC).unwrap_err().to_string();
            assert!(error.contains(reason), "{bad:?}: {error}");
        }
    }

    #[test]
    fn retention_is_a_number_of_days_or_a_duration() {
        assert_eq!(parse_retention("7").unwrap(), Duration::from_secs(7 * 86_400));
        assert_eq!(parse_retention("8h").unwrap(), Duration::from_secs(8 * 3600));
        assert_eq!(parse_retention("1h30m").unwrap(), Duration::from_secs(5400));
        for ever in ["814488", "18446744073709551615", "99999999999h"] {
            assert_eq!(parse_retention(ever).unwrap(), MAX_DURATION, "{ever}");
        }
        let error = parse_retention("0").unwrap_err().to_string();
        assert!(error.contains("it must be above zero"), "{error}");
        for bad in ["", "7d", "-1", "h", "1.5.2h"] {
            let error = parse_retention(bad).unwrap_err().to_string();
            assert!(error.contains("write 7 for 7 days"), "{bad:?}: {error}");
        }
    }
}
