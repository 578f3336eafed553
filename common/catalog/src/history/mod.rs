//! The schema history: all known versions of databases, tables and DDL jobs.
//!
//! Binlogs contain table and column IDs rather than names, so a row can be decoded only with the
//! table definition under which TiDB wrote it. The history is a multi-version map from each
//! object's ID to its definitions by schema version. Table definitions are kept compressed.
//!
//! This module stores the versions and looks them up. `compare` checks that copies from different
//! pumps agree, and `derive` fills in the tables that a job changed but does not describe.
//! `early_jobs` and `enforced_indexes` track the intermediate steps of running DDLs. `reload`
//! reconciles a stored history with TiKV, and `markers` looks up these corrections for consumers.
//! `gc` garbage-collects old versions.

mod compare;
mod derive;
mod early_jobs;
mod enforced_indexes;
mod existing_tables;
mod gc;
pub mod imports;
mod markers;
pub mod reload;
pub mod ttl;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::{JobId, SchemaVersion, TableId};

use self::compare::{SameContent, may_name_another_database};
pub use self::compare::{object_key, precedes_start, same_object};
use crate::meta::marker::{DatedMarker, SchemaMarker};
use crate::meta::{Job, job_type, parse_database, partition_ids};
use crate::names::SqlName as _;
use crate::packed::{PackedTable, unpack_json};
use crate::{Database, Error, Table};
use enforced_indexes::EnforcedHistory;

/// One version of an object.
#[derive(Clone, Debug)]
pub(crate) struct Version<T> {
    /// `None`: the object was dropped.
    pub(crate) value: Option<Arc<T>>,
    /// The database of a table; 0 if unknown.
    pub(crate) parent_id: i64,
    /// Roughly when the version became visible, as a TSO; 0 if unknown.
    pub(crate) finished_ts: u64,
}

pub(crate) type Versions<T> = BTreeMap<SchemaVersion, Version<T>>;

/// All known versions of databases, tables and DDL jobs.
#[derive(Debug, Default)]
pub struct SchemaHistory {
    databases: HashMap<i64, Versions<Database>>,
    tables: HashMap<TableId, Versions<PackedTable>>,
    jobs: HashMap<JobId, Arc<Job>>,
    /// The jobs that changed the schema, indexed by their schema version.
    jobs_by_version: BTreeMap<SchemaVersion, Arc<Job>>,
    /// The jobs that [duplicate rows](Job::duplicates_keyless_rows), by the old ID of their table.
    duplicating_jobs: HashMap<TableId, Vec<Arc<Job>>>,
    /// The IDs of the views, by each of their names in lower case.
    views: HashMap<String, BTreeSet<TableId>>,
    /// The jobs that recovered dropped tables.
    recoveries: Vec<Arc<Job>>,
    /// Jobs that cannot be parsed, and why. This is an error only if the stream contains the job's
    /// DDL.
    unreadable: HashMap<JobId, String>,
    /// Jobs that changed tables without including their definitions, and that `derive` has not
    /// processed yet.
    jobs_to_derive: Vec<Arc<Job>>,
    /// The tables that each job changed but does not describe.
    derived: HashMap<JobId, Vec<TableId>>,
    /// The unique indexes that TiDB still enforced during running DDLs.
    enforced: EnforcedHistory,
    /// The jobs that have taken effect before their end, by table.
    early_jobs: HashMap<TableId, Vec<EarlyJob>>,
    /// The pumps' markers, keyed by schema version and object ID.
    markers: BTreeMap<(SchemaVersion, i64), DatedMarker>,
    /// The versions of the tables that have foreign keys.
    child_versions: BTreeSet<(SchemaVersion, TableId)>,
    once_had_ttl: BTreeSet<TableId>,
    complete: SchemaVersion,
}

