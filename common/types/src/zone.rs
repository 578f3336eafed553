//! Time zones of TiDB sessions.

use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};

/// The time zone of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Zone {
    name: String,
    /// `None` if this machine's time zone database does not have the name.
    rules: Option<TimeZone>,
}

impl Zone {
    /// Converts the time zone in a DDL job: an offset in seconds east of UTC, or a name if the
    /// offset is 0. Returns `None` for UTC.
    pub fn of_location(name: &str, offset: i32) -> Option<Self> {
        if offset != 0 {
            let sign = if offset < 0 { '-' } else { '+' };
            let minutes = offset.unsigned_abs() / 60;
            let name = format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60);
            let rules = Offset::from_seconds(offset).ok().map(TimeZone::fixed);
            return Some(Zone { name, rules });
        }
        if matches!(name, "" | "UTC" | "Etc/UTC" | "Etc/UCT" | "UCT" | "Zulu") {
            return None;
        }
        Some(Zone { name: name.to_owned(), rules: TimeZone::get(name).ok() })
    }

    /// The name, as MySQL's `time_zone` accepts it: `+08:00` or `Asia/Shanghai`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether the zone's offsets are known.
    pub fn is_known(&self) -> bool {
        self.rules.is_some()
    }

    /// The offset in seconds east of UTC at the Unix time `unix_seconds`. `None` if the zone is
    /// unknown or the time is out of range.
    pub fn offset_at_utc(&self, unix_seconds: i64) -> Option<i64> {
        let time = Timestamp::from_second(unix_seconds).ok()?;
        Some(self.rules.as_ref()?.to_offset(time).seconds().into())
    }

    /// Like [`Zone::offset_at_utc`], for a local time. `local_seconds` is the wall-clock time,
    /// converted to Unix seconds as if it were UTC.
    ///
    /// Around a transition, a local time can be ambiguous or nonexistent. This picks the same
    /// offset as TiDB, which uses Go's
    /// [`time.Date`](https://github.com/golang/go/blob/go1.21.0/src/time/time.go#L1505).
    pub fn offset_at_local(&self, local_seconds: i64) -> Option<i64> {
        self.offset_at_utc(local_seconds - self.offset_at_utc(local_seconds)?)
    }

    /// The Unix times at which the offset changes, from 1970 to the end of the type TIMESTAMP
    /// in 2038.
    pub fn transitions(&self) -> Vec<i64> {
        let transitions =
            self.rules.iter().flat_map(|rules| rules.following(Timestamp::UNIX_EPOCH));
        transitions
            .map(|change| change.timestamp().as_second())
            .take_while(|at| *at <= i32::MAX.into())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_follow_the_zone() {
        assert_eq!(Zone::of_location("UTC", 0), None);
        let fixed = Zone::of_location("UTC", -12_600).unwrap();
        assert_eq!((fixed.name(), fixed.offset_at_utc(0)), ("-03:30", Some(-12_600)));
        let berlin = Zone::of_location("Europe/Berlin", 0).unwrap();
        // 2024-07-01 12:00 and 2024-01-01 12:00.
        for (clock, offset) in [(1_719_835_200, 7200), (1_704_110_400, 3600)] {
            assert_eq!(berlin.offset_at_local(clock), Some(offset));
            assert_eq!(berlin.offset_at_utc(clock - offset), Some(offset));
        }
        // 2024-03-31 02:30 does not exist in Berlin, and 2024-10-27 02:30 exists twice.
        assert_eq!(berlin.offset_at_local(1_711_852_200), Some(3600));
        assert_eq!(berlin.offset_at_local(1_729_996_200), Some(3600));
        let unknown = Zone::of_location("Local", 0).unwrap();
        assert!(
            !unknown.is_known()
                && unknown.offset_at_utc(0).is_none()
                && unknown.offset_at_local(0).is_none()
        );
    }
}
