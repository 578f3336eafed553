//! Decides which objects of the schema history a reader gets, without reading them from the store
//! each time.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use binlog_catalog::{TableFilter, precedes_start};
use binlog_index::object_name;
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_storage::{Error, SchemaId, Store};
use binlog_types::{CommitTs, SchemaVersion};
use parking_lot::Mutex;
use prost::Message as _;

const TABLE: u8 = ObjectKind::Table as u8;
const JOB: u8 = ObjectKind::Job as u8;

/// A cache of the stored schema objects without their JSON, sorted by version. It is a vector,
/// because every new reader iterates over all objects.
#[derive(Debug, Default)]
pub(crate) struct SchemaOutline(Mutex<Vec<(SchemaId, Summary)>>);

/// The fields of a schema object that decide whether a reader gets it. The default stands for an
/// entry that cannot be decoded.
#[derive(Debug, Default)]
struct Summary {
    is_readable: bool,
    dropped: bool,
    parent_id: i64,
    finished_ts: u64,
    name: Option<Box<str>>,
}

/// What a reader asks for. See `SchemaRequest` in `store.proto`.
#[derive(Debug)]
pub(crate) struct Wanted {
    pub(crate) after: SchemaVersion,
    pub(crate) base: ReaderStart,
    pub(crate) tables: Option<TableFilter>,
}

/// Where a reader starts in the stream. With the default, the reader gets all versions.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReaderStart {
    pub(crate) version: SchemaVersion,
    pub(crate) ts: CommitTs,
}

/// The result of [`SchemaOutline::choose`].
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Chosen {
    /// The objects to send, sorted.
    pub(crate) objects: Vec<SchemaId>,
    pub(crate) omitted_tables: Vec<i64>,
    pub(crate) omitted_jobs: Vec<i64>,
}

type Entry<'a> = &'a (SchemaId, Summary);

impl SchemaOutline {
    /// Loads new objects into the cache, so that the next reader need not wait for them. Returns
    /// early once `is_stopped` is true.
    pub(crate) fn preload(
        &self,
        store: &Store,
        is_stopped: impl Fn() -> bool,
    ) -> Result<(), Error> {
        let last = self.0.lock().last().map_or(-1, |(id, _)| id.schema_version.0);
        for ids in store.schema_ids(SchemaVersion(last))?.chunks(1000) {
            if is_stopped() {
                break;
            }
            let mut cache = self.0.lock();
            // A reader may have cached some of these objects in the meantime.
            let new = cache.last().map_or(0, |(last, _)| ids.partition_point(|id| id <= last));
            for id in &ids[new..] {
                if let Some(entry) = read(store, *id)? {
                    cache.push(entry);
                }
            }
        }
        Ok(())
    }

    /// Selects the objects for a reader. First updates the cache, because objects may have been
    /// added or deleted at any version.
    pub(crate) fn choose(&self, store: &Store, wanted: &Wanted) -> Result<Chosen, Error> {
        let mut cache = self.0.lock();
        let ids = store.schema_ids(wanted.after)?;
        let Some(first) = ids.first() else { return Ok(Chosen::default()) };
        let start = cache.partition_point(|(id, _)| id < first);
        let unchanged =
            cache[start..].iter().zip(&ids).take_while(|((cached, _), id)| cached == *id).count();
        let mut reusable = BTreeMap::from_iter(cache.drain(start + unchanged..));
        for id in &ids[unchanged..] {
            if let Some(cached) = reusable.remove_entry(id) {
                cache.push(cached);
            } else if let Some(entry) = read(store, *id)? {
                cache.push(entry);
            }
        }
        let mut entries = Vec::from_iter(&cache[start..]);
        let mut chosen = Chosen::default();
        let wants_all_versions = wanted.after.0 < 0;
        if wants_all_versions && let Some(tables) = &wanted.tables {
            entries = without_other_tables(&entries, tables, &mut chosen);
        }
        Ok(Chosen { objects: without_superseded(&entries, wanted.base), ..chosen })
    }

