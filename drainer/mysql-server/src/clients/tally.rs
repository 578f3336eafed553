//! Counts client errors, and rate-limits their logging.

use std::net::IpAddr;
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(60);
const MAX_LINES: usize = 30;
/// So that a client which tries again and again leaves room for the errors of others.
const MAX_LINES_OF_A_KIND: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Kind {
    host: IpAddr,
    code: u16,
}

#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) total: u64,
    not_logged: u64,
    period_end: Duration,
    /// The lines of this period.
    lines: Vec<Kind>,
}

impl Tally {
    /// Counts an error. If it may be logged, returns how many were not since the last line.
    pub(super) fn count(&mut self, host: IpAddr, code: u16, now: Duration) -> Option<u64> {
        self.total += 1;
        if now >= self.period_end {
            self.period_end = now + PERIOD;
            self.lines.clear();
        }
        let kind = Kind { host, code };
        let of_this_kind = self.lines.iter().filter(|line| **line == kind).count();
        if self.lines.len() == MAX_LINES || of_this_kind == MAX_LINES_OF_A_KIND {
            self.not_logged += 1;
            return None;
        }
        self.lines.push(kind);
        Some(std::mem::take(&mut self.not_logged))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_counted_and_leaves_room_for_other_errors() {
        let mut tally = Tally::default();
        let mut count = |code, now| tally.count([127, 0, 0, 1].into(), code, now);
        assert_eq!((0..100).filter_map(|_| count(1045, Duration::ZERO)).count(), 3);
        assert_eq!(count(1236, Duration::ZERO), Some(97));
        assert_eq!((0..100).filter_map(|code| count(code, Duration::ZERO)).count(), 26);
        assert_eq!(count(1045, PERIOD), Some(74));
        assert_eq!(tally.total, 202);
    }
}
