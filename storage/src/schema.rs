//! Stores schema objects, such as table definitions, and small caller-defined values. They change
//! rarely, so every write is synced.

use std::collections::{BTreeSet, HashMap};
use std::ops::Bound;
use std::sync::atomic::Ordering;

use binlog_types::SchemaVersion;
use bytes::Bytes;

use crate::format::keys::SchemaKey;
use crate::format::{checked, meta};
use crate::record::{SchemaEntry, SchemaId, SchemaRelevance};
use crate::rocks::{Batch, Cf, Durability, ReadPattern};
use crate::shared::Shared;
use crate::{Error, identity};

/// The store flushes after this many bytes of schema objects. Without this limit, only new records
/// would trigger a flush.
const FLUSH_BYTES: usize = 32 << 20;

/// Describes the position of a schema object, for error messages.
pub(crate) fn describe(key: SchemaKey) -> String {
    format!("schema kind {} id {} version {}", key.kind, key.id, key.version)
}

fn checked_body(key: SchemaKey, value: &[u8]) -> Result<&[u8], Error> {
    checked::decode(value).map_err(|error| error.with_position(|| describe(key)))
}

fn write_synced(shared: &Shared, db: &crate::rocks::Db, batch: Batch<'_>) -> Result<(), Error> {
    db.write(batch, Durability::Synced).map_err(|error| shared.health.poison(&error))
}

/// Stores `entries` durably, and marks the history as complete through `up_to`. Returns whether the
/// caller should flush the store.
pub(crate) fn put(
    shared: &Shared,
    entries: Vec<SchemaEntry>,
    up_to: SchemaVersion,
) -> Result<bool, Error> {
    let mut unflushed_bytes = shared.schema_lock.lock();
    let db = shared.writable_db()?;
    let mut batch = db.batch(1 << 10);
    let mut values = HashMap::with_capacity(entries.len());
    for entry in &entries {
        let key = SchemaKey { kind: entry.kind, id: entry.id, version: entry.schema_version };
        let conflict_error = || Error::SchemaConflict {
            kind: entry.kind,
            id: entry.id,
            version: entry.schema_version,
        };
        if values.insert(key.encode(), &entry.value).is_some_and(|earlier| earlier != &entry.value)
        {
            return Err(conflict_error());
        }
        match db.get(Cf::Schema, &key.encode())? {
            Some(stored) if checked_body(key, stored.as_ref())? == &entry.value[..] => {}
            Some(_) => return Err(conflict_error()),
            None => batch.put(Cf::Schema, &key.encode(), &checked::encode(&entry.value)),
        }
    }
    let old_version = shared.schema_version.load(Ordering::Acquire);
    if up_to.0 > old_version {
        let value = checked::encode(&meta::encode_signed(up_to.0));
        batch.put(Cf::Meta, meta::SCHEMA_COMPLETE, &value);
    }
    if !batch.is_empty() {
        *unflushed_bytes += batch.bytes();
        write_synced(shared, &db, batch)?;
    }
    // Update the index first: a reader that sees the new version must also find its entries.
    if let Some(ids) = &mut *shared.schema_ids.lock() {
        ids.extend(entries.iter().map(SchemaEntry::schema_id));
    }
    shared.schema_version.fetch_max(up_to.0, Ordering::AcqRel);
    let needs_flush = *unflushed_bytes >= FLUSH_BYTES;
    *unflushed_bytes %= FLUSH_BYTES;
    Ok(needs_flush)
}

/// Returns the ids of the entries above the version `after`, in order. Keys are sorted by object
/// but readers query by version, so the first call builds an in-memory index.
pub(crate) fn ids(shared: &Shared, after: SchemaVersion) -> Result<Vec<SchemaId>, Error> {
    shared.db()?;
    let mut index = shared.schema_ids.lock();
    let ids = match &mut *index {
        Some(ids) => ids,
        none => {
            let mut ids = Vec::new();
            // The filter collects the keys and accepts none, so that no value is copied.
            let collect_id = |key: &SchemaKey| {
                ids.push(SchemaId { schema_version: key.version, kind: key.kind, id: key.id });
                false
            };
            visit(shared, None, collect_id, None, drop)?;
            none.insert(BTreeSet::from_iter(ids))
        }
    };
    let last = SchemaId { schema_version: after, kind: u8::MAX, id: i64::MAX };
    Ok(ids.range((Bound::Excluded(last), Bound::Unbounded)).copied().collect())
}

pub(crate) fn get(
    shared: &Shared,
    SchemaId { schema_version, kind, id }: SchemaId,
) -> Result<Option<SchemaEntry>, Error> {
    let db = shared.db()?;
    let key = SchemaKey { kind, id, version: schema_version };
    let Some(stored) = db.get(Cf::Schema, &key.encode())? else { return Ok(None) };
    let value = Bytes::copy_from_slice(checked_body(key, stored.as_ref())?);
    Ok(Some(SchemaEntry { kind, id, schema_version, value }))
}

