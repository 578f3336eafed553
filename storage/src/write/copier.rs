//! The copier's job: copies committed records into the column family `log`, in order and without
//! the WAL, and then publishes the watermark.
//!
//! Until `log` is flushed, the store keeps the prewrites and markers of these records, so that
//! recovery can repeat the copy.

use std::sync::Arc;
use std::time::Duration;

use binlog_types::{CommitTs, Fragment, StartTs};
use bytes::Bytes;

use crate::Error;
use crate::failpoint::FailPoint;
use crate::format::keys::{LogKey, commit_key};
use crate::format::location::{MarkerLocation, PrewriteLocation};
use crate::format::marker::{self, MarkerKind};
use crate::format::record::{self, Header, StoredPayload};
use crate::pairing::record::{FinishedRecord, PrewriteInfo, RecordKind};
use crate::read::prewrite_reader::{self, PrewriteReader};
use crate::rocks::{Batch, Cf, Db, Durability};
use crate::shared::Shared;

/// The size of a batch. RocksDB writes one batch at a time, so this limits how long a commit waits.
///
/// **Invariant:** a batch never ends between two records with the same commit_ts. So if the last
/// record in the files of `log` is complete, the files have every record with its commit_ts.
/// `recovery::salvage` relies on this.
const BATCH_BYTES: usize = 256 << 10;
/// The bytes to preallocate for a batch, whose last record ends beyond [`BATCH_BYTES`].
const BATCH_CAPACITY: usize = BATCH_BYTES + BATCH_BYTES / 8;

/// The prewrite and the marker of a transaction, which can be deleted after the next flush of
/// `log`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DeleteAfterFlush {
    pub(super) start_ts: StartTs,
    pub(super) location: PrewriteLocation,
    pub(super) marker_location: MarkerLocation,
}

impl DeleteAfterFlush {
    pub(super) fn of(record: &FinishedRecord) -> Self {
        let location = match &record.kind {
            RecordKind::Transaction(info) => info.location,
            RecordKind::MissingPrewrite | RecordKind::Fake => PrewriteLocation::NONE,
        };
        let FinishedRecord { start_ts, marker_location, .. } = *record;
        DeleteAfterFlush { start_ts, location, marker_location }
    }
}

/// One advance of the watermark.
#[derive(Debug)]
pub(super) struct Step {
    /// The records to copy. The copier consumes them.
    pub(super) records: Vec<FinishedRecord>,
    pub(super) watermark: CommitTs,
    /// How long the copier sleeps after the step.
    pub(super) pause: Option<Duration>,
    /// Output: the uncompressed size of the copied records.
    pub(super) bytes: usize,
    /// Output.
    pub(super) deletions: Vec<DeleteAfterFlush>,
}

pub(super) struct Copier {
    db: Arc<Db>,
    prewrite_reader: PrewriteReader,
}

impl Copier {
    pub(super) fn new(db: Arc<Db>) -> Self {
        Copier { db, prewrite_reader: PrewriteReader::default() }
    }

    pub(super) fn run_step(&mut self, shared: &Shared, step: &mut Step) -> Result<(), Error> {
        shared.failpoints().hit(FailPoint::BeforeLogWrite)?;
        let db = Arc::clone(&self.db);
        let mut log = LogBatches::new(&db);
        let mut gap_markers = db.batch(0);
        let records = std::mem::take(&mut step.records);
        for same_commit_ts in records.chunk_by(|a, b| a.commit_ts == b.commit_ts) {
            log.write_if_full()?;
            for record in same_commit_ts {
                match &record.kind {
                    RecordKind::Transaction(info) => self.copy(shared, record, info, &mut log)?,
                    RecordKind::Fake => {
                        log.put(record, &record::fake_header(), &[], StoredPayload::plain(&[]));
                    }
                    RecordKind::MissingPrewrite => {
                        report_gap(shared, record);
                        // The marker records the gap, so it must stay. Move it out of its bundle,
                        // which would otherwise have to be kept as long as the gap.
                        if record.marker_location == MarkerLocation::OwnKey {
                            continue;
                        }
                        self.put_marker(record, &mut gap_markers)?;
                    }
                }
                step.deletions.push(DeleteAfterFlush::of(record));
            }
        }
        step.bytes = log.finish(shared)?;
        db.write(gap_markers, Durability::Logged)?;
        shared.failpoints().hit(FailPoint::AfterLogWrite)?;
        shared.publish_watermark(step.watermark);
        if let Some(pause) = step.pause {
            std::thread::sleep(pause);
        }
        Ok(())
    }

