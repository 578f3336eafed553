//! The table definitions in TiKV at the capture's position, including the intermediate states of a
//! DDL.

use std::collections::{BTreeSet, HashMap, HashSet, hash_map};
use std::sync::Arc;

use binlog_catalog::meta::{self, MetaKey};
use binlog_catalog::packed::{PackedTable, limit_cache, unpack_json};
use binlog_catalog::undo_marks::is_undo_mark;
use binlog_catalog::{Error, RowConverter, Table};
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::{SchemaVersion, TableId};
use bytes::Bytes;

use super::only_tables::OnlyTables;
use super::renames::OldName;
use super::selection::Selection;

/// TiDB writes to this database constantly, for example to update statistics. TiDB's binlogs never
/// included these rows.
const SYSTEM_DATABASE: &str = "mysql";
/// The system table that gets a row for each `IMPORT INTO`:
/// <https://docs.pingcap.com/tidb/stable/sql-statement-show-import-job/>.
const IMPORT_JOBS: &str = "tidb_import_jobs";

#[derive(Debug, Default)]
pub(super) struct Tables {
    database_names: HashMap<i64, String>,
    tables: HashMap<TableId, Entry>,
    /// The tables that have a `before_ddl`.
    in_ddl: HashSet<TableId>,
    /// A cache. An entry is created at the first row of its table.
    targets: HashMap<TableId, RowTarget>,
    /// The table of each id that occurs in the keys of rows.
    ///
    /// A partition counts only while it is one of the table's definitions. Before and after that,
    /// its rows are copies that a DDL makes.
    by_key_id: HashMap<i64, TableId>,
    /// The table of each id under which a DDL writes copies of rows.
    by_copy_id: HashMap<i64, TableId>,
    selection: Option<Selection>,
    /// Limits the capture to some tables. With `None`, all tables are captured.
    pub(super) only_tables: Option<OnlyTables>,
}

#[derive(Debug)]
struct Entry {
    database: i64,
    table: Arc<PackedTable>,
    /// While a DDL changes the table: the table as readers still know it.
    before_ddl: Option<Arc<PackedTable>>,
    /// The table's id, and the ids of its partitions.
    key_ids: Vec<i64>,
    /// The ids under which a DDL keeps copies of its rows.
    copy_ids: Vec<i64>,
}

/// Describes how to encode the rows of a table into a record.
#[derive(Debug)]
pub(crate) struct RowTarget {
    /// The id by which readers know the table.
    pub(crate) id: TableId,
    /// `DATABASE.TABLE`, for errors.
    pub(crate) name: String,
    pub(crate) converter: RowConverter,
}

/// The kind of a DDL's step. Readers learn of the DDL only with its last step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DdlStep {
    /// Readers still know the tables as they were before the DDL.
    Intermediate,
    /// The job ends or takes effect, so readers get the new definitions.
    Last,
}

impl Tables {
    pub(super) fn new(selection: Option<Selection>) -> Self {
        Tables { selection, ..Tables::default() }
    }

    pub(super) fn selected_count(&self) -> usize {
        let is_selected = |entry: &&Entry| {
            let database = self.database_names.get(&entry.database).map_or("", String::as_str);
            let name = &entry.table.name;
            !is_undo_mark(database, name)
                && self.only_tables.as_ref().is_none_or(|only| only.filter.allows(database, name))
        };
        self.tables.values().filter(is_selected).count()
    }

    pub(super) fn selected_ids(&self) -> Vec<i64> {
        self.selection.iter().flat_map(Selection::key_ids).collect()
    }

    pub(super) fn target(&mut self, key_id: i64) -> Option<&RowTarget> {
        let id = *self.by_key_id.get(&key_id)?;
        limit_cache(&mut self.targets);
        let free = match self.targets.entry(id) {
            hash_map::Entry::Occupied(known) => return Some(known.into_mut()),
            hash_map::Entry::Vacant(free) => free,
        };
        let Entry { database, table, before_ddl, .. } = self.tables.get(&id)?;
        let database = self.database_names.get(database).filter(|name| *name != SYSTEM_DATABASE)?;
        if let Some(only) = &self.only_tables
            && !only.filter.allows(database, &table.name)
            && !only.leaving.contains(&id)
        {
            return None;
        }
        Some(free.insert(RowTarget {
            id: before_ddl.as_ref().unwrap_or(table).id,
            name: format!("{database}.{}", table.name),
            converter: RowConverter::new(
                &table.unpack(),
                before_ddl.as_ref().map(|table| table.unpack()).as_deref(),
            ),
        }))
    }

