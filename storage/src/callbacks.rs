//! Calls registered callbacks when a timestamp, such as the watermark, advances.

use std::sync::{Arc, Weak};

use binlog_types::CommitTs;
use parking_lot::Mutex;

/// A function that is called with the new timestamp.
pub(crate) type OnWatermark = Box<dyn Fn(CommitTs) + Send + Sync>;

type CallbackList = Vec<(u64, Arc<OnWatermark>)>;

#[derive(Default)]
struct State {
    next_id: u64,
    /// Copy-on-write, so that callbacks run without the lock.
    list: Arc<CallbackList>,
}

#[derive(Default)]
pub(crate) struct Callbacks(Mutex<State>);

impl Callbacks {
    /// Registers `callback` until the guard is dropped.
    pub(crate) fn add(self: &Arc<Self>, callback: OnWatermark) -> WatermarkGuard {
        let mut state = self.0.lock();
        let id = state.next_id;
        state.next_id += 1;
        Arc::make_mut(&mut state.list).push((id, Arc::new(callback)));
        WatermarkGuard { id, callbacks: Arc::downgrade(self) }
    }

    pub(crate) fn call_all(&self, watermark: CommitTs) {
        let list = Arc::clone(&self.0.lock().list);
        for (_, callback) in list.iter() {
            callback(watermark);
        }
    }
}

impl std::fmt::Debug for Callbacks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Callbacks").finish_non_exhaustive()
    }
}

/// Unregisters a callback, such as one passed to
/// [`Store::on_watermark`](crate::Store::on_watermark), when dropped. A call in progress may still
/// finish.
#[derive(Debug)]
#[must_use = "the function is unregistered when this is dropped"]
pub struct WatermarkGuard {
    id: u64,
    callbacks: Weak<Callbacks>,
}

impl Drop for WatermarkGuard {
    fn drop(&mut self) {
        if let Some(callbacks) = self.callbacks.upgrade() {
            Arc::make_mut(&mut callbacks.0.lock().list).retain(|(id, _)| *id != self.id);
        }
    }
}
