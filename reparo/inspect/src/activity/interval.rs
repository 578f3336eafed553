//! The intervals of a histogram. They are aligned to full hours and to midnight in the output time
//! zone.

use std::time::Duration;

use binlog_error::Error;
use binlog_types::output_zone;
use jiff::civil::{Date, date};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

const DAY_SECONDS: u64 = 86_400;
const QUARTER_HOUR_SECONDS: u64 = 900;
const FIRST_DATE: Date = date(1970, 1, 1);

/// Returns the start of the interval that contains `millis`. Times are in milliseconds since 1970.
pub fn start_of_interval(millis: u64, length: Duration) -> u64 {
    start_in_zone(millis, length, &output_zone())
}

/// Returns the interval length for counting in the pumps: the GCD of `length` and 15 minutes. UTC
/// offsets are multiples of 15 minutes, so a counted interval never straddles two histogram
/// intervals.
pub(crate) fn counted_interval(length: Duration) -> Duration {
    let mut divisor = length.as_secs();
    let mut remainder = QUARTER_HOUR_SECONDS;
    while remainder > 0 {
        (divisor, remainder) = (remainder, divisor % remainder);
    }
    Duration::from_secs(divisor)
}

/// Returns the end of the interval that begins at `start`. A day with a clock change has 23 or 25
/// hours.
pub fn end_of_interval(start: u64, length: Duration) -> u64 {
    end_in_zone(start, length, &output_zone())
}

fn start_in_zone(millis: u64, length: Duration, zone: &TimeZone) -> u64 {
    let length_millis = length.as_millis() as u64;
    let Some(moment) = moment(millis) else { return millis / length_millis * length_millis };
    if let Some(days) = whole_days(length) {
        let date = moment.to_zoned(zone.clone()).date();
        let days_since_first = date.duration_since(FIRST_DATE).as_hours() / 24;
        return midnight(date, -days_since_first.rem_euclid(days), zone).unwrap_or(millis);
    }
    let offset_millis = i64::from(zone.to_offset(moment).seconds()) * 1000;
    let into_interval = (moment.as_millisecond() + offset_millis).rem_euclid(length_millis as i64);
    millis.saturating_sub(into_interval.unsigned_abs())
}

fn end_in_zone(start: u64, length: Duration, zone: &TimeZone) -> u64 {
    let next_midnight = whole_days(length).and_then(|days| {
        let date = moment(start)?.to_zoned(zone.clone()).date();
        midnight(date, days, zone)
    });
    next_midnight.unwrap_or(start + length.as_millis() as u64)
}

fn moment(millis: u64) -> Option<Timestamp> {
    Timestamp::from_millisecond(i64::try_from(millis).ok()?).ok()
}

/// The number of days, if the interval consists of whole days.
fn whole_days(length: Duration) -> Option<i64> {
    let seconds = length.as_secs();
    seconds.is_multiple_of(DAY_SECONDS).then_some((seconds / DAY_SECONDS) as i64)
}

/// Returns midnight, `days` days after `date`. If a clock change skips that midnight, returns the
/// first instant of the day.
fn midnight(date: Date, days: i64, zone: &TimeZone) -> Option<u64> {
    let date = date.checked_add(SignedDuration::from_hours(24 * days)).ok()?;
    let start = date.to_zoned(zone.clone()).ok()?;
    u64::try_from(start.timestamp().as_millisecond()).ok()
}

/// Reads a duration such as `10s`, `1m`, `2h` or `1d`.
pub fn parse_interval(text: &str) -> Result<Duration, Error> {
    let invalid = || {
        Error::Config(format!(
            "-by: {text:?} is not a duration from 1s to 366d, such as 10s, 1m, 2h or 1d"
        ))
    };
    let unit = text.chars().last().ok_or_else(invalid)?;
    let number = text.strip_suffix(unit).unwrap_or_default();
    let number: u64 = if number.is_empty() { 1 } else { number.parse().map_err(|_| invalid())? };
    let seconds = match unit {
        's' => 1,
        'm' => 60,
        'h' => 3600,
        'd' => 86_400,
        _ => return Err(invalid()),
    };
    match number.checked_mul(seconds) {
        Some(seconds) if (1..=366 * 86_400).contains(&seconds) => Ok(Duration::from_secs(seconds)),
        _ => Err(invalid()),
    }
}

