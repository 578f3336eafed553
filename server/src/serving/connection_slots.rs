//! Limits the number of client connections, so that the store never runs out of file descriptors.
//!
//! Each connection counts against the process's open file limit. A connection that has not sent a
//! request yet is closed after a minute, or earlier if a new client needs its slot. A connection
//! that has sent a request keeps its slot.

use std::collections::VecDeque;
use std::future::pending;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use rustix::process::{Resource, getrlimit};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// File descriptors reserved for other uses: RocksDB keeps up to 512 files open, the store about
/// 100 that it is going to delete, and this pump connects to PD, TiKV and drainers.
const RESERVED_FILES: u64 = 768;
/// A cap well above what a cluster needs, because each connection takes some memory.
const MAX_CONNECTIONS: u64 = 16_384;
/// How long a connection may stay without a request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How many idle connections the pump closes when there is no free slot. More than one, so that the
/// next clients do not have to wait, too.
const MAX_CLOSED_AT_ONCE: usize = 16;
/// How long a new client waits for an idle connection to close.
const SLOT_TIMEOUT: Duration = Duration::from_secs(2);

/// How many client connections are possible with this limit of open files.
fn max_connections(max_open_files: u64) -> u64 {
    max_open_files.saturating_sub(RESERVED_FILES).max(max_open_files / 4).clamp(1, MAX_CONNECTIONS)
}

/// Assigns slots to connections.
#[derive(Debug)]
pub(crate) struct ConnectionSlots {
    max_connections: usize,
    idle_timeout: Duration,
    free_slots: Arc<Semaphore>,
    /// Slots of connections that have sent no request yet, the oldest first.
    idle: VecDeque<Weak<ConnectionSlot>>,
    /// Whether the last new client got no slot.
    refuses: bool,
}

/// The slot of one connection. It becomes free when the last clone is dropped.
#[derive(Debug)]
pub(crate) struct ConnectionSlot {
    idle_timeout: Duration,
    has_sent_request: AtomicBool,
    must_close: Notify,
    _permit: OwnedSemaphorePermit,
}

impl ConnectionSlots {
    /// Derives the number of slots from the process's limit of open files.
    pub(crate) fn new() -> Self {
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        if files < 2 * RESERVED_FILES {
            tracing::warn!(
                files,
                connections = max_connections(files),
                "the limit of open files allows this pump only few connections; raise it (ulimit \
                 -n)"
            );
        }
        Self::with_limits(max_connections(files) as usize, IDLE_TIMEOUT)
    }

    fn with_limits(max_connections: usize, idle_timeout: Duration) -> Self {
        let free_slots = Arc::new(Semaphore::new(max_connections));
        ConnectionSlots {
            max_connections,
            idle_timeout,
            free_slots,
            idle: VecDeque::new(),
            refuses: false,
        }
    }

    /// Takes a slot for a new connection. Returns `None` if all slots are in use.
    pub(crate) async fn take(&mut self) -> Option<Arc<ConnectionSlot>> {
        let mut permit = Arc::clone(&self.free_slots).try_acquire_owned().ok();
        if permit.is_none() && self.close_idle() {
            let freed = timeout(SLOT_TIMEOUT, Arc::clone(&self.free_slots).acquire_owned()).await;
            permit = freed.ok().and_then(Result::ok);
        }
        if permit.is_none() && !self.refuses {
            tracing::warn!(
                connections = self.max_connections,
                "the pump has reached its limit of connections; it refuses new ones until others \
                 end"
            );
        }
        self.refuses = permit.is_none();
        let slot = Arc::new(ConnectionSlot {
            idle_timeout: self.idle_timeout,
            has_sent_request: AtomicBool::new(false),
            must_close: Notify::new(),
            _permit: permit?,
        });
        while self
            .idle
            .front()
            .is_some_and(|oldest| oldest.upgrade().is_none_or(|slot| slot.has_sent_request()))
        {
            self.idle.pop_front();
        }
        self.idle.push_back(Arc::downgrade(&slot));
        Some(slot)
    }

    /// Tells the oldest idle connections to close. False if there is none.
    fn close_idle(&mut self) -> bool {
        let mut closing = 0;
        while closing < MAX_CLOSED_AT_ONCE
            && let Some(oldest) = self.idle.pop_front()
        {
            if let Some(slot) = oldest.upgrade().filter(|slot| !slot.has_sent_request()) {
                slot.must_close.notify_one();
                closing += 1;
            }
        }
        closing > 0
    }
}

impl ConnectionSlot {
    /// Records that the connection has sent a request, so that it keeps its slot.
    pub(crate) fn record_request(&self) {
        // Every request calls this. Write only once, because each write invalidates the cache line
        // on other cores.
        if !self.has_sent_request() {
            self.has_sent_request.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn has_sent_request(&self) -> bool {
        self.has_sent_request.load(Ordering::Relaxed)
    }

    /// Completes when the connection must close for being idle. Stays pending if a request has
    /// arrived by then.
    pub(crate) async fn wait_to_close(&self) {
        let _ = timeout(self.idle_timeout, self.must_close.notified()).await;
        if self.has_sent_request() {
            pending().await
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_open_files_for_the_store() {
        for (files, expected) in [
            (1024, 256),
            (256, 64),
            (4096, 3328),
            (1, 1),
            (1 << 20, MAX_CONNECTIONS),
            (u64::MAX, MAX_CONNECTIONS),
        ] {
            assert_eq!(max_connections(files), expected, "{files}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn idle_connections_close_for_new_ones() {
        let soon = Duration::from_millis(50);
        let mut slots = ConnectionSlots::with_limits(3, soon * 100);
        let busy = slots.take().await.unwrap();
        busy.record_request();
        let silent = [slots.take().await.unwrap(), slots.take().await.unwrap()];
        let silent = silent.map(|slot| tokio::spawn(async move { slot.wait_to_close().await }));
        // Both connections are told to close, so both slots become free.
        let next = [slots.take().await.unwrap(), slots.take().await.unwrap()];
        for connection in silent {
            connection.await.unwrap();
        }
        next.iter().for_each(|slot| slot.record_request());
        assert!(slots.take().await.is_none(), "nobody who asked has to go");
        drop(next);
        assert!(slots.take().await.is_some());
        assert!(timeout(soon, busy.wait_to_close()).await.is_err());

        let mut slots = ConnectionSlots::with_limits(3, soon);
        let [silent, late] = [slots.take().await.unwrap(), slots.take().await.unwrap()];
        late.record_request();
        silent.wait_to_close().await;
        assert!(timeout(soon * 3, late.wait_to_close()).await.is_err());
    }
}
