//! Writes the records and schema objects that were captured from TiKV into a local store: a pump's,
//! or the one that reparo uses for `-from tikv://`.

use std::collections::BTreeMap;
use std::time::Duration;

use binlog_catalog::history::reload::{Reload, ReloadCause};
use binlog_catalog::meta::JobStep;
use binlog_catalog::packed::{pack, unpack};
use binlog_cluster::{PdClient, SchemaSnapshot};
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_storage::{CaptureWriter, SchemaEntry, Store};
use binlog_types::{CommitTs, SchemaVersion};
use prost::Message as _;

use crate::capture::Capture;
use crate::error::Error;
use crate::recorder::Batch;

/// A snapshot is stored in parts of this size.
const PART_BYTES: usize = 4 << 20;

/// Stores schema objects and records. All methods block while they write.
#[derive(Debug)]
pub struct BatchWriter {
    store: Store,
    records: CaptureWriter,
}

impl BatchWriter {
    /// Begins to store a capture that starts at `snapshot`. If that is after the store's watermark,
    /// the time in between becomes a gap.
    ///
    /// # Errors
    /// When the store fails, or has not been switched to capture.
    pub fn begin(store: Store, snapshot: &SchemaSnapshot) -> Result<Self, Error> {
        let is_first = store.schema_version() == SchemaVersion(0);
        if is_first || snapshot.version > store.schema_version() {
            // The first snapshot has the version 0, so that it is valid for readers with any
            // checkpoint. After a crash and a gap, the store may already hold parts of an older
            // snapshot under version 0.
            let can_use_version_zero = is_first
                && (store.watermark() == snapshot.ts.into()
                    || store.schema_ids(SchemaVersion(-1))?.is_empty());
            let version = if can_use_version_zero { SchemaVersion(0) } else { snapshot.version };
            put_snapshot(&store, snapshot, version)?;
        }
        Ok(BatchWriter { records: store.capture_after(snapshot.ts.into())?, store })
    }

    /// All records at or below this commit_ts are stored.
    pub fn complete_through(&self) -> CommitTs {
        self.records.complete_through()
    }

    /// Stores whatever the schema history is missing compared with the snapshot at which the
    /// capture starts. `running_jobs` are the jobs that were running at that snapshot.
    ///
    /// # Errors
    /// When the store fails.
    pub fn correct_history(
        &self,
        snapshot: &SchemaSnapshot,
        running_jobs: &[JobStep],
    ) -> Result<(), Error> {
        self.reload(snapshot, running_jobs, ReloadCause::Start)
    }

    /// Reloads the schema if the batch [asks for it](Batch::reload_at). Call this before
    /// [`BatchWriter::write`], because readers do not fetch a schema version again once it is
    /// complete.
    ///
    /// # Errors
    /// When PD, TiKV or the store fails.
    pub async fn reload_for(
        &self,
        batch: &Batch,
        pd: &PdClient,
        rollback_after: Duration,
    ) -> Result<(), Error> {
        let Some(at) = batch.reload_at else { return Ok(()) };
        let snapshot = Capture::read_schema(pd, at, rollback_after).await?;
        let running_jobs = Capture::read_jobs(pd, at, rollback_after).await?;
        put_schema(&self.store, &batch.schema_objects, SchemaVersion(0))?;
        self.reload(&snapshot, &running_jobs, ReloadCause::UnknownChange)
    }

    fn reload(
        &self,
        snapshot: &SchemaSnapshot,
        running_jobs: &[JobStep],
        cause: ReloadCause,
    ) -> Result<(), Error> {
        let version = snapshot.version;
        let stored = newest_objects(&self.store, version)?;
        let reload = Reload { objects: &snapshot.objects, version, visible_at: snapshot.ts };
        put_in_parts(
            &self.store,
            &reload.corrections(&stored, running_jobs, cause),
            SchemaVersion(0),
        )
    }

    /// Stores a batch, and makes its complete records visible to readers.
    ///
    /// # Errors
    /// When the store fails.
    pub fn write(&mut self, batch: Batch) -> Result<(), Error> {
        if !batch.schema_objects.is_empty() || batch.schema_version > self.store.schema_version() {
            put_schema(&self.store, &batch.schema_objects, batch.schema_version)?;
        }
        Ok(self.records.write(batch.fragments, batch.complete_through)?)
    }
}

/// Encodes a schema object for the store.
pub fn schema_entry(object: &SchemaObject) -> SchemaEntry {
    let kind = object.kind() as u8;
    let schema_version = SchemaVersion(object.schema_version);
    SchemaEntry { kind, id: object.id, schema_version, value: object.encode_to_vec().into() }
}

/// Stores the objects that the store does not have yet. This is idempotent, because the capture
/// redelivers some objects after a crash.
fn put_schema(
    store: &Store,
    objects: &[SchemaObject],
    complete: SchemaVersion,
) -> Result<(), Error> {
    let mut entries = Vec::new();
    for entry in objects.iter().map(schema_entry) {
        let versions = store.schema_object(entry.kind, entry.id)?;
        if versions.iter().all(|stored| stored.schema_version != entry.schema_version) {
            entries.push(entry);
        }
    }
    Ok(store.put_schema(entries, complete)?)
}

/// Returns the newest version of each database and table up to `through`, packed.
///
/// # Errors
/// When the store cannot be read.
pub fn newest_objects(
    store: &Store,
    through: SchemaVersion,
) -> Result<Vec<SchemaObject>, binlog_storage::Error> {
    let kinds = [ObjectKind::Database as u8, ObjectKind::Table as u8];
    let ids = store.schema_ids(SchemaVersion(-1))?.into_iter();
    let ids = ids.filter(|id| kinds.contains(&id.kind) && id.schema_version <= through);
    // The ids are sorted by version, so the newest one of each object remains.
    let newest: BTreeMap<_, _> = ids.map(|id| ((id.kind, id.id), id)).collect();
    let mut objects = Vec::with_capacity(newest.len());
    for id in newest.into_values() {
        let entry = store.schema_entry(id)?;
        objects.extend(entry.and_then(|entry| SchemaObject::decode(entry.value).ok()).map(pack));
    }
    Ok(objects)
}

/// Brings the store's schema history to the state of the snapshot.
fn put_snapshot(
    store: &Store,
    snapshot: &SchemaSnapshot,
    version: SchemaVersion,
) -> Result<(), Error> {
    let reload = Reload { objects: &snapshot.objects, version, visible_at: snapshot.ts };
    let objects = reload.differences(&newest_objects(store, snapshot.version)?);
    put_in_parts(store, &objects, snapshot.version)
}

/// Unpacks and stores objects. Only the last part raises the store's version to `complete`.
fn put_in_parts(
    store: &Store,
    objects: &[SchemaObject],
    complete: SchemaVersion,
) -> Result<(), Error> {
    let mut part = Vec::new();
    let mut bytes = 0;
    for object in objects.iter().map(unpack) {
        bytes += object.json.len();
        part.push(object);
        if bytes >= PART_BYTES {
            put_schema(store, &std::mem::take(&mut part), SchemaVersion(0))?;
            bytes = 0;
        }
    }
    put_schema(store, &part, complete)
}
