//! Detects when two pumps have captured different contents for a DDL, or for one table of a
//! transaction. Whole records cannot be compared, because a record's tables and its notice depend
//! on the pump's selection.

use std::collections::VecDeque;

use binlog_types::{NodeId, RecordId, TableId};

use crate::Error;
use crate::mutations::{Content, Mutation, split};
use crate::pump::spool::Payload;
use crate::record::BudgetedRecord;

/// How many tables of returned records can still be compared with the copies of slower pumps.
const MAX_FINGERPRINTS: usize = 1 << 18;
/// Stands for the whole of a DDL. TiDB's table ids are positive.
const NO_TABLE: TableId = TableId(0);

/// Checksums of the last returned records.
#[derive(Debug, Default)]
pub(super) struct Fingerprints {
    /// Sorted by record and table.
    recent: VecDeque<Fingerprint>,
    /// How many copies have differed.
    pub(super) differences: u64,
}

#[derive(Clone, Copy, Debug)]
struct Fingerprint {
    record: RecordId,
    table: TableId,
    len: u64,
    /// None: the bytes were in a file.
    checksum: Option<u32>,
}

impl Fingerprints {
    /// Like [`Fingerprints::compare`], and remembers the tables that no earlier part had.
    pub(super) fn remember(&mut self, pump: &NodeId, part: &BudgetedRecord) -> Result<(), Error> {
        let fingerprints = fingerprints_of(part)?;
        self.warn_if_different(pump, &fingerprints);
        for fingerprint in fingerprints {
            if self.recent.len() >= MAX_FINGERPRINTS {
                self.recent.pop_front();
            }
            if let Err(at) = self.find(&fingerprint) {
                self.recent.insert(at, fingerprint);
            }
        }
        Ok(())
    }

    /// Logs if a pump's copy differs from the one that came first.
    pub(super) fn compare(&mut self, pump: &NodeId, copy: &BudgetedRecord) -> Result<(), Error> {
        self.warn_if_different(pump, &fingerprints_of(copy)?);
        Ok(())
    }

    fn find(&self, wanted: &Fingerprint) -> Result<usize, usize> {
        let key = |fingerprint: &Fingerprint| (fingerprint.record, fingerprint.table);
        if self.recent.back().is_none_or(|last| key(last) < key(wanted)) {
            return Err(self.recent.len());
        }
        self.recent.binary_search_by_key(&key(wanted), key)
    }

    fn warn_if_different(&mut self, pump: &NodeId, copies: &[Fingerprint]) {
        let differs = |copy: &&Fingerprint| {
            let Ok(first) = self.find(copy).map(|at| self.recent[at]) else { return false };
            first.len != copy.len || first.checksum.zip(copy.checksum).is_some_and(|(a, b)| a != b)
        };
        let Some(copy) = copies.iter().find(differs) else { return };
        self.differences += 1;
        // If one record differs, many do. So log fewer and fewer of them.
        if self.differences.is_power_of_two() {
            tracing::warn!(
                %pump, record = %copy.record, differences = self.differences,
                "two pumps have captured different contents for a transaction; using those of one \
                 of them. Check that all pumps have the same version"
            );
        }
    }
}

fn fingerprints_of(sent: &BudgetedRecord) -> Result<Vec<Fingerprint>, Error> {
    let record = sent.record.id();
    let payload = sent.payload();
    let mut mutations = Vec::new();
    Ok(match split(payload, &mut mutations).map_err(Error::spool_failed)? {
        Content::Rows(version) => {
            let checksum = |bytes: &[u8]| crc32c::crc32c_append(version.0 as u32, bytes);
            let of_table = |mutation: &Mutation<'_>| Fingerprint {
                record,
                table: mutation.table,
                len: mutation.len,
                checksum: mutation.in_memory().map(checksum),
            };
            mutations.iter().map(of_table).collect()
        }
        Content::Notice(_) => Vec::new(),
        Content::Other => {
            let checksum = match payload {
                Payload::Memory(bytes) => Some(crc32c::crc32c(bytes)),
                Payload::Large(_) => None,
            };
            vec![Fingerprint { record, table: NO_TABLE, len: payload.len(), checksum }]
        }
    })
}
