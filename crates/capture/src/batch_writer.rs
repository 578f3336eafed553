//! Writes the batches of a capture into a store.

use std::collections::BTreeMap;

use binlog_catalog::packed::unpack;
use binlog_cluster::SchemaSnapshot;
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_storage::{CaptureWriter, SchemaEntry, Store};
use binlog_types::{CommitTs, SchemaVersion};
use bytes::Bytes;
use prost::Message as _;

use crate::error::Error;
use crate::recorder::Batch;

/// A snapshot is stored in parts of this size.
const PART_BYTES: usize = 4 << 20;

/// Stores schema objects and records. All methods block.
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
    let kind = object.kind() as u8;
    let schema_version = SchemaVersion(object.schema_version);
    SchemaEntry { kind, id: object.id, schema_version, value: object.encode_to_vec().into() }
}

/// Stores the objects that the store lacks. After a crash, the capture sends some objects again.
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

/// Brings the store's schema history to the state of the snapshot. Only the last part raises the
/// store's version.
fn put_snapshot(
    store: &Store,
    snapshot: &SchemaSnapshot,
    version: SchemaVersion,
) -> Result<(), Error> {
    let ids = store.schema_ids(SchemaVersion(-1))?.into_iter();
    let ids = ids
        .filter(|id| id.kind == ObjectKind::Database as u8 || id.kind == ObjectKind::Table as u8);
    // The ids are sorted by version, so the newest one of each object remains.
    let mut newest: BTreeMap<_, _> = ids.map(|id| ((i32::from(id.kind), id.id), id)).collect();
    let read = |id| {
        Ok::<_, Error>(
            store.schema_entry(id)?.and_then(|entry| SchemaObject::decode(entry.value).ok()),
        )
    };
    let stamped = |object| SchemaObject {
        schema_version: version.0,
        finished_ts: snapshot.ts.raw(),
        ..object
    };
    let mut part = Vec::new();
    let mut bytes = 0;
    for object in snapshot.objects.iter().map(unpack) {
        let stored = newest.remove(&(object.kind, object.id)).map(read).transpose()?.flatten();
        if stored
            .is_none_or(|stored| stored.json != object.json || stored.parent_id != object.parent_id)
        {
            bytes += object.json.len();
            part.push(stamped(object));
        }
        if bytes >= PART_BYTES {
            put_schema(store, &std::mem::take(&mut part), SchemaVersion(0))?;
            bytes = 0;
        }
    }
    // The remaining objects are not in the snapshot, so mark them as dropped.
    for id in newest.into_values() {
        if let Some(object) = read(id)?
            && !object.dropped
        {
            part.push(stamped(SchemaObject { dropped: true, json: Bytes::new(), ..object }));
        }
    }
    put_schema(store, &part, snapshot.version)
}
