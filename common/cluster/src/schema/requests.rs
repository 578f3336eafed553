//! Remembers DDL jobs that readers have requested by their ids.
//!
//! Jobs, tables, partitions and sequences get their ids from the same counter. So a job that ran
//! for a long time can have a much lower id than the jobs that finished last, and the follower
//! reads it only on request.

use std::collections::BTreeMap;
use std::time::Duration;

use binlog_types::{Backoff, ClockHandle, JobId};
use parking_lot::Mutex;

/// How long to keep looking for a job after its last request. A job can appear late, because TiDB
/// moves it into the history only when no transaction uses the old schema any more.
const REQUEST_LIFETIME: Duration = Duration::from_secs(3600);
/// The first pause between two attempts. It doubles each time.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The maximum number of pending requests. Some binlogs, such as the binlogs of `SETVAL`, never get
/// a job.
const MAX_REQUESTS: usize = 4096;

/// Jobs that a [`SchemaFollower`](super::SchemaFollower) has to find.
#[derive(Debug)]
pub struct JobRequests {
    clock: ClockHandle,
    requests: Mutex<BTreeMap<JobId, Request>>,
}

#[derive(Debug)]
struct Request {
    next_attempt: Duration,
    backoff: Backoff,
    expires_at: Duration,
}

impl JobRequests {
    /// Creates an empty list.
    pub fn new(clock: ClockHandle) -> Self {
        JobRequests { clock, requests: Mutex::default() }
    }

    /// Requests a job. Polls look for it with exponential backoff, until it is found or an hour has
    /// passed.
    pub fn add(&self, job: JobId) {
        let now = self.clock.monotonic();
        let mut requests = self.requests.lock();
        if requests.len() >= MAX_REQUESTS
            && !requests.contains_key(&job)
            && let Some(oldest) =
                requests.iter().min_by_key(|(_, r)| r.expires_at).map(|(id, _)| *id)
        {
            requests.remove(&oldest);
        }
        let expires_at = now + REQUEST_LIFETIME;
        requests.insert(
            job,
            Request {
                next_attempt: now,
                backoff: Backoff::new(FIRST_PAUSE, REQUEST_LIFETIME),
                expires_at,
            },
        );
    }

    /// Returns the jobs to look for now, and schedules their next attempts.
    pub(super) fn take_due(&self) -> Vec<JobId> {
        let now = self.clock.monotonic();
        let mut requests = self.requests.lock();
        requests.retain(|_, request| request.expires_at > now);
        let mut due = Vec::new();
        for (job, request) in requests.iter_mut() {
            if request.next_attempt <= now {
                request.next_attempt = now + request.backoff.next_pause();
                due.push(*job);
            }
        }
        due
    }

    /// Removes the request for a job that was found.
    pub(super) fn remove(&self, job: JobId) {
        self.requests.lock().remove(&job);
    }
}

#[cfg(test)]
mod tests {
    use binlog_types::ManualClock;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn requested_jobs_are_polled_less_and_less_often_for_an_hour() {
        let clock = ManualClock::new(0);
        let requests = JobRequests::new(clock.clone());
        requests.add(JobId(7));
        let mut looks = Vec::new();
        for second in 0..8000 {
            looks.extend(requests.take_due().iter().map(|_| second));
            clock.advance(SECOND);
        }
        assert_eq!(looks[..5], [0, 1, 3, 7, 15]);
        assert!(looks.len() < 14 && looks.last() < Some(&3600), "{looks:?}");

        requests.add(JobId(7));
        requests.add(JobId(8));
        assert_eq!(requests.take_due(), [JobId(7), JobId(8)]);
        assert_eq!(requests.take_due(), []);
        requests.remove(JobId(7));
        requests.add(JobId(8));
        assert_eq!(requests.take_due(), [JobId(8)], "asked for again");
    }

    #[test]
    fn the_oldest_request_is_dropped_at_the_limit() {
        let clock = ManualClock::new(0);
        let requests = JobRequests::new(clock.clone());
        for id in 0..=MAX_REQUESTS as i64 {
            requests.add(JobId(id));
            clock.advance(Duration::from_millis(1));
        }
        let due = requests.take_due();
        assert_eq!((due.len(), due[0]), (MAX_REQUESTS, JobId(1)));
    }
}
