//! Emulates MySQL's global read lock. TiDB continues to accept writes, so the lock hides them
//! instead of blocking them: all sessions read at the lock's snapshot timestamp, and the binlog
//! appears to end there.
//!
//! **Invariant:** no client has seen anything later than the lock's timestamp, either through a
//! query or as a binlog event. The lock therefore first freezes the served end of the binlog and
//! blocks new snapshots, and only then gets its timestamp from PD.

use std::convert::Infallible;
use std::sync::{Arc, Weak};

use binlog_formats::mysql_binlog::Point;
use binlog_sink::mysql_binlog::Tail;
use binlog_types::CommitTs;
use binlog_upstream::{Failure, Lease, Leases};
use tokio::sync::{Mutex, watch};

use super::expiring::Expiring;
use super::moment::Moment;

/// The end of the files as clients see it. It never goes back.
pub(crate) struct ServedTail {
    written: watch::Receiver<Tail>,
    served: watch::Sender<Tail>,
    /// No group above the lowest of these is served.
    fences: Leases,
}

impl ServedTail {
    pub(crate) fn subscribe(&self) -> watch::Receiver<Tail> {
        self.update();
        self.served.subscribe()
    }

    pub(crate) async fn follow_files(&self) -> Infallible {
        let mut written = self.written.clone();
        while written.changed().await.is_ok() {
            self.update();
        }
        std::future::pending().await
    }

    /// Serves the groups up to the lock's own point, which the files may have passed in one step.
    pub(crate) fn extend_to(&self, point: &Point) {
        self.served.send_modify(|served| {
            if served.end.position < point.position {
                served.end = point.clone();
            }
        });
    }

    fn update(&self) {
        self.served.send_modify(|served| {
            let mut tail = self.written.borrow().clone();
            if self.fences.lowest().is_some_and(|fence| tail.end.commit_ts > fence) {
                tail.end = served.end.clone();
                tail.halt = None;
            }
            *served = tail;
        });
    }
}

/// Keeps the groups above a commit_ts from all clients, until it is dropped.
struct Fence {
    lease: Option<Lease>,
    tail: Arc<ServedTail>,
}

impl Drop for Fence {
    fn drop(&mut self) {
        drop(self.lease.take());
        self.tail.update();
    }
}

/// The sessions that have the lock share this. It ends with the last of them, or with its moment.
pub(crate) struct HeldLock {
    pub(crate) moment: Arc<Moment>,
    _fence: Expiring<Fence>,
}

pub(crate) struct ReadLock {
    pub(crate) tail: Arc<ServedTail>,
    held: Mutex<Weak<HeldLock>>,
}

impl ReadLock {
    pub(crate) fn new(written: watch::Receiver<Tail>) -> Self {
        let served = watch::Sender::new(written.borrow().clone());
        let tail = Arc::new(ServedTail { written, served, fences: Leases::default() });
        ReadLock { tail, held: Mutex::default() }
    }

    /// Returns the lock that is in force. Waits for a session that is just taking it.
    pub(crate) async fn current(&self) -> Option<Arc<HeldLock>> {
        in_force(&*self.held.lock().await)
    }

    /// Joins the lock that is in force, or else begins one at `moment`.
    pub(crate) async fn take(
        &self,
        moment: impl Future<Output = Result<Arc<Moment>, Failure>>,
    ) -> Result<Arc<HeldLock>, Failure> {
        let mut held = self.held.lock().await;
        if let Some(lock) = in_force(&held) {
            return Ok(lock);
        }
        let _standstill = self.fence(CommitTs::ZERO);
        let moment = moment.await?;
        let fence = Expiring::new(self.fence(moment.at), moment.deadline);
        let lock = Arc::new(HeldLock { moment, _fence: fence });
        *held = Arc::downgrade(&lock);
        Ok(lock)
    }

    fn fence(&self, at: CommitTs) -> Fence {
        Fence { lease: Some(self.tail.fences.take(at)), tail: Arc::clone(&self.tail) }
    }
}

fn in_force(lock: &Weak<HeldLock>) -> Option<Arc<HeldLock>> {
    lock.upgrade().filter(|lock| lock.moment.check_age().is_ok())
}
