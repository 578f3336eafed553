//! Reads the metrics of the store.

use std::time::Duration;

use super::Store;

impl Store {
    /// The monotonic counters among [`Store::metrics`], counted since the store was opened.
    pub fn counters(&self) -> Vec<(String, u64)> {
        let mut counters = self.shared().counters.values();
        if let Ok(db) = self.shared().db() {
            counters.extend(db.counters());
        }
        counters
    }

    /// All metrics, by name. Names that end in `_bytes`, `_ms` or `_micros` are in that unit.
    pub fn metrics(&self) -> Vec<(String, u64)> {
        let shared = self.shared();
        let mut metrics = self.counters();
        let now = shared.clock.monotonic();
        let pairing = shared.pairing.lock();
        let newest = pairing.newest_candidate();
        let oldest =
            pairing.unresolved(1, now).first().map_or(Duration::ZERO, |unresolved| unresolved.age);
        metrics.extend([
            ("pending_prewrites".to_owned(), pairing.unresolved_count() as u64),
            ("waiting_records".to_owned(), pairing.waiting_commits() as u64),
            ("open_transactions".to_owned(), pairing.count_above_watermark() as u64),
            ("open_transactions_limit".to_owned(), shared.tuning.max_tracked_transactions as u64),
            ("held_payload_bytes".to_owned(), pairing.payload_cache_bytes() as u64),
            ("catching_up".to_owned(), u64::from(shared.watermark() < pairing.target())),
            ("gaps".to_owned(), pairing.gap_count() as u64),
            ("commits_ahead".to_owned(), pairing.commits_ahead() as u64),
            (
                "oldest_unresolved_ms".to_owned(),
                u64::try_from(oldest.as_millis()).unwrap_or(u64::MAX),
            ),
        ]);
        drop(pairing);
        metrics.extend([
            ("bundles".to_owned(), shared.bundles.lock().len() as u64),
            ("watermark".to_owned(), shared.watermark().raw()),
            // How far readers are behind the last timestamp that the caller has offered.
            (
                "watermark_lag_ms".to_owned(),
                newest.ts().physical().saturating_sub(shared.watermark().ts().physical()),
            ),
            ("max_commit_ts".to_owned(), shared.max_commit_ts().raw()),
            ("safe_point".to_owned(), shared.safe_point().raw()),
            ("poisoned".to_owned(), u64::from(shared.health.reason().is_some())),
        ]);
        if let Ok(db) = shared.db() {
            let value_of = |wanted: &str| {
                metrics.iter().find(|(name, _)| name == wanted).map_or(0, |(_, value)| *value)
            };
            let write_metrics =
                ["rocksdb_wal_bytes", "rocksdb_flush_write_bytes", "rocksdb_compact_write_bytes"];
            let written: u64 = write_metrics.into_iter().map(value_of).sum();
            let payload = shared.counters.payload_bytes.get().max(1);
            // Write amplification: bytes written by RocksDB per 1000 bytes of payload. Excludes the
            // unused parts of synced pages.
            metrics.push((
                "write_amplification_permille".to_owned(),
                written.saturating_mul(1000) / payload,
            ));
            metrics.extend(db.gauges());
        }
        metrics
    }

    /// Why the store refuses writes; `None` if no durable write has failed.
    pub fn poison_reason(&self) -> Option<String> {
        self.shared().health.reason()
    }

    /// Whether the store refuses writes because the disk was full, and `free_bytes` is enough to
    /// reopen it.
    pub fn can_recover_with(&self, free_bytes: u64) -> bool {
        self.shared().health.is_out_of_space()
            && self.shared().db().is_ok_and(|db| db.has_room_to_recover(free_bytes))
    }
}
