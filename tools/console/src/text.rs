//! Formats numbers and times for display.

use std::time::Duration;

use binlog_types::{CommitTs, Range, Ts, output_zone};
use jiff::Timestamp;

/// Groups the digits in threes, with narrow spaces that do not break.
pub(crate) fn number(number: u64) -> String {
    let digits = number.to_string();
    let groups = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
    groups.collect::<Vec<_>>().join("\u{202f}")
}

/// A number with its unit: `1 row`, `2 rows`.
pub(crate) fn count(amount: u64, unit: &str) -> String {
    format!("{} {unit}{}", number(amount), if amount == 1 { "" } else { "s" })
}

/// Formats a duration in one unit, rounded down: `1 minute`, `90 seconds`, `2 hours`. Uses the
/// largest unit that fits exactly once, or at least twice.
pub(crate) fn duration(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let mut units = [(86_400, "day"), (3600, "hour"), (60, "minute")].into_iter();
    let (length, unit) = units
        .find(|(length, _)| seconds == *length || seconds >= 2 * length)
        .unwrap_or((1, "second"));
    count(seconds / length, unit)
}

/// Formats milliseconds since 1970 in the zone of the console, as `strftime` does.
pub(crate) fn format_millis(millis: u64, format: &str) -> String {
    let moment =
        i64::try_from(millis).ok().and_then(|millis| Timestamp::from_millisecond(millis).ok());
    moment.unwrap_or(Timestamp::MAX).to_zoned(output_zone()).strftime(format).to_string()
}

/// A time to the second.
pub(crate) fn time(ts: Ts) -> String {
    format_millis(ts.physical(), "%F %T")
}

/// The time of a commit, to the millisecond.
pub(crate) fn commit_time(commit_ts: CommitTs) -> String {
    format_millis(commit_ts.ts().physical(), "%F %T%.3f")
}

/// The start and the end of a range. The end has a date only if it is on another day.
pub(crate) fn range(range: Range) -> String {
    let [start, end] = [range.after, range.through].map(|ts| ts.ts().next().physical());
    if range.after == CommitTs::ZERO {
        return format!("the beginning to {}", format_millis(end, "%F %T"));
    }
    let is_one_day = format_millis(start, "%F") == format_millis(end, "%F");
    format!(
        "{} to {}",
        format_millis(start, "%F %T"),
        format_millis(end, if is_one_day { "%T" } else { "%F %T" })
    )
}

/// Turns a message into a sentence: removes `note: `, capitalises it, and adds a full stop.
pub(crate) fn sentence(message: &str) -> String {
    let mut characters = message.trim_start_matches("note: ").chars();
    let first: String = characters.next().into_iter().flat_map(char::to_uppercase).collect();
    let end = if message.ends_with(['.', '?']) { "" } else { "." };
    format!("{first}{}{end}", characters.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_groups_and_units() {
        assert_eq!([0, 999, 40_000].map(number), ["0", "999", "40\u{202f}000"]);
        let durations =
            [1, 60, 90, 7200, 86_400].map(|seconds| duration(Duration::from_secs(seconds)));
        assert_eq!(durations, ["1 second", "1 minute", "90 seconds", "2 hours", "1 day"]);
    }
}
