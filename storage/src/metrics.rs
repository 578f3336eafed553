//! The store's event counters.

use std::sync::atomic::{AtomicU64, Ordering};

macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident),* $(,)?) => {
        /// Counters since the store was opened.
        #[derive(Debug, Default)]
        pub(crate) struct Counters {
            $($(#[$doc])* pub(crate) $name: Counter,)*
        }

        impl Counters {
            /// All counters, by metric name.
            pub(crate) fn values(&self) -> Vec<(String, u64)> {
                vec![$((stringify!($name).to_owned(), self.$name.get())),*]
            }
        }
    };
}

counters! {
    /// Synced batches.
    batches,
    /// Bytes of the synced batches.
    batch_bytes,
    /// Completed writes, whether they succeeded or failed.
    writes,
    /// Payload bytes of all new prewrites.
    payload_bytes,
    /// Writes that got an error.
    refused_writes,
    /// Writes that were already stored.
    duplicate_writes,
    /// Commits that were refused because readers had already passed their commit_ts.
    late_commits,
    /// Records written into `log`.
    settled_records,
    /// Bytes of the records written into `log`.
    settled_bytes,
    /// Commits whose prewrites had not arrived when readers passed their commit_ts.
    missing_prewrites,
    /// Records whose payload was not cached, and was read back from disk.
    read_back_records,
    /// Flushes of `log`.
    log_flushes,
    /// Records whose prewrites and commits were deleted, because a flush has made the records
    /// durable.
    covered_records,
    /// Times that the writer had to wait for the flusher.
    flush_waits,
    /// Versions of schema objects that GC has deleted.
    collected_schema_entries,
}

#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, by: usize) {
        self.0.fetch_add(by as u64, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