    /// Removes the objects that GC has deleted from the cache.
    pub(crate) fn forget_deleted(&self, store: &Store) -> Result<(), Error> {
        let mut cache = self.0.lock();
        let ids = store.schema_ids(SchemaVersion(-1))?;
        cache.retain(|(id, _)| ids.binary_search(id).is_ok());
        Ok(())
    }
}

/// Reads the summary of an object from the store. Returns `None` if GC has deleted the object.
fn read(store: &Store, id: SchemaId) -> Result<Option<(SchemaId, Summary)>, Error> {
    let Some(entry) = store.schema_entry(id)? else { return Ok(None) };
    let summary = SchemaObject::decode(entry.value).map(|object| {
        let SchemaObject { dropped, parent_id, finished_ts, .. } = object;
        let name = if id.kind == JOB { None } else { object_name(&object).map(Box::from) };
        Summary { is_readable: true, dropped, parent_id, finished_ts, name }
    });
    Ok(Some((id, summary.unwrap_or_default())))
}

/// Omits the tables that never had a name selected by `tables`, unless a DDL links them to a table
/// that is kept. Also omits the DDL jobs that changed only omitted tables. Lists the omitted IDs in
/// `chosen`.
fn without_other_tables<'a>(
    entries: &[Entry<'a>],
    tables: &TableFilter,
    chosen: &mut Chosen,
) -> Vec<Entry<'a>> {
    let databases = entries.iter().filter(|(id, _)| id.kind == ObjectKind::Database as u8);
    // TiDB cannot rename a database.
    let databases: BTreeMap<i64, &str> =
        databases.filter_map(|(id, object)| Some((id.id, object.name.as_deref()?))).collect();
    let is_selected = |(_, table): &Entry<'_>| {
        let name = databases.get(&table.parent_id).zip(table.name.as_deref());
        !table.dropped && name.is_none_or(|(database, name)| tables.allows(database, name))
    };
    let mut kept: BTreeSet<i64> = entries
        .iter()
        .filter(|entry| entry.0.kind == TABLE && is_selected(entry))
        .map(|(id, _)| id.id)
        .collect();
    let versions = || entries.chunk_by(|a, b| a.0.schema_version == b.0.schema_version);
    let tables_of = |version: &'_ [Entry<'a>]| {
        Vec::from_iter(version.iter().filter(|(id, _)| id.kind == TABLE).map(|(id, _)| id.id))
    };
    // EXCHANGE PARTITION ties two tables together, and always drops a table id. So in a version
    // with a drop, keep all tables if one is kept.
    for version in versions().filter(|version| version.iter().any(|(_, object)| object.dropped)) {
        let ids = tables_of(version);
        if ids.iter().any(|id| kept.contains(id)) {
            kept.extend(ids);
        }
    }
    let mut kept_entries = Vec::new();
    for version in versions() {
        let is_omitted = |id: &SchemaId| id.kind == TABLE && !kept.contains(&id.id);
        let omits_job = version[0].0.schema_version.0 > 0
            && version[0].0.kind == TABLE
            && version.iter().all(|(id, _)| id.kind >= JOB || is_omitted(id));
        for entry @ (id, _) in version {
            if id.kind == JOB && omits_job {
                chosen.omitted_jobs.push(id.id);
            } else if is_omitted(id) {
                chosen.omitted_tables.push(id.id);
            } else {
                kept_entries.push(*entry);
            }
        }
    }
    kept_entries
}

