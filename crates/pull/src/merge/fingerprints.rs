//! Notices if replicas have different contents for a record.

use std::collections::VecDeque;

use binlog_types::{NodeId, RecordId};

use crate::record::BudgetedRecord;

/// How many returned records can still be compared with the copies of slower replicas.
const MAX_FINGERPRINTS: usize = 1 << 18;

/// Checksums of the last returned records.
#[derive(Debug, Default)]
pub(super) struct Fingerprints {
    recent: VecDeque<(RecordId, u32)>,
    /// How many records have differed.
    pub(super) differences: u64,
}

impl Fingerprints {
    pub(super) fn remember(&mut self, record: &BudgetedRecord) {
        if self.recent.len() >= MAX_FINGERPRINTS {
            self.recent.pop_front();
        }
        self.recent.push_back((record.record.id(), fingerprint(record)));
    }

    /// Logs if a replica's copy differs from the record that was returned.
    pub(super) fn compare(&mut self, pump: &NodeId, copy: &BudgetedRecord) {
        let id = copy.record.id();
        let returned = self
            .recent
            .binary_search_by_key(&id, |(id, _)| *id)
            .ok()
            .and_then(|at| self.recent.get(at));
        if returned.is_some_and(|(_, returned)| *returned != fingerprint(copy)) {
            self.differences += 1;
            // If one record differs, many do. So log fewer and fewer of them.
            if self.differences.is_power_of_two() {
                tracing::warn!(
                    %pump, record = %id, differences = self.differences,
                    "two pumps have captured different contents for a transaction; using those of \
                     the other pump. Check that all pumps have the same version"
                );
            }
        }
    }
}

/// Returns a checksum of the payload. For a spooled payload, the checksum covers only the length.
fn fingerprint(record: &BudgetedRecord) -> u32 {
    crc32c::crc32c_append(record.payload_len() as u32, &record.record.payload)
}
