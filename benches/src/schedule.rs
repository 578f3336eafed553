//! An open-loop load: transactions arrive at a fixed rate, whatever the pump does. A client that
//! waits for each response would send less during a stall, and hide it from the percentiles
//! (coordinated omission).

use std::time::{Duration, Instant};

use tokio::sync::{Mutex, mpsc};

/// The transactions of one tick are due together.
const TICK: Duration = Duration::from_millis(1);

/// The times at which transactions are due, shared by all writers.
pub(crate) struct Schedule(Mutex<mpsc::UnboundedReceiver<Instant>>);

impl Schedule {
    /// Uses a thread, because Tokio's timers are up to two milliseconds late.
    pub(crate) fn start(per_second: u64) -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        std::thread::spawn(move || {
            let begun = Instant::now();
            (0..).map(|number| begun + TICK * (number * 1000 / per_second) as u32).try_for_each(
                |due| {
                    std::thread::sleep(due.saturating_duration_since(Instant::now()));
                    sender.send(due)
                },
            )
        });
        Schedule(Mutex::new(receiver))
    }

    /// Waits for the next transaction, and returns when it was due. Without a schedule, that is now.
    pub(crate) async fn next(schedule: Option<&Self>) -> Instant {
        let Some(Schedule(moments)) = schedule else { return Instant::now() };
        moments.lock().await.recv().await.unwrap_or_else(Instant::now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_late_writer_gets_the_moments_that_it_has_missed() {
        let schedule = Schedule::start(500);
        let first = Schedule::next(Some(&schedule)).await;
        tokio::time::sleep(50 * TICK).await;
        assert_eq!(Schedule::next(Some(&schedule)).await - first, 2 * TICK);
    }
}