/// Omits the entries that are obsolete at the reader's start: earlier jobs, objects that were
/// dropped by then, and versions that were replaced by then.
fn without_superseded(entries: &[Entry<'_>], start: ReaderStart) -> Vec<SchemaId> {
    let ReaderStart { version, ts } = start;
    let has_start = version.0 > 0 || ts > CommitTs::ZERO;
    // For each object: whether its next version also precedes the start.
    let mut next_is_old = HashMap::new();
    let mut ids = Vec::new();
    for (id, summary) in entries.iter().rev() {
        let kind = id.kind.into();
        let schema_version = id.schema_version.0;
        let finished_ts = summary.finished_ts;
        let object = SchemaObject { kind, schema_version, finished_ts, ..SchemaObject::default() };
        // Keep an unreadable entry, so that the reader gets an error that names the entry.
        let is_old = has_start && summary.is_readable && precedes_start(&object, version, ts);
        let is_superseded =
            id.kind == JOB || next_is_old.insert((id.kind, id.id), is_old) == Some(true);
        let is_obsolete = is_old && (is_superseded || summary.dropped);
        if !is_obsolete {
            ids.push(*id);
        }
    }
    ids.reverse();
    ids
}

#[cfg(test)]
mod tests {
    use binlog_storage::{Options, SchemaRelevance};
    use binlog_types::{ClusterId, NodeId, SystemClock};

    use super::*;

    #[test]
    fn the_outline_follows_objects_that_arrive_late_or_are_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let options = Options::new(ClusterId(1), NodeId::new("p").unwrap(), SystemClock::handle());
        let store = Store::open(dir.path(), options).unwrap();
        let outline = SchemaOutline::default();
        let put = |id| {
            let object = SchemaObject {
                kind: TABLE.into(),
                id,
                schema_version: id,
                ..SchemaObject::default()
            };
            store
                .put_schema(vec![binlog_capture::schema_entry(&object)], SchemaVersion(0))
                .unwrap();
        };
        let ids_after = |version| {
            let wanted =
                Wanted { after: SchemaVersion(version), base: Default::default(), tables: None };
            Vec::from_iter(outline.choose(&store, &wanted).unwrap().objects.iter().map(|id| id.id))
        };
        [1, 3, 5].into_iter().for_each(put);
        assert_eq!(ids_after(1), [3, 5]);
        [4, 6].into_iter().for_each(put);
        outline.preload(&store, || false).unwrap();
        assert_eq!(ids_after(-1), [1, 3, 4, 5, 6]);
        let relevance = |id| {
            if id % 3 == 0 { SchemaRelevance::NotNeeded } else { SchemaRelevance::MayBeNeeded }
        };
        store.gc_schema(|entry| relevance(entry.id), JOB).unwrap();
        assert_eq!(ids_after(1), [4, 5]);
        assert_eq!(ids_after(-1), [1, 4, 5]);
    }

    #[test]
    fn a_reader_gets_the_tables_that_ever_had_its_name_and_those_tied_to_them() {
        let database = ObjectKind::Database as u8;
        // (version, kind, id, name). A table without a name is dropped.
        let history = [
            (0, database, 1, "shop"),
            (0, TABLE, 10, "other"),
            (0, TABLE, 11, "next"),
            (0, TABLE, 12, "plain"),
            (1, TABLE, 13, "more"),
            (1, JOB, 101, ""),
            (2, TABLE, 11, "orders"),
            (2, JOB, 102, ""),
            (3, TABLE, 11, "orders"),
            (3, TABLE, 12, ""),
            (3, TABLE, 14, "plain"),
            (3, JOB, 103, ""),
            (4, JOB, 104, ""),
        ];
        let known: Vec<_> = history
            .into_iter()
            .map(|(version, kind, id, name)| {
                let dropped = kind == TABLE && name.is_empty();
                let summary = Summary {
                    is_readable: true,
                    dropped,
                    parent_id: 1,
                    finished_ts: 0,
                    name: Some(name.into()),
                };
                (SchemaId { schema_version: SchemaVersion(version), kind, id }, summary)
            })
            .collect();
        let filter = TableFilter::new(&[], &[("shop".into(), "orders".into())], &[], &[]).unwrap();
        let mut chosen = Chosen::default();
        let kept_entries = without_other_tables(&Vec::from_iter(&known), &filter, &mut chosen);
        assert_eq!(
            (chosen.omitted_tables, chosen.omitted_jobs, kept_entries.len()),
            (vec![10, 13], vec![101], 10)
        );
        let start = ReaderStart { version: SchemaVersion(3), ts: CommitTs::ZERO };
        let late = without_superseded(&kept_entries, start);
        assert_eq!(Vec::from_iter(late.iter().map(|id| id.id)), [1, 11, 14, 104]);
    }
}
