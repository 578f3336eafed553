//! Copies finished records into the column family `log`, in order and without the write-ahead log.
//! Until `log` is flushed, the store keeps the prewrites and markers of these records, so that
//! recovery can repeat the copy.

use std::sync::Arc;

use binlog_types::{Fragment, StartTs};
use bytes::Bytes;

use crate::Error;
use crate::failpoint::{FailPoint, FailPoints};
use crate::format::keys::{LogKey, commit_key};
use crate::format::location::{MarkerLocation, PrewriteLocation};
use crate::format::marker::{self, MarkerKind};
use crate::format::record::{self, Header};
use crate::pairing::record::{FinishedRecord, PrewriteInfo, RecordKind};
use crate::read::prewrite_reader::{self, PrewriteReader};
use crate::rocks::{Batch, Cf, Db, Durability};

/// The prewrite and the marker of a transaction, which can be deleted after the next flush of
/// `log`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DeleteAfterFlush {
    pub(crate) start_ts: StartTs,
    pub(crate) location: PrewriteLocation,
    pub(crate) marker_location: MarkerLocation,
}

/// Counts what [`LogWriter::write_records`] did.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LogWriteStats {
    pub(crate) records: usize,
    pub(crate) missing_prewrites: usize,
    pub(crate) bytes: usize,
    /// Records whose payload was not cached.
    pub(crate) read_back_records: usize,
}

pub(crate) struct LogWriter {
    db: Arc<Db>,
    failpoints: FailPoints,
    /// Bytes written to `log` since the last [`LogWriter::take_deletions`].
    pub(crate) log_bytes: usize,
    deletions: Vec<DeleteAfterFlush>,
    prewrite_reader: PrewriteReader,
    value_buffer: Vec<u8>,
    /// The bytes to preallocate for the next batch, estimated from the last ones. This avoids a
    /// reallocation.
    batch_capacity: usize,
    /// How much must be copied before small writes have their next turn.
    owed_bytes: usize,
    /// The bytes that were read back since the last full batch.
    read_back_bytes: u64,
}

/// The size of a batch. This limits the memory, and how long small writes wait.
///
/// **Invariant:** a batch never ends between two records with the same commit_ts. So if the last
/// record in the files of `log` is complete, the files have every record with its commit_ts.
/// `recovery::salvage` relies on this.
const BATCH_BYTES: usize = 1 << 20;
/// The bytes to preallocate for a full batch, whose last record ends beyond [`BATCH_BYTES`].
const FULL_BATCH_BYTES: usize = BATCH_BYTES + BATCH_BYTES / 8;

/// Records that must be read back take much longer, so their batches end after so many bytes.
pub(super) const READ_BACK_BYTES: u64 = 64 << 10;
/// Between two turns of the small writes, the copy does so many times their size. So they cannot
/// make a backlog grow, however many they are, and however slow a sync is.
const COPY_FACTOR: usize = 2;

/// A function that the log writer calls between two batches, so that small writes need not wait for
/// large records. It returns their size.
pub(crate) type CommitSmallWrites<'a> = &'a mut dyn FnMut() -> Result<usize, Error>;

impl LogWriter {
    pub(crate) fn new(db: Arc<Db>, failpoints: FailPoints) -> Self {
        LogWriter {
            db,
            failpoints,
            log_bytes: 0,
            deletions: Vec::new(),
            prewrite_reader: PrewriteReader::default(),
            value_buffer: Vec::new(),
            batch_capacity: 0,
            owed_bytes: 0,
            read_back_bytes: 0,
        }
    }