pub(crate) fn read(
    shared: &Shared,
    lower: Option<SchemaKey>,
    filter: impl Fn(&SchemaKey) -> bool,
    upper: Option<SchemaKey>,
) -> Result<Vec<SchemaEntry>, Error> {
    let mut entries = Vec::new();
    visit(shared, lower, filter, upper, |entry| entries.push(entry))?;
    Ok(entries)
}

/// Like [`read`], without the versions that a reader does not need; see
/// [`crate::Store::schema_for_reader`].
pub(crate) fn read_needed(
    shared: &Shared,
    after: SchemaVersion,
    relevance: impl Fn(&SchemaEntry) -> SchemaRelevance,
    temporary_kind: u8,
) -> Result<Vec<SchemaEntry>, Error> {
    let mut entries = Vec::new();
    visit_with_need(shared, after, relevance, temporary_kind, |entry, is_needed| {
        if is_needed {
            entries.push(entry);
        }
    })?;
    Ok(entries)
}

/// Deletes the versions that [`read_needed`] leaves out; see [`crate::Store::gc_schema`].
pub(crate) fn gc(
    shared: &Shared,
    relevance: impl Fn(&SchemaEntry) -> SchemaRelevance,
    temporary_kind: u8,
) -> Result<usize, Error> {
    let _one_at_a_time = shared.schema_lock.lock();
    let db = shared.writable_db()?;
    let mut batch = db.batch(1 << 10);
    let mut deleted = Vec::new();
    // Start below every version, to visit all.
    visit_with_need(
        shared,
        SchemaVersion(i64::MIN),
        relevance,
        temporary_kind,
        |entry, is_needed| {
            if !is_needed {
                let key =
                    SchemaKey { kind: entry.kind, id: entry.id, version: entry.schema_version };
                batch.delete(Cf::Schema, &key.encode());
                deleted.push(entry.schema_id());
            }
        },
    )?;
    if !deleted.is_empty() {
        write_synced(shared, &db, batch)?;
        if let Some(ids) = &mut *shared.schema_ids.lock() {
            for id in &deleted {
                ids.remove(id);
            }
        }
        shared.counters.collected_schema_entries.add(deleted.len());
    }
    Ok(deleted.len())
}

/// Calls `visitor` for every entry above `after`. The second argument says whether a reader needs
/// the entry.
fn visit_with_need(
    shared: &Shared,
    after: SchemaVersion,
    relevance: impl Fn(&SchemaEntry) -> SchemaRelevance,
    temporary_kind: u8,
    mut visitor: impl FnMut(SchemaEntry, bool),
) -> Result<(), Error> {
    // The last entry from before the reader's start. The reader needs it, unless the next entry is
    // a later version of the same object, also from before the start.
    let mut last_old_entry: Option<SchemaEntry> = None;
    visit(
        shared,
        None,
        |key| key.version > after,
        None,
        |entry| {
            let entry_relevance = relevance(&entry);
            if let Some(previous) = last_old_entry.take() {
                let superseded = (previous.kind, previous.id) == (entry.kind, entry.id)
                    && entry_relevance != SchemaRelevance::MayBeNeeded;
                visitor(previous, !superseded);
            }
            match entry_relevance {
                SchemaRelevance::MayBeNeeded => visitor(entry, true),
                SchemaRelevance::NeededIfLast if entry.kind != temporary_kind => {
                    last_old_entry = Some(entry)
                }
                SchemaRelevance::NeededIfLast | SchemaRelevance::NotNeeded => visitor(entry, false),
            }
        },
    )?;
    if let Some(last_old_entry) = last_old_entry {
        visitor(last_old_entry, true);
    }
    Ok(())
}

fn visit(
    shared: &Shared,
    lower: Option<SchemaKey>,
    mut filter: impl FnMut(&SchemaKey) -> bool,
    upper: Option<SchemaKey>,
    mut visitor: impl FnMut(SchemaEntry),
) -> Result<(), Error> {
    let db = shared.db()?;
    let lower = lower.map(SchemaKey::encode);
    let upper = upper.map(SchemaKey::encode);
    let lower = lower.as_ref().map_or(&[][..], |key| key);
    let mut cursor =
        db.cursor(Cf::Schema, lower, upper.as_ref().map(|key| &key[..]), ReadPattern::FewEntries);
    while let Some((key, value)) = cursor.entry()? {
        let key = SchemaKey::decode(key)
            .map_err(|error| error.with_position(|| format!("schema key {key:02x?}")))?;
        if filter(&key) {
            let value = Bytes::copy_from_slice(checked_body(key, value)?);
            visitor(SchemaEntry { kind: key.kind, id: key.id, schema_version: key.version, value });
        }
        cursor.advance();
    }
    Ok(())
}

pub(crate) fn put_meta(shared: &Shared, name: &str, value: &[u8]) -> Result<(), Error> {
    let db = shared.writable_db()?;
    let mut batch = db.batch(64 + value.len());
    batch.put(Cf::Meta, &meta::user_key(name), &checked::encode(value));
    write_synced(shared, &db, batch)
}

pub(crate) fn get_meta(shared: &Shared, name: &str) -> Result<Option<Bytes>, Error> {
    identity::read_meta(&*shared.db()?, &meta::user_key(name), |body| {
        Ok(Bytes::copy_from_slice(body))
    })
}
