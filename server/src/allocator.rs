//! Tunes jemalloc so that a new memtable reuses the pages of the previous one.
//!
//! By default, jemalloc returns a free 8 MiB extent to the kernel immediately. Every flush would
//! therefore unmap a memtable, and the writer would take a page fault for every 4 KiB that it
//! stores. With background threads enabled, jemalloc releases such pages gradually over ten
//! seconds.

use std::hint::black_box;

/// jemalloc has a separate arena for allocations of at least this size.
const OVERSIZE_BYTES: usize = 8 << 20;

/// Makes jemalloc keep freed pages for a few seconds, except the pages of very large allocations.
pub fn keep_freed_pages() {
    // Create the oversize arena before the background threads start, so that it keeps returning
    // very large allocations to the kernel immediately.
    drop(black_box(Vec::<u8>::with_capacity(OVERSIZE_BYTES)));
    if let Err(error) = tikv_jemalloc_ctl::background_thread::write(true) {
        tracing::warn!(%error, "cannot start the allocator's threads; writes need more CPU");
    }
}
