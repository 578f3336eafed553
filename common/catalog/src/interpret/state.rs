//! The schema at one position of the stream.

use std::collections::{BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use binlog_types::{CommitTs, SchemaVersion, TableId};

use crate::filter::SYSTEM_SCHEMAS;
use crate::history::{Version, Versions};
use crate::meta::MAX_GLOBAL_ID;
use crate::names::SqlName as _;
use crate::packed::PackedTable;
use crate::{Database, SchemaHistory, Table, TableRef};

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) version: SchemaVersion,
    databases: HashMap<i64, (Arc<Database>, Arc<str>)>,
    tables: HashMap<TableId, (i64, Arc<PackedTable>)>,
    /// An index of the tables by the ID of their database.
    by_database: BTreeSet<(i64, TableId)>,
    /// An index of the tables by [`name_hash`].
    by_name: BTreeSet<(i64, TableId)>,
    /// The IDs that are no longer in use, because their table was dropped or got a new ID, with
    /// the schema version at that time.
    removed: HashMap<TableId, SchemaVersion>,
    /// Tables that had an index drop in progress when the stream started, with the schema version
    /// of the drop's last step. It is unknown whether the downstream has dropped the index.
    unconfirmed_drop: HashMap<TableId, SchemaVersion>,
}

impl State {
    pub(super) fn at_version(history: &SchemaHistory, version: SchemaVersion) -> Self {
        let mut state = Self::build(history, |at, _| at <= version);
        state.version = version;
        state
    }

    /// The schema at `ts`, including at least all versions up to `record_version`.
    pub(super) fn at_ts(
        history: &SchemaHistory,
        ts: CommitTs,
        record_version: SchemaVersion,
    ) -> Self {
        let mut state =
            Self::build(history, |at, finished_ts| at <= record_version || finished_ts <= ts.raw());
        state.version = state.version.max(record_version);
        state
    }

    fn build(history: &SchemaHistory, applies: impl Fn(SchemaVersion, u64) -> bool) -> Self {
        let mut state = State::default();
        for (_, versions) in history.databases() {
            let Some((&at, entry)) = newest(versions, &applies) else { continue };
            state.version = state.version.max(at);
            if let Some(database) = &entry.value {
                state.put_database(Arc::clone(database));
            }
        }
        // TiDB creates the `mysql` database without a DDL job, so a history built from jobs either
        // does not contain it, or contains it only from the version of a reload.
        let stored = history.database_before(1, SchemaVersion(i64::MAX));
        let is_system = stored.map_or(!history.has_database(1), |found| found.name == "mysql");
        if is_system && !state.databases.contains_key(&1) {
            state.put_database(Arc::new(Database {
                id: 1,
                name: "mysql".into(),
                ..Database::default()
            }));
        }
        for (id, _) in history.tables() {
            state.add_table(history, id, &applies);
        }
        state
    }

    /// Adds the newest version of a table for which `applies(version, finished_ts)` is true.
    pub(super) fn add_table(
        &mut self,
        history: &SchemaHistory,
        id: TableId,
        applies: impl Fn(SchemaVersion, u64) -> bool,
    ) {
        let Some(versions) = history.versions_of(id) else { return };
        let Some((&at, entry)) = newest(versions, &applies) else { return };
        let parent_id = entry.parent_id;
        self.version = self.version.max(at);
        let is_database_dropped =
            history.has_database(parent_id) && !self.databases.contains_key(&parent_id);
        let table = match &entry.value {
            Some(table) if !is_database_dropped => Arc::clone(table),
            _ => return self.drop_table(id),
        };
        if history.had_index_drops(id)
            && let Some((step, _)) = history.unenforced(&table.unpack(), &applies)
        {
            self.unconfirmed_drop.insert(id, step);
        }
        self.put_table(parent_id, table);
    }

    pub(super) fn put_database(&mut self, database: Arc<Database>) {
        let name: Arc<str> = database.name.as_str().into();
        self.databases.insert(database.id, (database, name));
    }

    pub(super) fn database(&self, id: i64) -> Option<Arc<Database>> {
        self.databases.get(&id).map(|(database, _)| Arc::clone(database))
    }

    pub(super) fn drop_database(&mut self, id: i64) {
        self.databases.remove(&id);
    }

    pub(super) fn put_table(&mut self, parent_id: i64, table: Arc<PackedTable>) {
        self.remove_table(table.id);
        self.removed.remove(&table.id);
        self.by_database.insert((parent_id, table.id));
        self.by_name.insert((name_hash(&table.name), table.id));
        self.tables.insert(table.id, (parent_id, table));
    }