#[cfg(test)]
mod tests {
    use binlog_types::{parse_ts, parse_zone};

    use super::*;

    #[test]
    fn intervals_are_parsed() {
        let seconds = |text: &str| parse_interval(text).map(|d| d.as_secs()).ok();
        assert_eq!(seconds("1m"), Some(60));
        assert_eq!(seconds("h"), Some(3600));
        assert_eq!(seconds("10s"), Some(10));
        for bad in ["", "0s", "5", "1y", "-1m", "99999999999999999999d", "9999d"] {
            assert_eq!(seconds(bad), None, "{bad}");
        }
    }

    #[test]
    fn intervals_begin_at_local_times() {
        let hour = Duration::from_secs(3600);
        let day = Duration::from_secs(DAY_SECONDS);
        for (zone, moment, length, start, end) in [
            ("UTC", "2026-11-22 12:57:55", day, "2026-11-22 00:00", "2026-11-23 00:00"),
            ("Europe/Berlin", "2026-11-22 00:30", day, "2026-11-22 00:00", "2026-11-23 00:00"),
            // Clocks are set back, and the day has 25 hours.
            ("Europe/Berlin", "2026-10-25 23:30", day, "2026-10-25 00:00", "2026-10-26 00:00"),
            ("Europe/Berlin", "2026-10-25 23:30", hour, "2026-10-25 23:00", "2026-10-26 00:00"),
            // The hour from 2 to 3 o'clock comes twice.
            (
                "Europe/Berlin",
                "2026-10-25T00:30:00Z",
                hour,
                "2026-10-25T00:00:00Z",
                "2026-10-25T01:00:00Z",
            ),
            (
                "Europe/Berlin",
                "2026-10-25T01:30:00Z",
                hour,
                "2026-10-25T01:00:00Z",
                "2026-10-25T02:00:00Z",
            ),
            ("Europe/Berlin", "2026-03-29 23:30", day, "2026-03-29 00:00", "2026-03-30 00:00"),
            ("Asia/Kolkata", "2026-11-22 13:10", hour, "2026-11-22 13:00", "2026-11-22 14:00"),
            // Clocks are set forward at midnight.
            ("Asia/Beirut", "2026-03-29 05:00", day, "2026-03-29 01:00", "2026-03-30 00:00"),
            ("UTC", "1970-01-16 05:00", 7 * day, "1970-01-15 00:00", "1970-01-22 00:00"),
        ] {
            let zone = parse_zone(zone).unwrap();
            let millis = |text: &str| parse_ts(text, &zone).unwrap().physical();
            let found = start_in_zone(millis(moment), length, &zone);
            assert_eq!(
                (found, end_in_zone(found, length, &zone)),
                (millis(start), millis(end)),
                "{moment}"
            );
        }
    }

    #[test]
    fn counted_intervals_are_inside_local_ones() {
        let start = parse_ts("2026-10-24", &TimeZone::UTC).unwrap().physical();
        for zone in ["UTC", "Europe/Berlin", "Asia/Kathmandu", "Australia/Lord_Howe"] {
            let zone = parse_zone(zone).unwrap();
            for minutes in [1, 7, 10, 60, 90, 1440, 10_080] {
                let length = Duration::from_secs(60 * minutes);
                let counted = counted_interval(length).as_millis() as u64;
                assert!(counted >= 60_000);
                for millis in (0..3 * DAY_SECONDS * 1000).step_by(60_000) {
                    let found = start_in_zone(start + millis, length, &zone);
                    let of_counted =
                        start_in_zone((start + millis) / counted * counted, length, &zone);
                    assert_eq!(found, of_counted, "{millis}, {length:?}");
                }
            }
        }
    }
}
