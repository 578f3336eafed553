//! Keeps in memory the records that a read-only store has recovered. These records were committed,
//! but not yet flushed to the column family `log`, when the pump stopped.

use std::collections::BTreeMap;

use binlog_types::{CommitTs, Fragment, RecordId};
use bytes::Bytes;
use parking_lot::Mutex;

use crate::Error;
use crate::format::keys::LogKey;
use crate::format::record::{self, DecodedFragment};
use crate::pairing::Pairing;
use crate::pairing::record::{FinishedRecord, RecordKind};
use crate::read::prewrite_reader::{self, PrewriteReader};
use crate::record::CorruptRange;
use crate::rocks::{Cf, Db};

/// Recovered records, in order. Readers use them in place of records in `log`, which may be
/// incomplete.
#[derive(Debug, Default)]
pub(crate) struct RecoveredRecords {
    records: BTreeMap<RecordId, FinishedRecord>,
    /// The corrupt ranges that were found when the store was opened.
    pub(crate) corrupt_ranges: Vec<CorruptRange>,
    prewrite_reader: Mutex<PrewriteReader>,
}

impl RecoveredRecords {
    /// Advances the watermark as far as possible, and collects the records that it passes, for
    /// readers.
    pub(crate) fn build(db: &Db, pairing: &mut Pairing) -> Result<Self, Error> {
        let mut records = BTreeMap::new();
        while let Some(advance) = pairing.advance(u64::MAX) {
            for finished in advance.records {
                if finished.kind != RecordKind::MissingPrewrite {
                    records.insert(finished.id(), finished);
                } else if db
                    .contains(Cf::Log, &LogKey::first_fragment_of(finished.id()).encode())?
                {
                    pairing.found_in_log(finished.id());
                }
            }
        }
        Ok(RecoveredRecords {
            records,
            corrupt_ranges: Vec::new(),
            prewrite_reader: Mutex::default(),
        })
    }

    /// Forgets the records at or below `complete_in_files`, which are all in files of `log`.
    pub(crate) fn forget_through(&mut self, complete_in_files: CommitTs) {
        self.records.retain(|record, _| record.commit_ts > complete_in_files);
    }

    pub(crate) fn contains(&self, record: RecordId) -> bool {
        self.records.contains_key(&record)
    }

    /// The records up to `through`, in order.
    pub(crate) fn records_through(
        &self,
        through: CommitTs,
    ) -> impl Iterator<Item = &FinishedRecord> {
        self.records.range(..=RecordId::last_at(through)).map(|(_, finished)| finished)
    }

    /// The first record between `first` and `last`, both included.
    pub(crate) fn first_between(&self, first: RecordId, last: RecordId) -> Option<&FinishedRecord> {
        if first > last {
            return None;
        }
        self.records.range(first..=last).next().map(|(_, finished)| finished)
    }

    /// The fragments of a record, as a scan returns them.
    pub(crate) fn fragments(
        &self,
        db: &Db,
        finished: &FinishedRecord,
    ) -> Result<Vec<Fragment>, Error> {
        let commit_ts = finished.commit_ts;
        let start_ts = finished.start_ts;
        let RecordKind::Transaction(info) = &finished.kind else {
            return Ok(vec![record::fake_header().fragment(
                commit_ts,
                start_ts,
                Bytes::new(),
                Bytes::new(),
            )]);
        };
        let mut prewrite_reader = self.prewrite_reader.lock();
        let extra_bytes = match &finished.extra {
            Some(extra) => extra.clone(),
            None => prewrite_reader.read_extra(db, start_ts, finished.marker_location)?,
        };
        (0..info.location.fragments())
            .map(|fragment| {
                let value = prewrite_reader.read_fragment(db, start_ts, info.location, fragment)?;
                let position = || prewrite_reader::position(start_ts, info.location, fragment);
                let DecodedFragment { header, payload, .. } =
                    record::decode(&value).map_err(|error| error.with_position(position))?;
                let extra = if fragment == 0 { extra_bytes.clone() } else { Bytes::new() };
                Ok(header.fragment(commit_ts, start_ts, extra, payload))
            })
            .collect()
    }
}
