//! Converts times between UTC and a zone whose offset changes.
//!
//! The generated SQL lists the zone's offsets itself, for two reasons. Servers know named zones
//! only if their time zone tables are loaded. And they resolve a repeated hour differently from
//! TiDB.

use binlog_catalog::TimeKind;
use binlog_catalog::codec::PackedTime;
use binlog_types::Zone;

/// The direction of a conversion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shift {
    ToLocal,
    ToUtc,
}

impl Shift {
    /// Returns the seconds to add to a wall-clock time. `clock` is that time, in seconds
    /// since 1970.
    fn seconds(self, zone: &Zone, clock: i64) -> i64 {
        match self {
            Shift::ToLocal => zone.offset_at_utc(clock).unwrap_or(0),
            Shift::ToUtc => -zone.offset_at_local(clock).unwrap_or(0),
        }
    }

    /// Whether the shift makes times later, on average.
    pub(super) fn is_forward(self, zone: &Zone) -> bool {
        zone.transitions().iter().map(|at| self.seconds(zone, *at)).sum::<i64>() > 0
    }

    /// Writes the converted value of a DATETIME column.
    pub(super) fn expression(self, zone: &Zone, column: &str) -> String {
        // The shift changes only at a transition. Its wall-clock time may be in UTC, in the old
        // offset or in the new one.
        let clocks = |at: i64| {
            [0, zone.offset_at_utc(at - 1).unwrap_or(0), zone.offset_at_utc(at).unwrap_or(0)]
                .map(|offset| at + offset)
        };
        let mut bounds: Vec<i64> = zone.transitions().into_iter().flat_map(clocks).collect();
        bounds.sort_unstable();
        bounds.dedup();
        bounds.retain(|bound| self.seconds(zone, bound - 1) != self.seconds(zone, *bound));
        let case = |bound: &i64| {
            let time = PackedTime::of_seconds(*bound, 0)?.text(TimeKind::DateTime, 0);
            Some(format!(" WHEN {column} < '{time}' THEN {}", self.seconds(zone, bound - 1)))
        };
        let cases: String = bounds.iter().filter_map(case).collect();
        let last = self.seconds(zone, i32::MAX.into());
        format!("{column} + INTERVAL (CASE WHEN FALSE THEN 0{cases} ELSE {last} END) SECOND")
    }
}