    fn copy(
        &mut self,
        shared: &Shared,
        record: &FinishedRecord,
        info: &PrewriteInfo,
        log: &mut LogBatches<'_>,
    ) -> Result<(), Error> {
        let extra = self.extra_of(record)?;
        let PrewriteInfo { ddl, schema_version, checksum: payload_checksum, location, .. } = *info;
        if let Some(payload) = &info.cached_payload {
            let header = Header {
                ddl,
                fake: false,
                last: true,
                schema_version,
                sequence: 0,
                payload_checksum,
            };
            log.put(record, &header, &extra, StoredPayload::plain(payload));
            return Ok(());
        }
        shared.counters.read_back_records.add(1);
        for fragment in 0..location.fragments() {
            if fragment > 0 {
                log.write_if_full()?;
            }
            let value = self.prewrite_reader.read_fragment(
                &self.db,
                record.start_ts,
                location,
                fragment,
            )?;
            let position = || prewrite_reader::position(record.start_ts, location, fragment);
            // The checksum of its envelope has already covered a compressed payload.
            let (header, _, payload) = record::split(&value)
                .and_then(|parts @ (header, _, payload)| match payload.is_compressed() {
                    true => Ok(parts),
                    false => payload.decode(&header).map(|_| parts),
                })
                .map_err(|error| error.with_position(position))?;
            let header = Header { sequence: fragment, ..header };
            log.put(record, &header, if fragment == 0 { &extra } else { &[] }, payload);
        }
        Ok(())
    }

    fn extra_of(&mut self, record: &FinishedRecord) -> Result<Bytes, Error> {
        match &record.extra {
            Some(extra) => Ok(extra.clone()),
            None => {
                self.prewrite_reader.read_extra(&self.db, record.start_ts, record.marker_location)
            }
        }
    }

    fn put_marker(&mut self, record: &FinishedRecord, batch: &mut Batch<'_>) -> Result<(), Error> {
        let mut value = Vec::new();
        marker::encode(record.commit_ts, MarkerKind::Commit, &self.extra_of(record)?, &mut value);
        batch.put(Cf::Commit, &commit_key(record.start_ts), &value);
        Ok(())
    }
}

fn report_gap(shared: &Shared, record: &FinishedRecord) {
    shared.counters.missing_prewrites.add(1);
    tracing::error!(
        start_ts = %record.start_ts, commit_ts = %record.commit_ts,
        "Matching P-binlog not found: the transaction cannot be replicated, and becomes a gap"
    );
}

/// Writes captured records into `log`, and returns their size. The caller has checked their order.
///
/// A batch may end between any two fragments: after a crash, records above the stored watermark are
/// ignored.
pub(super) fn write_captured(
    shared: &Shared,
    db: &Db,
    fragments: &[Fragment],
) -> Result<usize, Error> {
    if fragments.is_empty() {
        return Ok(0);
    }
    shared.failpoints().hit(FailPoint::BeforeLogWrite)?;
    let mut log = LogBatches::new(db);
    for fragment in fragments {
        log.write_if_full()?;
        let Fragment { commit_ts, start_ts, sequence, .. } = *fragment;
        let key = LogKey { commit_ts, start_ts, fragment: sequence };
        let payload = StoredPayload::plain(&fragment.payload);
        log.put_at(key, &Header::of(fragment), &fragment.extra, payload);
    }
    let bytes = log.finish(shared)?;
    shared.failpoints().hit(FailPoint::AfterLogWrite)?;
    Ok(bytes)
}

/// Writes fragments into `log`, one batch at a time.
struct LogBatches<'db> {
    db: &'db Db,
    batch: Batch<'db>,
    value: Vec<u8>,
    records: usize,
    /// The size of all keys and values so far, with uncompressed payloads.
    bytes: usize,
}

impl<'db> LogBatches<'db> {
    fn new(db: &'db Db) -> Self {
        LogBatches { db, batch: db.batch(BATCH_CAPACITY), value: Vec::new(), records: 0, bytes: 0 }
    }

    fn put(
        &mut self,
        of: &FinishedRecord,
        header: &Header,
        extra: &[u8],
        payload: StoredPayload<'_>,
    ) {
        let FinishedRecord { commit_ts, start_ts, .. } = *of;
        self.put_at(
            LogKey { commit_ts, start_ts, fragment: header.sequence },
            header,
            extra,
            payload,
        );
    }

    fn put_at(&mut self, key: LogKey, header: &Header, extra: &[u8], payload: StoredPayload<'_>) {
        let key = key.encode();
        record::encode_stored(header, extra, payload, &mut self.value);
        self.batch.put(Cf::Log, &key, &self.value);
        self.records += usize::from(header.last);
        self.bytes += key.len() + record::HEADER_LEN + extra.len() + payload.len();
    }

    fn write_if_full(&mut self) -> Result<(), Error> {
        if self.batch.bytes() < BATCH_BYTES {
            return Ok(());
        }
        let full = std::mem::replace(&mut self.batch, self.db.batch(BATCH_CAPACITY));
        self.db.write(full, Durability::Memory)
    }

    /// Writes the last batch, and returns the size of all fragments.
    fn finish(self, shared: &Shared) -> Result<usize, Error> {
        self.db.write(self.batch, Durability::Memory)?;
        shared.counters.settled_records.add(self.records);
        shared.counters.settled_bytes.add(self.bytes);
        Ok(self.bytes)
    }
}
