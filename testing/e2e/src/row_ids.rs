//! Hidden row ids for the sources that do not track the identity of their rows.

use std::sync::atomic::{AtomicI64, Ordering};

/// Returns an unused row id. Equal rows of a keyless table have different ids in TiDB, and readers
/// take a second removal under one id for the mirrored write of a partition reorganization.
pub fn new_row_id() -> i64 {
    static NEXT: AtomicI64 = AtomicI64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}