impl SchemaHistory {
    /// Adds an object. For a DDL job, also adds the objects that it describes. Adding an object
    /// twice is allowed.
    ///
    /// # Errors
    /// When the history has different contents for the same version of the object, or the JSON
    /// cannot be parsed.
    pub fn insert(&mut self, object: SchemaObject) -> Result<(), Error> {
        let version = SchemaVersion(object.schema_version);
        match object.kind() {
            ObjectKind::Database => {
                let value = if object.dropped {
                    None
                } else {
                    Some(parse_database(&object.json, version)?)
                };
                let new = new_version(value, &object);
                insert_version(self.databases.entry(object.id).or_default(), version, new)
                    .map_err(|()| conflict("database", &object))
            }
            ObjectKind::Table => {
                let value = if object.dropped {
                    None
                } else {
                    Some(PackedTable::parse(&object.json, version)?)
                };
                if let Some(view) =
                    value.as_ref().filter(|table| table.kind == crate::TableKind::View)
                {
                    self.views.entry(view.name.folded()).or_default().insert(TableId(object.id));
                }
                if value.as_ref().is_some_and(|table| table.has_foreign_keys) {
                    self.child_versions.insert((version, TableId(object.id)));
                }
                self.note_ttl(TableId(object.id), &object.json);
                let mut new = new_version(value, &object);
                let versions = self.tables.entry(TableId(object.id)).or_default();
                if let Some(known) = versions.get(&version).filter(|known| known.parent_id != 0)
                    && new.value.as_deref().is_some_and(may_name_another_database)
                {
                    new.parent_id = known.parent_id;
                }
                insert_version(versions, version, new).map_err(|()| conflict("table", &object))
            }
            ObjectKind::Job => {
                let Some(marker) = SchemaMarker::of(&object) else {
                    return self.insert_job(&object);
                };
                let dated = DatedMarker { marker, version, visible_at: object.finished_ts };
                self.markers.insert((version, object.id), dated);
                Ok(())
            }
            ObjectKind::EnforcedIndexes => {
                self.insert_early_job(&object)?;
                self.enforced.insert(&object)
            }
            ObjectKind::Unspecified => {
                Err(Error::Schema(format!("schema object {} has an unknown kind", object.id)))
            }
        }
    }

    fn insert_job(&mut self, object: &SchemaObject) -> Result<(), Error> {
        let (job, objects) = match Job::parse_with_objects(&unpack_json(&object.json)) {
            Ok(parsed) => parsed,
            Err(error) => {
                tracing::warn!(job = object.id, %error, "cannot parse a DDL job of the schema \
                    history");
                self.unreadable.insert(JobId(object.id), error.to_string());
                return Ok(());
            }
        };
        let known = self.jobs.get(&JobId(job.id));
        if let Some(known) = known {
            // Pumps of different releases capture some jobs at different steps. This is not a
            // conflict, so keep the first copy.
            let is_other_step = job_type::has_two_positions(job.job_type)
                && (known.job_type, &known.query) == (job.job_type, &job.query)
                && known.version != job.version;
            return if is_other_step || known.has_same_content(&job) {
                Ok(())
            } else {
                Err(conflict("DDL job", object))
            };
        }
        for object in objects {
            self.insert(object)?;
        }
        let job = Arc::new(job);
        self.jobs.insert(JobId(job.id), Arc::clone(&job));
        if job.duplicates_keyless_rows() {
            self.duplicating_jobs.entry(TableId(job.table_id)).or_default().push(Arc::clone(&job));
        }
        if job.effective {
            self.jobs_by_version.insert(job.version, Arc::clone(&job));
        }
        if job.effective
            && matches!(job.job_type, job_type::RECOVER_TABLE | job_type::RECOVER_SCHEMA)
        {
            self.recoveries.push(Arc::clone(&job));
        }
        if needs_history(&job) {
            let at = self.jobs_to_derive.partition_point(|earlier| earlier.version <= job.version);
            self.jobs_to_derive.insert(at, job);
        }
        Ok(())
    }

    /// Declares the history complete up to `version`.
    pub fn complete_to(&mut self, version: SchemaVersion) {
        self.complete = self.complete.max(version);
        self.derive();
    }

    /// The version up to which the history is complete.
    pub fn complete_version(&self) -> SchemaVersion {
        self.complete
    }

    /// The newest version of a table at or below `version`; `None` if unknown or dropped.
    pub fn table_at(&self, id: TableId, version: SchemaVersion) -> Option<Arc<Table>> {
        Some(newest(self.tables.get(&id)?, version)?.value.as_ref()?.unpack())
    }

    /// The TSOs at which the table's name, database or key changed; 0 for an unknown time. Excludes
    /// the table's creation.
    pub fn identity_changes(&self, id: TableId) -> Vec<u64> {
        let identity = |table: &Table| {
            let key = table.key_columns().unwrap_or_default();
            let column =
                |offset: &usize| table.columns.get(*offset).map(|c| (c.name.clone(), c.ty.clone()));
            (table.name.clone(), key.iter().map(column).collect::<Vec<_>>())
        };
        let mut changes = Vec::new();
        let mut previous = None;
        for version in self.tables.get(&id).into_iter().flat_map(BTreeMap::values) {
            let Some(table) = &version.value else { continue };
            let next = (identity(&table.unpack()), version.parent_id);
            if previous.as_ref().is_some_and(|previous| *previous != next) {
                changes.push(version.finished_ts);
            }
            previous = Some(next);
        }
        changes
    }

