//! Parses relative times, such as `2h` and `yesterday 14:00`.

use jiff::fmt::friendly::SpanParser;
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};

use crate::time::{parse_ts, parse_zone, time_in_zone, with_date};
use crate::ts::Ts;

/// Rewrites a time relative to `now` as an absolute time that [`parse_ts`] accepts. Returns any
/// other text unchanged.
pub fn absolute_time(text: &str, zone: &TimeZone, now: Ts) -> String {
    match relative_time(text, zone, now) {
        Some(moment) => time_in_zone(moment, zone),
        None => with_date(text, zone, now),
    }
}

/// Parses `2h`, `2 hours ago`, `now`, and `today` or `yesterday` with an optional time and zone.
pub fn relative_time(text: &str, zone: &TimeZone, now: Ts) -> Option<Ts> {
    let present = Timestamp::from_millisecond(now.physical().try_into().ok()?).ok()?;
    let words: Vec<&str> = text.split_whitespace().collect();
    let (first, rest) = words.split_first()?;
    match first.to_lowercase().as_str() {
        "now" if rest.is_empty() => Some(now),
        "today" => on_day(0, rest, zone, present),
        "yesterday" => on_day(1, rest, zone, present),
        _ => ago(&words.join(" "), zone, present),
    }
}

fn on_day(days_ago: i64, words: &[&str], zone: &TimeZone, present: Timestamp) -> Option<Ts> {
    let words = words.strip_prefix(&["at"]).unwrap_or(words);
    let (words, zone) = match words.last().and_then(|name| parse_zone(name).ok()) {
        Some(named) => (words.split_last()?.1, named),
        None => (words, zone.clone()),
    };
    let date = zone.to_datetime(present).date().checked_sub(Span::new().days(days_ago)).ok()?;
    let time = words.join(" ");
    let leading_zero = if time.find(':') == Some(1) { "0" } else { "" };
    parse_ts(&format!("{date} {leading_zero}{time}"), &zone).ok()
}

fn ago(text: &str, zone: &TimeZone, present: Timestamp) -> Option<Ts> {
    // Jiff would parse the time of day `12:30:00` as a duration, and `+2h` is not in the past.
    if text.contains([':', '+']) {
        return None;
    }
    // `2M` may be minutes or months.
    if text.split(|c: char| !c.is_alphabetic()).any(|unit| unit == "M") {
        return None;
    }
    let span = SpanParser::new().parse_span(text.to_lowercase()).ok()?;
    let moment = present.to_zoned(zone.clone()).checked_sub(span.abs()).ok()?;
    Some(Ts::compose(moment.timestamp().as_millisecond().try_into().ok()?, 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_times_get_a_date_and_an_offset() {
        let berlin = parse_zone("Europe/Berlin").unwrap();
        // The clocks were set back that morning.
        let now = parse_ts("2026-10-25 20:00", &berlin).unwrap();
        for (text, expected) in [
            ("2h", "2026-10-25T18:00:00.000+01:00"),
            ("-2h", "2026-10-25T18:00:00.000+01:00"),
            (" 2 Hours  ago", "2026-10-25T18:00:00.000+01:00"),
            ("1h30m", "2026-10-25T18:30:00.000+01:00"),
            ("1d", "2026-10-24T20:00:00.000+02:00"),
            ("24h", "2026-10-24T21:00:00.000+02:00"),
            ("now", "2026-10-25T20:00:00.000+01:00"),
            ("Yesterday", "2026-10-24T00:00:00.000+02:00"),
            ("yesterday 14:00", "2026-10-24T14:00:00.000+02:00"),
            ("today at 9:30", "2026-10-25T09:30:00.000+01:00"),
            ("yesterday 14:00 Asia/Shanghai", "2026-10-25T07:00:00.000+01:00"),
            ("12:30:00", "2026-10-25 12:30:00"),
        ] {
            assert_eq!(absolute_time(text, &berlin, now), expected, "{text}");
        }
        for other in
            ["", "2", "+2h", "2M", "25:00:00", "99 years", "1 May 2026", "yesterday 2:00 pm"]
        {
            assert_eq!(absolute_time(other, &berlin, now), other);
        }
    }
}
