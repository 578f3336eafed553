//! Exports the records of a range to an SST file, and reads such files independently of the store
//! that wrote them.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use binlog_types::{ClusterId, CommitTs, NodeId, Range, SchemaVersion, StoreUuid, SystemClock};
use parking_lot::Mutex;
use tempfile::TempDir;

use super::open::db_settings;
use super::{SharedStore, Store};
use crate::format::keys::{LogKey, SchemaKey};
use crate::format::{checked, label, record};
use crate::identity::StoreIdentity;
use crate::pairing::Pairing;
use crate::rocks::{self, Cf, Db, DbSettings, Durability};
use crate::shared::Shared;
use crate::{Error, Scan, SchemaEntry, Tuning};

const BATCH_BYTES: usize = 1 << 20;

/// Identifies the store from which records were exported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// See [`Store::cluster_id`].
    pub cluster_id: ClusterId,
    /// See [`Store::node_id`].
    pub node_id: NodeId,
    /// See [`Store::uuid`].
    pub uuid: StoreUuid,
    /// See [`Store::captured_after`].
    pub captured_after: Option<CommitTs>,
}

/// The records of an exported file. Its directory is deleted once this value and all its scans are
/// dropped.
#[derive(Clone, Debug)]
pub struct ImportedRecords {
    shared: Arc<Shared>,
}

impl ImportedRecords {
    /// Opens a file written by [`Store::export`], which must be in `dir`. The store `origin` must
    /// have written it for `range`.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if the file is truncated, or contains other records. Other corruption is
    /// detected by a scan.
    pub fn open(dir: TempDir, file: &Path, origin: Origin, range: Range) -> Result<Self, Error> {
        let db = Db::open(dir.path(), &settings())?;
        db.ingest(file)?;
        let expected = label::encode(origin.uuid, range);
        if db.get(Cf::Log, &label::KEY)?.is_none_or(|found| found.as_ref() != expected) {
            let problem = "it has the records of another store or range".to_owned();
            return Err(Error::Corrupt { position: "the start of the file".to_owned(), problem });
        }
        Ok(ImportedRecords { shared: read_only_state(db, dir, origin, range, SchemaVersion(0)) })
    }

    /// Reads `range`, up to the end of the file.
    ///
    /// # Errors
    /// [`Error::Purged`] if the range starts before the file.
    pub fn scan(&self, range: Range) -> Result<Scan, Error> {
        Scan::new(Arc::clone(&self.shared), range)
    }
}

impl Store {
    /// The identity of this store.
    pub fn origin(&self) -> Origin {
        let StoreIdentity { cluster_id, node_id, uuid, captured_after, .. } =
            self.shared().identity.clone();
        Origin { cluster_id, node_id, uuid, captured_after }
    }

    /// Writes the first records of `range` to a new file in RocksDB's format. Stops after about
    /// `max_bytes`, counted before compression, but never inside a commit_ts. Returns the range
    /// that the file covers; if there are no records, writes no file and returns `None`.
    ///
    /// # Errors
    /// As [`Store::scan`] and [`Scan::next_batch`]; [`Error::NoSpace`].
    pub fn export(
        &self,
        range: Range,
        max_bytes: usize,
        path: &Path,
    ) -> Result<Option<Range>, Error> {
        // The label comes first in the file, so find the end before writing.
        let Some(range) = self.first_part(range, max_bytes)? else { return Ok(None) };
        let mut scan = self.scan(range)?;
        let mut value = Vec::new();
        rocks::write_sst_file(path, &settings(), |put| {
            put(&label::KEY, &label::encode(self.uuid(), range))?;
            loop {
                let fragments = scan.next_batch(BATCH_BYTES)?;
                if fragments.is_empty() {
                    return Ok(Some(range));
                }
                for fragment in &fragments {
                    record::encode(
                        &record::Header::of(fragment),
                        &fragment.extra,
                        &fragment.payload,
                        &mut value,
                    );
                    let commit_ts = fragment.commit_ts;
                    let start_ts = fragment.start_ts;
                    put(
                        &LogKey { commit_ts, start_ts, fragment: fragment.sequence }.encode(),
                        &value,
                    )?;
                }
            }
        })
    }

    /// Returns the prefix of `range` that holds about `max_bytes`, or `None` if the range has no
    /// records.
    fn first_part(&self, range: Range, max_bytes: usize) -> Result<Option<Range>, Error> {
        let mut scan = self.scan(range)?;
        let mut bytes = 0;
        loop {
            let fragments = scan.next_batch(BATCH_BYTES.min(max_bytes))?;
            let Some(last) = fragments.last() else {
                return Ok((bytes > 0).then(|| Range { through: scan.through(), ..range }));
            };
            bytes += fragments.iter().map(binlog_types::Fragment::size).sum::<usize>();
            if bytes >= max_bytes {
                return Ok(Some(Range { through: last.commit_ts, ..range }));
            }
        }
    }

    /// Makes a read-only store in `dir` that has a schema history, but no records: all are purged
    /// up to `watermark`. Use it in place of a lost store whose exported files still exist.
    ///
    /// # Errors
    /// [`Error::NoSpace`], [`Error::Internal`].
    pub fn with_schema_only(
        dir: TempDir,
        origin: Origin,
        watermark: CommitTs,
        schema: &[SchemaEntry],
        schema_version: SchemaVersion,
    ) -> Result<Store, Error> {
        let db = Db::open(dir.path(), &settings())?;
        let mut batch = db.batch(1 << 10);
        for entry in schema {
            let key = SchemaKey { kind: entry.kind, id: entry.id, version: entry.schema_version };
            batch.put(Cf::Schema, &key.encode(), &checked::encode(&entry.value));
        }
        db.write(batch, Durability::Logged)?;
        let shared = read_only_state(
            db,
            dir,
            origin,
            Range { after: watermark, through: watermark },
            schema_version,
        );
        Ok(Store { inner: Arc::new(SharedStore { shared, writer_thread: Mutex::new(None) }) })
    }

    /// A scan of `range` that returns no records.
    pub fn empty_scan(&self, range: Range) -> Scan {
        Scan::empty(Arc::clone(&self.inner.shared), range.through)
    }
}

fn settings() -> DbSettings {
    db_settings(&Tuning { block_cache_bytes: 1 << 20, ..Tuning::default() }, &Arc::default())
}

/// The state of a read-only store with the records of `range`.
fn read_only_state(
    db: Db,
    dir: TempDir,
    origin: Origin,
    range: Range,
    schema_version: SchemaVersion,
) -> Arc<Shared> {
    let Origin { cluster_id, node_id, uuid, captured_after } = origin;
    let mut shared = Shared::new(
        Arc::new(db),
        StoreIdentity::of_copy(cluster_id, node_id, uuid, captured_after),
        Tuning::default(),
        true,
        SystemClock::handle(),
        Pairing::new(range.through, range.through, 0),
        Default::default(),
        Arc::new(AtomicU64::new(range.after.raw())),
        schema_version,
        Default::default(),
        Some(Default::default()),
    );
    shared.temporary_dir = Some(dir.into());
    Arc::new(shared)
}
