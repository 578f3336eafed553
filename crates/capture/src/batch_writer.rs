//! Writes the batches of a capture into a store.

use std::collections::BTreeMap;

use binlog_cluster::SchemaSnapshot;
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_storage::{CaptureWriter, SchemaEntry, Store};
use binlog_types::{CommitTs, SchemaVersion};
use bytes::Bytes;
use prost::Message as _;

use crate::error::Error;
use crate::recorder::Batch;

/// Stores schema objects and records. All methods block.
#[derive(Debug)]
pub struct BatchWriter {
    store: Store,
    records: CaptureWriter,
}

impl BatchWriter {
    /// Begins to store a capture that starts at `snapshot`. If that is after the store's watermark, the time in
    /// between becomes a gap.
    ///
    /// # Errors
    /// When the store fails, or is not one of captured records.
    pub fn begin(store: Store, snapshot: &SchemaSnapshot) -> Result<Self, Error> {
        let is_first = store.schema_version() == SchemaVersion(0);
        if is_first || snapshot.version > store.schema_version() {
            // The first snapshot has the version 0, so that it is valid for readers with any checkpoint.
            let version = if is_first { SchemaVersion(0) } else { snapshot.version };
            put_schema(&store, &snapshot_objects(&store, snapshot, version)?, snapshot.version)?;
        }
        Ok(BatchWriter { records: store.capture_after(snapshot.ts.into())?, store })
    }

    /// All records at or below this commit_ts are stored.
    pub fn complete_through(&self) -> CommitTs {
        self.records.complete_through()
    }

    /// Stores a batch, and lets readers see its complete records.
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
    let (kind, schema_version) = (object.kind() as u8, SchemaVersion(object.schema_version));
    SchemaEntry { kind, id: object.id, schema_version, value: object.encode_to_vec().into() }
}

/// Stores the objects that the store lacks. After a crash, the capture repeats some.
fn put_schema(store: &Store, objects: &[SchemaObject], complete: SchemaVersion) -> Result<(), Error> {
    let mut entries = Vec::new();
    for entry in objects.iter().map(schema_entry) {
        let versions = store.schema_object(entry.kind, entry.id)?;
        if versions.iter().all(|stored| stored.schema_version != entry.schema_version) {
            entries.push(entry);
        }
    }
    Ok(store.put_schema(entries, complete)?)
}

/// Returns the objects that bring the store's schema history to the state of the snapshot.
fn snapshot_objects(
    store: &Store,
    snapshot: &SchemaSnapshot,
    version: SchemaVersion,
) -> Result<Vec<SchemaObject>, Error> {
    let stored = store
        .schema(SchemaVersion(-1))?
        .into_iter()
        .filter_map(|entry| SchemaObject::decode(entry.value).ok());
    let stored = stored.filter(|object| matches!(object.kind(), ObjectKind::Database | ObjectKind::Table));
    // The entries are sorted by version, so the newest one of each object remains.
    let mut newest: BTreeMap<(i32, i64), SchemaObject> =
        stored.map(|object| ((object.kind, object.id), object)).collect();
    let mut objects = Vec::new();
    for object in &snapshot.objects {
        let is_same =
            |stored: SchemaObject| stored.json == object.json && stored.parent_id == object.parent_id;
        if !newest.remove(&(object.kind, object.id)).is_some_and(is_same) {
            objects.push(object.clone());
        }
    }
    let vanished = newest.into_values().filter(|object| !object.dropped);
    objects.extend(vanished.map(|object| SchemaObject { dropped: true, json: Bytes::new(), ..object }));
    for object in &mut objects {
        (object.schema_version, object.finished_ts) = (version.0, snapshot.ts.raw());
    }
    Ok(objects)
}
