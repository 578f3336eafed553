//! PD's timestamps.

use binlog_types::{ClockHandle, SystemClock, Ts};
use parking_lot::Mutex;

/// Creates timestamps from the clock, or up to a fixed limit.
#[derive(Debug)]
pub(super) struct Oracle {
    clock: ClockHandle,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    last: Ts,
    /// The limit. While it is set, timestamps do not follow the clock.
    ceiling: Option<Ts>,
}

impl Oracle {
    pub(super) fn new() -> Self {
        Oracle { clock: SystemClock::handle(), state: Mutex::default() }
    }

    /// Takes `count` timestamps, and returns the last one.
    pub(super) fn take(&self, count: u32) -> Ts {
        let mut state = self.state.lock();
        let next = Ts::new(state.last.raw() + u64::from(count.max(1)));
        let next = match state.ceiling {
            Some(ceiling) => next.min(ceiling),
            None => next.max(Ts::compose(self.clock.unix_millis(), u64::from(count))),
        };
        state.last = state.last.max(next);
        state.last
    }

    /// A timestamp that is at or above all returned ones.
    pub(super) fn reached(&self) -> Ts {
        let state = self.state.lock();
        let clock = Ts::compose(self.clock.unix_millis() + 1, 0);
        if state.ceiling.is_some() { state.last } else { state.last.max(clock) }
    }

    pub(super) fn set_floor(&self, floor: Ts) {
        let mut state = self.state.lock();
        state.last = state.last.max(floor);
    }

    pub(super) fn set_ceiling(&self, ceiling: Option<Ts>) {
        self.state.lock().ceiling = ceiling;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_follow_the_clock_or_stop_at_the_limit() {
        let oracle = Oracle::new();
        oracle.set_ceiling(Some(Ts::new(105)));
        oracle.set_floor(Ts::new(100));
        assert_eq!([1, 1, 2, 9, 1].map(|n| oracle.take(n).raw()), [101, 102, 104, 105, 105]);
        oracle.set_ceiling(None);
        let now = oracle.take(1);
        assert!(now.physical() > 1_700_000_000_000 && oracle.take(1) > now);
    }
}
