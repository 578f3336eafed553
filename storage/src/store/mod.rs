//! Defines [`Store`], the public API of this crate.
//!
//! - `open` opens a store, read-write or read-only;
//! - `write`, `capture`, `read`, `schema`, `gc` and `metrics` implement the methods of an open
//!   store;
//! - `export` writes records to SST files for an archive, and reads such files.

mod capture;
mod export;
mod gc;
mod metrics;
mod open;
mod read;
mod schema;
mod write;

use std::sync::Arc;
use std::thread::JoinHandle;

use binlog_types::{ClusterId, NodeId, StoreUuid};
use parking_lot::Mutex;

pub use self::export::{ImportedRecords, Origin};
use crate::Error;
use crate::shared::Shared;

/// An open store. All clones share it. Dropping the last clone closes the store.
#[derive(Clone)]
pub struct Store {
    inner: Arc<SharedStore>,
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Store")
            .field("uuid", &self.uuid())
            .field("incarnation", &self.incarnation())
            .field("watermark", &self.watermark())
            .finish_non_exhaustive()
    }
}

struct SharedStore {
    shared: Arc<Shared>,
    writer_thread: Mutex<Option<JoinHandle<()>>>,
}

impl Drop for SharedStore {
    fn drop(&mut self) {
        self.close();
    }
}

impl SharedStore {
    fn close(&self) {
        self.stop_writer();
        self.shared.close_db();
        self.shared.health.notify_stopped();
    }

    /// Executes all queued commands, flushes everything to files, and ends the writer thread.
    fn stop_writer(&self) {
        self.shared.queue.close();
        if let Some(writer_thread) = self.writer_thread.lock().take()
            && writer_thread.join().is_err()
        {
            tracing::error!("the writer thread panicked");
        }
    }
}

impl Store {
    pub(crate) fn shared(&self) -> &Shared {
        &self.inner.shared
    }

    /// The cluster that the binlogs come from.
    pub fn cluster_id(&self) -> ClusterId {
        self.shared().identity.cluster_id
    }

    /// The pump that the store belongs to.
    pub fn node_id(&self) -> NodeId {
        self.shared().identity.node_id.clone()
    }

    /// The random id that the store got when it was created. Stores with the same id are copies.
    pub fn uuid(&self) -> StoreUuid {
        self.shared().identity.uuid
    }

    /// How many times the store was opened for writing, including this time.
    pub fn incarnation(&self) -> u64 {
        self.shared().identity.incarnation
    }

    /// Executes all queued writes, flushes everything to files, and closes the store. Later calls
    /// fail with [`Error::Closed`].
    ///
    /// # Errors
    /// [`Error::Poisoned`] if a durable write has failed, now or earlier. The store is closed
    /// anyway.
    pub fn close(&self) -> Result<(), Error> {
        self.inner.close();
        self.shared().health.check()
    }
}