    /// A finished DDL job, or why it cannot be parsed; `None` if unknown.
    pub fn job(&self, id: JobId) -> Option<Result<Arc<Job>, &str>> {
        let job = self.jobs.get(&id).map(|job| Ok(Arc::clone(job)));
        job.or_else(|| self.unreadable.get(&id).map(|reason| Err(reason.as_str())))
    }

    /// The tables that RECOVER TABLE, FLASHBACK TABLE or FLASHBACK DATABASE restored, with the
    /// schema version of the restore. Restored tables keep their IDs.
    pub fn recovered_tables(&self) -> impl Iterator<Item = (TableId, SchemaVersion)> {
        self.recoveries.iter().flat_map(|job| {
            let described = job.changed_objects.iter();
            let tables = described
                .filter(|o| o.kind == ObjectKind::Table && !o.dropped)
                .map(|o| TableId(o.id));
            let derived = self.derived(JobId(job.id)).iter().copied();
            tables.chain(derived).map(|id| (id, job.version)).collect::<Vec<_>>()
        })
    }

    /// All names that tables and databases ever had, as (database, table). A database has an empty
    /// table name. A table whose database is unknown has an empty database name.
    pub fn names(&self) -> BTreeSet<(String, String)> {
        let databases = |id: i64| self.databases.get(&id).into_iter().flat_map(BTreeMap::values);
        let databases = |id: i64| databases(id).filter_map(|version| version.value.as_ref());
        let mut names: BTreeSet<(String, String)> = self
            .databases
            .keys()
            .flat_map(|id| databases(*id).map(|database| (database.name.clone(), String::new())))
            .collect();
        for version in self.tables.values().flat_map(BTreeMap::values) {
            let Some(table) = &version.value else { continue };
            let mut parents =
                databases(version.parent_id).map(|database| database.name.clone()).peekable();
            if parents.peek().is_none() {
                names.insert((String::new(), table.name.to_string()));
            }
            names.extend(parents.map(|database| (database, table.name.to_string())));
        }
        names
    }

    /// Returns the schema version of a running DDL's last step, and the IDs of the unique indexes
    /// that TiDB no longer enforces; `None` if all are enforced. Considers only steps for which
    /// `applies(version, finished_ts)` is true.
    pub(crate) fn unenforced(
        &self,
        table: &Table,
        applies: impl Fn(SchemaVersion, u64) -> bool,
    ) -> Option<(SchemaVersion, Vec<i64>)> {
        self.enforced.unenforced(table, applies)
    }

    /// Whether any known table or partition has ever had this ID.
    pub(crate) fn knows_table_or_partition(&self, id: i64) -> bool {
        let mut tables =
            self.tables.values().flat_map(BTreeMap::values).filter_map(|v| v.value.as_ref());
        self.tables.contains_key(&TableId(id))
            || tables
                .any(|table| table.partitioned && partition_ids(&table.unpack().json).contains(&id))
    }

    pub(crate) fn had_index_drops(&self, id: TableId) -> bool {
        self.enforced.has_steps(id)
    }

    pub(crate) fn has_running_drops(&self) -> bool {
        !self.enforced.is_empty()
    }

    /// Number of versions and jobs in memory.
    pub fn size(&self) -> usize {
        let tables: usize = self.tables.values().map(BTreeMap::len).sum();
        let databases: usize = self.databases.values().map(BTreeMap::len).sum();
        tables + databases + self.jobs.len() + self.enforced.len()
    }

    /// Like [`SchemaHistory::table_at`]. If the table is unknown or dropped at `version`, returns
    /// its nearest other version.
    pub(crate) fn table_near(&self, id: TableId, version: SchemaVersion) -> Option<Arc<Table>> {
        let versions = self.tables.get(&id)?;
        let table = match newest(versions, version) {
            Some(found) => found.value.clone().or_else(|| last_alive(versions, version)),
            None => versions.values().find_map(|v| v.value.clone()),
        };
        Some(table?.unpack())
    }

    /// The newest version of a table below `version`, with its database; `None` if unknown or
    /// dropped.
    pub(crate) fn table_before(
        &self,
        id: TableId,
        version: SchemaVersion,
    ) -> Option<(i64, Arc<Table>)> {
        let found = newest(self.tables.get(&id)?, SchemaVersion(version.0.saturating_sub(1)))?;
        Some((found.parent_id, found.value.as_ref()?.unpack()))
    }

    pub(crate) fn database_before(&self, id: i64, version: SchemaVersion) -> Option<Arc<Database>> {
        newest(self.databases.get(&id)?, SchemaVersion(version.0.saturating_sub(1)))?.value.clone()
    }

