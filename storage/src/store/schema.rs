//! Reads and writes the schema history, and small caller-defined values.

use std::sync::atomic::Ordering;

use binlog_types::SchemaVersion;
use bytes::Bytes;

use super::Store;
use crate::format::keys::SchemaKey;
use crate::record::{SchemaEntry, SchemaId, SchemaRelevance};
use crate::{Error, schema};

impl Store {
    /// Stores schema objects. After this call, the history is complete up to the version `up_to`.
    /// The call is idempotent.
    ///
    /// # Errors
    /// [`Error::SchemaConflict`] if one of the objects is already stored with different content, in
    /// which case nothing is stored. [`Error::Corrupt`], [`Error::Poisoned`] if the write fails,
    /// [`Error::ReadOnly`], [`Error::Closed`].
    pub fn put_schema(&self, entries: Vec<SchemaEntry>, up_to: SchemaVersion) -> Result<(), Error> {
        let needs_flush = schema::put(self.shared(), entries, up_to)?;
        if needs_flush { self.flush() } else { Ok(()) }
    }

    /// All schema objects with a version above `after`, sorted by (version, kind, id).
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Internal`], [`Error::Closed`].
    pub fn schema(&self, after: SchemaVersion) -> Result<Vec<SchemaEntry>, Error> {
        let mut entries = schema::read(self.shared(), None, |key| key.version > after, None)?;
        entries.sort_by_key(|entry| (entry.schema_version, entry.kind, entry.id));
        Ok(entries)
    }

    /// Returns the ids of the entries of [`Store::schema`], so that a caller can read them one by
    /// one. Only the first call reads the whole history.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Internal`], [`Error::Closed`].
    pub fn schema_ids(&self, after: SchemaVersion) -> Result<Vec<SchemaId>, Error> {
        schema::ids(self.shared(), after)
    }

    /// Reads one entry. `None`: it was never stored, or [`Store::gc_schema`] has deleted it.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Internal`], [`Error::Closed`].
    pub fn schema_entry(&self, id: SchemaId) -> Result<Option<SchemaEntry>, Error> {
        schema::get(self.shared(), id)
    }

    /// Like [`Store::schema`], but omits the versions that are obsolete at the reader's start
    /// position.
    ///
    /// `relevance` decides which versions are needed. Objects of the kind `temporary_kind` are not
    /// needed after their own version, so all their old versions are left out. Omitted versions are
    /// not kept in memory.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Internal`], [`Error::Closed`].
    pub fn schema_for_reader(
        &self,
        after: SchemaVersion,
        relevance: impl Fn(&SchemaEntry) -> SchemaRelevance,
        temporary_kind: u8,
    ) -> Result<Vec<SchemaEntry>, Error> {
        let mut entries = schema::read_needed(self.shared(), after, relevance, temporary_kind)?;
        entries.sort_by_key(|entry| (entry.schema_version, entry.kind, entry.id));
        Ok(entries)
    }

    /// Deletes the versions that no reader needs any more. `relevance` and `temporary_kind` are as
    /// in [`Store::schema_for_reader`], for a reader that starts at the oldest record. Returns the
    /// number of deleted entries.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Poisoned`] if the write fails, [`Error::ReadOnly`],
    /// [`Error::Closed`].
    pub fn gc_schema(
        &self,
        relevance: impl Fn(&SchemaEntry) -> SchemaRelevance,
        temporary_kind: u8,
    ) -> Result<usize, Error> {
        schema::gc(self.shared(), relevance, temporary_kind)
    }

    /// All versions of one schema object, ascending.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Internal`], [`Error::Closed`].
    pub fn schema_object(&self, kind: u8, id: i64) -> Result<Vec<SchemaEntry>, Error> {
        let lower = SchemaKey { kind, id, version: SchemaVersion(i64::MIN) };
        let mut end = None;
        if let Some(next_id) = id.checked_add(1) {
            end = Some(SchemaKey { kind, id: next_id, version: SchemaVersion(i64::MIN) });
        } else if let Some(next_kind) = kind.checked_add(1) {
            end =
                Some(SchemaKey { kind: next_kind, id: i64::MIN, version: SchemaVersion(i64::MIN) });
        }
        schema::read(self.shared(), Some(lower), |key| (key.kind, key.id) == (kind, id), end)
    }

    /// The version up to which the schema history is complete.
    pub fn schema_version(&self) -> SchemaVersion {
        SchemaVersion(self.shared().schema_version.load(Ordering::Acquire))
    }

    /// Stores a small caller-defined value under `name`. The value is durable when this returns.
    ///
    /// # Errors
    /// [`Error::Poisoned`] if the write fails, [`Error::ReadOnly`], [`Error::Closed`].
    pub fn put_meta(&self, name: &str, value: &[u8]) -> Result<(), Error> {
        schema::put_meta(self.shared(), name, value)
    }

    /// Reads a value that [`Store::put_meta`] has stored.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Internal`], [`Error::Closed`].
    pub fn get_meta(&self, name: &str) -> Result<Option<Bytes>, Error> {
        schema::get_meta(self.shared(), name)
    }
}