    /// Writes records into `log`. Moves the markers of commits without a prewrite into the column
    /// family `commit`.
    pub(crate) fn write_records(
        &mut self,
        records: &[FinishedRecord],
        commit_small_writes: CommitSmallWrites<'_>,
    ) -> Result<LogWriteStats, Error> {
        let mut stats = LogWriteStats::default();
        if records.is_empty() {
            return Ok(stats);
        }
        self.failpoints.hit(FailPoint::BeforeLogWrite)?;
        let db = Arc::clone(&self.db);
        let mut batch = db.batch(self.batch_capacity);
        let mut gap_markers = db.batch(0);
        for (index, record) in records.iter().enumerate() {
            let FinishedRecord { start_ts, marker_location, .. } = *record;
            let location = match &record.kind {
                // Keep the marker: it records that the transaction is missing (a gap).
                RecordKind::MissingPrewrite => {
                    stats.missing_prewrites += 1;
                    if marker_location != MarkerLocation::OwnKey {
                        // Move the marker out of its bundle. Otherwise the whole bundle would have
                        // to be kept as long as the gap.
                        self.put_marker(record, &mut gap_markers)?;
                        self.deletions.push(DeleteAfterFlush {
                            start_ts,
                            location: PrewriteLocation::NONE,
                            marker_location,
                        });
                    }
                    tracing::error!(
                        start_ts = %record.start_ts, commit_ts = %record.commit_ts,
                        "Matching P-binlog not found: the transaction cannot be replicated, and \
                         becomes a gap"
                    );
                    continue;
                }
                RecordKind::Fake => {
                    self.put_fake_record(record, &mut batch);
                    PrewriteLocation::NONE
                }
                RecordKind::Transaction(info) => {
                    match &info.cached_payload {
                        Some(payload) => {
                            let extra = self.extra_of(record)?;
                            self.put_cached_record(record, &extra, info, payload, &mut batch);
                        }
                        None => {
                            stats.read_back_records += 1;
                            self.read_back_bytes += info.payload_len + record::HEADER_LEN as u64;
                            self.copy_record(
                                record,
                                info,
                                &db,
                                &mut batch,
                                &mut stats,
                                commit_small_writes,
                            )?;
                        }
                    }
                    info.location
                }
            };
            stats.records += 1;
            self.deletions.push(DeleteAfterFlush { start_ts, location, marker_location });
            let same_commit_ts =
                records.get(index + 1).is_some_and(|next| next.commit_ts == record.commit_ts);
            let is_full = batch.bytes() >= BATCH_BYTES || self.read_back_bytes >= READ_BACK_BYTES;
            if is_full && !same_commit_ts {
                self.end_batch(&db, &mut batch, &mut stats, commit_small_writes)?;
            }
        }
        if !batch.is_empty() {
            self.owed_bytes = self.owed_bytes.saturating_sub(batch.bytes());
            stats.bytes += batch.bytes();
            db.write(batch, Durability::Memory)?;
        }
        self.batch_capacity = (2 * stats.bytes).max(self.batch_capacity / 2).min(FULL_BATCH_BYTES);
        if !gap_markers.is_empty() {
            db.write(gap_markers, Durability::Logged)?;
        }
        self.log_bytes += stats.bytes;
        self.failpoints.hit(FailPoint::AfterLogWrite)?;
        Ok(stats)
    }

    /// Whether the copy needs more than one batch to make up for the last turn of the small writes.
    pub(super) fn is_behind_writes(&self) -> bool {
        self.owed_bytes as u64 > READ_BACK_BYTES
    }

