//! Rate-limits compactions, so that they leave disk bandwidth and CPU for commits.
//!
//! The store's compactions read obsolete entries and write almost nothing, so the limit applies to
//! reads. Reads by iterators and point lookups are not counted. A flush reads only the tail of its
//! new file, and has priority.
//!
//! RocksDB auto-tunes the limit, up to [`MAX_BYTES_PER_SECOND`]. It starts at half of that, and
//! falls to a twentieth when idle. It rises by 5% for each second in which compactions are
//! throttled nearly all the time, so they keep up with a high write rate. See
//! `GenericRateLimiter::TuneLocked` in
//! <https://github.com/facebook/rocksdb/blob/main/util/rate_limiter.cc>.

use librocksdb_sys as ffi;
use rocksdb::{AsRawPtr as _, Options};

const MAX_BYTES_PER_SECOND: i64 = 400 << 20;
/// RocksDB refills the token bucket once per period, and tunes the limit every 100 periods.
const REFILL_PERIOD_MICROS: i64 = 10_000;
/// RocksDB's default: a compaction takes priority over a flush once in this many periods.
const FAIRNESS: i32 = 10;
/// `RateLimiter::Mode::kReadsOnly`.
const READS_ONLY: i32 = 0;

/// Limits the read rate of a database's compactions.
#[allow(unsafe_code, reason = "the crate `rocksdb` can limit only writes")]
pub(super) fn limit(options: &mut Options) {
    let is_auto_tuned = true;
    // SAFETY: `options` is borrowed exclusively. It takes a shared pointer to the limiter, which
    // therefore outlives the handle that is destroyed here.
    unsafe {
        let limiter = ffi::rocksdb_ratelimiter_create_with_mode(
            MAX_BYTES_PER_SECOND,
            REFILL_PERIOD_MICROS,
            FAIRNESS,
            READS_ONLY,
            is_auto_tuned,
        );
        ffi::rocksdb_options_set_ratelimiter(options.as_raw_ptr(), limiter);
        ffi::rocksdb_ratelimiter_destroy(limiter);
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use rocksdb::statistics::Ticker;

    use crate::rocks::{Cf, Db, DbSettings, Durability, ReadPattern};

    const MEBIBYTES: u8 = 24;

    /// Checks only a lower bound for the time, which a slow machine cannot miss.
    #[test]
    fn a_compaction_waits_for_the_limit_but_writes_and_cursors_do_not() {
        let dir = tempfile::tempdir().unwrap();
        let settings = DbSettings { memtable_bytes: 64 << 20, ..DbSettings::small() };
        let db = Db::open(dir.path(), &settings).unwrap();
        let waits = || db.options.get_ticker_count(Ticker::NumberRateLimiterDrains);
        let mut puts = db.batch(0);
        let mut deletions = db.batch(0);
        for number in 0..MEBIBYTES {
            for part in 0..16 {
                puts.put(Cf::Bundle, &[number, part], &[1; 64 << 10]);
                deletions.delete(Cf::Bundle, &[number, part]);
            }
        }
        db.write(puts, Durability::Memory).unwrap();
        db.flush(Cf::Bundle).unwrap();
        let mut cursor = db.cursor(Cf::Bundle, &[], None, ReadPattern::Everything);
        while cursor.entry().unwrap().is_some() {
            cursor.advance();
        }
        drop(cursor);
        db.write(deletions, Durability::Memory).unwrap();
        db.flush(Cf::Bundle).unwrap();
        assert_eq!(waits(), 0);

        // A new limiter allows half of the maximum, until it has seen a second of rest.
        std::thread::sleep(Duration::from_millis(1100));
        let begun = Instant::now();
        db.drop_tombstones(&[Cf::Bundle]).unwrap();
        assert_eq!(db.file_bounds(Cf::Bundle).unwrap().count(), 0);
        assert!(begun.elapsed() > Duration::from_secs(1), "{:?}", begun.elapsed());
    }
}