    fn remove_table(&mut self, id: TableId) {
        if let Some((parent_id, table)) = self.tables.remove(&id) {
            self.by_database.remove(&(parent_id, id));
            self.by_name.remove(&(name_hash(&table.name), id));
        }
    }

    fn look_up<'a>(
        &'a self,
        index: &'a BTreeSet<(i64, TableId)>,
        key: i64,
    ) -> impl Iterator<Item = TableRef> + use<'a> {
        index
            .range((key, TableId(i64::MIN))..=(key, TableId(i64::MAX)))
            .filter_map(|(_, id)| self.table(*id))
    }

    /// Replaces the definition of a table. Does nothing if the table is unknown.
    pub(super) fn replace_table(&mut self, table: Arc<Table>) {
        if let Some((parent_id, _)) = self.tables.get(&table.id) {
            self.put_table(*parent_id, PackedTable::whole(table));
        }
    }

    /// The tables with this name, in all databases.
    pub(super) fn tables_named<'a>(
        &'a self,
        name: &str,
    ) -> impl Iterator<Item = TableRef> + use<'a> {
        let hash = name_hash(name);
        let name = name.folded();
        self.look_up(&self.by_name, hash).filter(move |found| found.table.name.folded() == name)
    }

    /// The last step of an index drop that was running on the table when the stream started.
    pub(super) fn unconfirmed_drop(&self, id: TableId) -> Option<SchemaVersion> {
        self.unconfirmed_drop.get(&id).copied()
    }

    /// Removes indexes from a table, as of schema version `step`.
    pub(super) fn drop_indexes(
        &mut self,
        id: TableId,
        step: SchemaVersion,
        indexes: &[i64],
    ) -> Option<TableRef> {
        self.unconfirmed_drop.remove(&id);
        self.version = self.version.max(step);
        let (_, table) = self.tables.get_mut(&id)?;
        *table = PackedTable::whole(Arc::new(table.unpack().without_indexes(indexes, step)));
        self.table(id)
    }

    pub(super) fn drop_table(&mut self, id: TableId) {
        self.remove_table(id);
        self.removed.insert(id, self.version);
    }

    /// Forgets the IDs that were removed before schema version `below`, unless `history` still has
    /// them. No row can arrive for these any more.
    pub(super) fn forget_removed(&mut self, below: SchemaVersion, history: &SchemaHistory) {
        self.removed.retain(|id, version| *version >= below || history.versions_of(*id).is_some());
    }

    /// Whether a table has this ID, or had it.
    pub(super) fn knows(&self, id: TableId) -> bool {
        self.tables.contains_key(&id) || self.is_removed(id)
    }

    pub(super) fn is_removed(&self, id: TableId) -> bool {
        self.removed.contains_key(&id)
    }

    pub(super) fn table(&self, id: TableId) -> Option<TableRef> {
        let (parent_id, table) = self.tables.get(&id)?;
        Some(self.table_ref(*parent_id, table.unpack()))
    }

    pub(super) fn tables_of(&self, database: i64) -> Vec<TableRef> {
        let mut tables: Vec<TableRef> = self.look_up(&self.by_database, database).collect();
        tables.sort_by(|a, b| a.table.name.cmp(&b.table.name));
        tables
    }

    pub(super) fn table_ref(&self, parent_id: i64, table: Arc<Table>) -> TableRef {
        let schema = self.databases.get(&parent_id).map(|(_, name)| Arc::clone(name));
        TableRef { schema: schema.unwrap_or_else(|| "".into()), table }
    }

    pub(super) fn user_tables(&self) -> Vec<TableRef> {
        let tables = self
            .tables
            .values()
            .map(|(parent_id, table)| self.table_ref(*parent_id, table.unpack()));
        let mut tables: Vec<TableRef> = tables
            .filter(|t| {
                t.table.id.0 <= MAX_GLOBAL_ID
                    && !SYSTEM_SCHEMAS.iter().any(|s| t.schema.eq_ignore_ascii_case(s))
            })
            .collect();
        tables.sort_by(|a, b| (&a.schema, &a.table.name).cmp(&(&b.schema, &b.table.name)));
        tables
    }
}

fn name_hash(name: &str) -> i64 {
    let mut hasher = DefaultHasher::new();
    name.folded().hash(&mut hasher);
    hasher.finish().cast_signed()
}

/// The newest entry for which `applies(version, finished_ts)` is true.
fn newest<'a, T>(
    versions: &'a Versions<T>,
    applies: &impl Fn(SchemaVersion, u64) -> bool,
) -> Option<(&'a SchemaVersion, &'a Version<T>)> {
    versions.iter().rfind(|(at, entry)| applies(**at, entry.finished_ts))
}