    /// Writes a full batch, and then lets the small writes pass if it is their turn.
    fn end_batch<'db>(
        &mut self,
        db: &'db Db,
        batch: &mut Batch<'db>,
        stats: &mut LogWriteStats,
        commit_small_writes: CommitSmallWrites<'_>,
    ) -> Result<(), Error> {
        stats.bytes += batch.bytes();
        self.owed_bytes = self.owed_bytes.saturating_sub(batch.bytes());
        self.read_back_bytes = 0;
        db.write(std::mem::replace(batch, db.batch(FULL_BATCH_BYTES)), Durability::Memory)?;
        if self.owed_bytes == 0 {
            self.owed_bytes = COPY_FACTOR * commit_small_writes()?;
        }
        Ok(())
    }

    /// Writes captured records into `log`. The caller has checked their order.
    ///
    /// A batch may end between any two fragments: after a crash, records above the stored watermark
    /// are ignored.
    pub(crate) fn write_captured(
        &mut self,
        fragments: &[Fragment],
    ) -> Result<LogWriteStats, Error> {
        let mut stats = LogWriteStats::default();
        if fragments.is_empty() {
            return Ok(stats);
        }
        self.failpoints.hit(FailPoint::BeforeLogWrite)?;
        let db = Arc::clone(&self.db);
        let mut batch = db.batch(FULL_BATCH_BYTES);
        for (index, fragment) in fragments.iter().enumerate() {
            let Fragment { commit_ts, start_ts, schema_version, ddl, sequence, last, .. } =
                *fragment;
            let payload_checksum = record::payload_checksum(&fragment.payload);
            let header =
                Header { ddl, fake: false, last, schema_version, sequence, payload_checksum };
            record::encode(&header, &fragment.extra, &fragment.payload, &mut self.value_buffer);
            let key = LogKey { commit_ts, start_ts, fragment: sequence };
            batch.put(Cf::Log, &key.encode(), &self.value_buffer);
            stats.records += usize::from(last);
            if batch.bytes() >= BATCH_BYTES || index + 1 == fragments.len() {
                stats.bytes += batch.bytes();
                db.write(
                    std::mem::replace(&mut batch, db.batch(FULL_BATCH_BYTES)),
                    Durability::Memory,
                )?;
            }
        }
        self.log_bytes += stats.bytes;
        self.failpoints.hit(FailPoint::AfterLogWrite)?;
        Ok(stats)
    }

    /// Returns whether `record` is already in `log`. If so, its marker will be deleted after the
    /// next flush.
    pub(crate) fn skip_if_in_log(&mut self, record: &FinishedRecord) -> Result<bool, Error> {
        let in_log = self.db.contains(Cf::Log, &LogKey::first_fragment_of(record.id()).encode())?;
        if in_log {
            let FinishedRecord { start_ts, marker_location, .. } = *record;
            self.deletions.push(DeleteAfterFlush {
                start_ts,
                location: PrewriteLocation::NONE,
                marker_location,
            });
        }
        Ok(in_log)
    }

    /// Returns the prewrites and markers that can be deleted after a flush of `log` that starts
    /// now.
    pub(crate) fn take_deletions(&mut self) -> Vec<DeleteAfterFlush> {
        self.log_bytes = 0;
        std::mem::take(&mut self.deletions)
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
        let extra = self.extra_of(record)?;
        marker::encode(record.commit_ts, MarkerKind::Commit, &extra, &mut self.value_buffer);
        batch.put(Cf::Commit, &commit_key(record.start_ts), &self.value_buffer);
        Ok(())
    }

    fn put_fake_record(&mut self, record: &FinishedRecord, batch: &mut Batch<'_>) {
        record::encode(&record::fake_header(), &[], &[], &mut self.value_buffer);
        batch.put(Cf::Log, &log_key(record, 0), &self.value_buffer);
    }

    fn put_cached_record(
        &mut self,
        record: &FinishedRecord,
        extra: &Bytes,
        info: &PrewriteInfo,
        payload: &Bytes,
        batch: &mut Batch<'_>,
    ) {
        let header = Header {
            ddl: info.ddl,
            fake: false,
            last: true,
            schema_version: info.schema_version,
            sequence: 0,
            payload_checksum: info.checksum,
        };
        record::encode(&header, extra, payload, &mut self.value_buffer);
        batch.put(Cf::Log, &log_key(record, 0), &self.value_buffer);
    }

    fn copy_record<'db>(
        &mut self,
        record: &FinishedRecord,
        info: &PrewriteInfo,
        db: &'db Db,
        batch: &mut Batch<'db>,
        stats: &mut LogWriteStats,
        commit_small_writes: CommitSmallWrites<'_>,
    ) -> Result<(), Error> {
        let extra = self.extra_of(record)?;
        let fragments = info.location.fragments();
        for fragment in 0..fragments {
            let value =
                self.prewrite_reader.read_fragment(db, record.start_ts, info.location, fragment)?;
            let position = || prewrite_reader::position(record.start_ts, info.location, fragment);
            let (header, _, payload) =
                record::verify(&value).map_err(|error| error.with_position(position))?;
            let extra: &[u8] = if fragment == 0 { &extra } else { &[] };
            record::encode(&header, extra, payload, &mut self.value_buffer);
            batch.put(Cf::Log, &log_key(record, fragment), &self.value_buffer);
            if batch.bytes() >= BATCH_BYTES && fragment + 1 < fragments {
                self.end_batch(db, batch, stats, commit_small_writes)?;
            }
        }
        Ok(())
    }
}

fn log_key(record: &FinishedRecord, fragment: u32) -> [u8; crate::format::keys::LOG_KEY_LEN] {
    LogKey { commit_ts: record.commit_ts, start_ts: record.start_ts, fragment }.encode()
}
