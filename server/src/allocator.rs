//! Lets a new memtable reuse the pages of the last one.
//!
//! By default, jemalloc gives a free run of 8 MiB back to the kernel at once. So each flush would
//! unmap a memtable, and the writer would take a page fault for every 4 KiB that it stores. With
//! background threads, jemalloc gives such pages back over ten seconds.

use std::hint::black_box;

/// jemalloc has a separate arena for allocations of at least this size.
const OVERSIZE_BYTES: usize = 8 << 20;

/// Makes jemalloc keep freed pages for a few seconds, except the pages of very large allocations.
pub fn keep_freed_pages() {
    // If the separate arena exists before the threads, it still frees a large request at once.
    drop(black_box(Vec::<u8>::with_capacity(OVERSIZE_BYTES)));
    if let Err(error) = tikv_jemalloc_ctl::background_thread::write(true) {
        tracing::warn!(%error, "cannot start the allocator's threads; writes need more CPU");
    }
}