    /// The database's version that starts exactly at `version`.
    pub(crate) fn database_version(
        &self,
        id: i64,
        version: SchemaVersion,
    ) -> Option<Arc<Database>> {
        self.databases.get(&id)?.get(&version)?.value.clone()
    }

    /// The table's version that starts exactly at `version`.
    pub(crate) fn table_version(
        &self,
        id: TableId,
        version: SchemaVersion,
    ) -> Option<&Version<PackedTable>> {
        self.tables.get(&id)?.get(&version)
    }

    /// The table's newest entry at or below `version`. The entry may mark a drop.
    pub(crate) fn table_entry_at(
        &self,
        id: TableId,
        version: SchemaVersion,
    ) -> Option<&Version<PackedTable>> {
        newest(self.tables.get(&id)?, version)
    }

    pub(crate) fn has_database(&self, id: i64) -> bool {
        self.databases.contains_key(&id)
    }

    pub(crate) fn versions_of(&self, id: TableId) -> Option<&Versions<PackedTable>> {
        self.tables.get(&id)
    }

    pub(crate) fn table_count(&self) -> usize {
        self.tables.len()
    }

    pub(crate) fn databases(&self) -> impl Iterator<Item = (i64, &Versions<Database>)> {
        self.databases.iter().map(|(id, versions)| (*id, versions))
    }

    pub(crate) fn tables(&self) -> impl Iterator<Item = (TableId, &Versions<PackedTable>)> {
        self.tables.iter().map(|(id, versions)| (*id, versions))
    }

    /// The tables that a job changed but does not describe.
    pub(crate) fn derived(&self, job: JobId) -> &[TableId] {
        self.derived.get(&job).map_or(&[], Vec::as_slice)
    }
}

fn newest<T>(versions: &Versions<T>, version: SchemaVersion) -> Option<&Version<T>> {
    versions.range(..=version).next_back().map(|(_, v)| v)
}

fn last_alive<T>(versions: &Versions<T>, version: SchemaVersion) -> Option<Arc<T>> {
    versions.range(..=version).rev().find_map(|(_, v)| v.value.clone())
}

fn new_version<T>(value: Option<T>, object: &SchemaObject) -> Version<T> {
    Version {
        value: value.map(Arc::new),
        parent_id: object.parent_id,
        finished_ts: object.finished_ts,
    }
}

fn conflict(kind: &'static str, object: &SchemaObject) -> Error {
    Error::Conflict { kind, id: object.id, version: object.schema_version }
}

/// Adds a version of an object.
///
/// Version 0 is a snapshot. If two snapshots differ, keeps the older one, regardless of insertion
/// order. The changes between the two snapshots are stored as separate versions.
fn insert_version<T: SameContent + std::fmt::Debug>(
    versions: &mut Versions<T>,
    version: SchemaVersion,
    new: Version<T>,
) -> Result<(), ()> {
    let Some(known) = versions.get_mut(&version) else {
        versions.insert(version, new);
        return Ok(());
    };
    let same = match (&known.value, &new.value) {
        (Some(a), Some(b)) => a.has_same_content(b),
        (None, None) => true,
        _ => false,
    };
    let parents_agree =
        known.parent_id == new.parent_id || known.parent_id == 0 || new.parent_id == 0;
    if !same || !parents_agree {
        if version != SchemaVersion(0) {
            return Err(());
        }
        let order = |v: &Version<T>| (v.finished_ts, format!("{:?}", v.value), v.parent_id);
        if order(&new) < order(known) {
            *known = new;
        }
        return Ok(());
    }
    if known.parent_id == 0 {
        known.parent_id = new.parent_id;
    }
    // The smaller timestamp is more accurate, because TiDB finishes a job some time after its
    // version becomes visible.
    if known.finished_ts == 0 || (new.finished_ts != 0 && new.finished_ts < known.finished_ts) {
        known.finished_ts = new.finished_ts;
    }
    Ok(())
}

fn needs_history(job: &Job) -> bool {
    use job_type::*;
    job.effective
        && matches!(
            job.job_type,
            EXCHANGE_TABLE_PARTITION | RECOVER_SCHEMA | RENAME_TABLES | CREATE_VIEW
        )
}

/// A job that took effect before its last step, as of when its result first became visible.
#[derive(Clone, Debug)]
pub(crate) struct EarlyJob {
    /// The job, with the first schema version in which its result was visible.
    pub(crate) job: Arc<Job>,
    pub(crate) table: Arc<Table>,
    /// The version of the mark that `table` comes from.
    table_mark: SchemaVersion,
    /// Whether the job's marks disagree on the table's columns or indexes.
    pub(crate) has_partial_mark: bool,
}

#[cfg(test)]
mod tests;