    pub(super) fn table_with(&self, key_id: i64) -> Option<i64> {
        self.by_key_id.get(&key_id).or_else(|| self.by_copy_id.get(&key_id)).map(|id| id.0)
    }

    /// A table's current definition, or `None` if it does not exist or a DDL is changing it.
    pub(super) fn at_rest(&self, id: TableId) -> Option<SchemaObject> {
        let entry = self.tables.get(&id)?;
        let json = entry.table.unpack().json.clone();
        meta::has_no_running_ddl(&json).then(|| SchemaObject {
            kind: ObjectKind::Table as i32,
            id: id.0,
            parent_id: entry.database,
            json,
            ..SchemaObject::default()
        })
    }

    pub(super) fn imported_table(&self, key_id: i64, handle: &[u8], row: Bytes) -> Option<i64> {
        let Entry { database, table, .. } = self.tables.get(&TableId(key_id))?;
        if &*table.name != IMPORT_JOBS || self.database_names.get(database)? != SYSTEM_DATABASE {
            return None;
        }
        let table = table.unpack();
        RowConverter::new(&table, None).integer(handle, row, table.column("table_id")?.id)
    }

    /// Applies one step of a DDL. Returns the written tables that have lost a unique index.
    pub(super) fn apply_step<'a>(
        &mut self,
        removed: &[MetaKey],
        written: &'a [SchemaObject],
        step: DdlStep,
    ) -> Result<Vec<&'a SchemaObject>, Error> {
        // Remove all old entries first, because an id can move from one table to another.
        let mut previous: Vec<Entry> = Vec::new();
        for key in removed {
            match key {
                MetaKey::Database(id) => _ = self.database_names.remove(id),
                MetaKey::Table { id, .. } => previous.extend(self.remove(*id)),
                MetaKey::Diff(_) | MetaKey::FinishedJob(_) => {}
            }
        }
        for object in written {
            if object.kind() == ObjectKind::Database {
                self.database_names
                    .insert(object.id, meta::parse_database(&object.json, SchemaVersion(0))?.name);
            } else {
                previous.extend(self.remove(TableId(object.id)));
            }
        }
        let mut lost_unique_index = Vec::new();
        for object in written.iter().filter(|object| object.kind() == ObjectKind::Table) {
            let database = object.parent_id;
            let table = Arc::new(PackedTable::parse(&object.json, SchemaVersion(0))?);
            // PARTITION BY gives the table a new id, possibly some steps before its job is done.
            let by_name = || {
                previous.iter().find(|old| old.database == database && old.table.name == table.name)
            };
            let old = previous.iter().find(|old| old.table.id == table.id).or_else(by_name);
            if old.is_some_and(|old| {
                !unique_indexes(&old.table.unpack()).is_subset(&unique_indexes(&table.unpack()))
            }) {
                lost_unique_index.push(object);
            }
            let before_ddl = match step {
                DdlStep::Intermediate => {
                    old.map(|old| old.before_ddl.as_ref().unwrap_or(&old.table).clone())
                }
                DdlStep::Last => None,
            };
            let key_ids = key_ids_of(&table);
            let mut copy_ids = Vec::new();
            if table.partitioned {
                copy_ids = meta::reorganised_partition_ids(&unpack_json(&object.json));
                copy_ids.push(object.id);
            }
            if let Some(selection) = &mut self.selection {
                let database = self.database_names.get(&database).map_or("", String::as_str);
                selection.add(database, &table, &key_ids)?;
            }
            let renamed =
                old.filter(|old| old.database != database || old.table.name != table.name);
            self.insert(Entry { database, table, before_ddl, key_ids, copy_ids });
            if let (Some(old), DdlStep::Intermediate) = (renamed, step) {
                let name = Some(old.table.name.to_string());
                self.keep_if_selected(&OldName {
                    table: old.table.id,
                    database: old.database,
                    name,
                });
            }
        }
        Ok(lost_unique_index)
    }

    /// Captures a renamed table until its job ends, if its old name may be a selected one.
    pub(super) fn keep_if_selected(&mut self, old: &OldName) {
        if let Some(only) = &mut self.only_tables
            && let Some(entry) = self.tables.get(&old.table)
            && let Some(database) = self.database_names.get(&old.database)
            && old.name.as_ref().is_none_or(|name| only.filter.allows(database, name))
        {
            only.leaving.insert(old.table);
            only.add(&entry.key_ids);
        }
    }

    /// Looks ahead at the DDLs in `writes`, and adds the ids of their selected tables. Subscribing
    /// takes a second, so a series of DDLs should subscribe only once. An id that is missed here is
    /// added when its DDL is applied.
    pub(super) fn add_upcoming_ids<'a>(
        &mut self,
        writes: impl Iterator<Item = (&'a [u8], &'a [u8])>,
    ) {
        let Some(only) = &mut self.only_tables else { return };
        let mut new_databases = HashMap::new();
        for (key, json) in writes {
            match MetaKey::parse(key) {
                Some(MetaKey::Database(id)) => {
                    if let Ok(database) = meta::parse_database(json, SchemaVersion(0)) {
                        new_databases.insert(id, database.name);
                    }
                }
                Some(MetaKey::Table { database, .. }) => {
                    if let Some(database) =
                        self.database_names.get(&database).or(new_databases.get(&database))
                        && let Ok(table) =
                            PackedTable::parse(&Bytes::copy_from_slice(json), SchemaVersion(0))
                        && is_needed(only, database, &table)
                    {
                        only.add(&key_ids_of(&table));
                    }
                }
                _ => {}
            }
        }
    }

    /// Notes that the job on this table has ended. From now on, readers know the table as it is.
    pub(super) fn end_ddl(&mut self, table_id: i64) {
        if self.only_tables.as_mut().is_some_and(|only| only.leaving.remove(&TableId(table_id))) {
            self.targets.remove(&TableId(table_id));
        }
        self.in_ddl.retain(|id| {
            let Some(entry) = self.tables.get_mut(id) else { return false };
            if entry.before_ddl.take_if(|before| before.id.0 == table_id).is_some() {
                self.targets.remove(id);
            }
            entry.before_ddl.is_some()
        });
    }

    fn insert(&mut self, entry: Entry) {
        let id = entry.table.id;
        if let (Some(only), Some(database)) =
            (&mut self.only_tables, self.database_names.get(&entry.database))
            && is_needed(only, database, &entry.table)
        {
            only.add(&entry.key_ids);
        }
        self.by_key_id.extend(entry.key_ids.iter().map(|key_id| (*key_id, id)));
        self.by_copy_id.extend(entry.copy_ids.iter().map(|copy_id| (*copy_id, id)));
        if entry.before_ddl.is_some() {
            self.in_ddl.insert(id);
        }
        self.tables.insert(id, entry);
    }

    fn remove(&mut self, id: TableId) -> Option<Entry> {
        let entry = self.tables.remove(&id)?;
        self.targets.remove(&id);
        for key_id in &entry.key_ids {
            self.by_key_id.remove(key_id);
        }
        for copy_id in &entry.copy_ids {
            self.by_copy_id.remove(copy_id);
        }
        Some(entry)
    }
}

/// Returns the ids in the keys of a table's rows: the ids of its partitions, or else its own id. A
/// partitioned table's own id is left out, because TiDB writes copies under it after PARTITION BY
/// has switched to the new partitions.
fn key_ids_of(table: &PackedTable) -> Vec<i64> {
    let partitions =
        if table.partitioned { meta::partition_ids(&table.unpack().json) } else { Vec::new() };
    if partitions.is_empty() { vec![table.id.0] } else { partitions }
}

/// Whether to subscribe to the rows of a table. The table of import jobs is always needed.
fn is_needed(only: &OnlyTables, database: &str, table: &PackedTable) -> bool {
    match database {
        SYSTEM_DATABASE => &*table.name == IMPORT_JOBS,
        _ => {
            table.kind == binlog_catalog::TableKind::Table
                && only.filter.allows(database, &table.name)
        }
    }
}

/// The IDs of the unique indexes that TiDB is certain to enforce.
fn unique_indexes(table: &Table) -> BTreeSet<i64> {
    table
        .indexes
        .iter()
        .filter(|index| index.unique && index.public)
        .map(|index| index.id)
        .collect()
}
