//! Derives table definitions from the schema history for DDL jobs that change tables without
//! including their definitions.

use std::sync::Arc;

use binlog_proto::store::ObjectKind;
use binlog_types::{JobId, SchemaVersion, TableId};

use super::{SchemaHistory, Version, Versions};
use crate::ddl_text::renames;
use crate::meta::{Job, job_type, partition_ids};
use crate::names::SqlName as _;
use crate::packed::PackedTable;
use crate::{Table, TableKind};

impl SchemaHistory {
    /// Derives the missing tables of each pending job, oldest first, as far as the history is
    /// complete.
    pub(super) fn derive(&mut self) {
        let ready_count =
            self.jobs_to_derive.iter().take_while(|job| job.version <= self.complete).count();
        for job in self.jobs_to_derive.drain(..ready_count).collect::<Vec<_>>() {
            let tables = match job.job_type {
                job_type::EXCHANGE_TABLE_PARTITION => self.derive_exchange(&job),
                job_type::RECOVER_SCHEMA => self.derive_flashback(&job),
                job_type::RENAME_TABLES => self.derive_rename(&job),
                job_type::CREATE_VIEW => self.derive_replaced_view(&job),
                _ => Vec::new(),
            };
            self.derived.insert(JobId(job.id), tables);
        }
    }

    fn put_derived(
        &mut self,
        id: TableId,
        job: &Job,
        parent_id: i64,
        table: Option<Table>,
    ) -> TableId {
        let version = job.version;
        let value = table.map(|table| PackedTable::whole(Arc::new(Table { id, version, ..table })));
        let finished_ts = self.finished_ts_of(job);
        self.tables.entry(id).or_default().entry(version).or_insert(Version {
            value,
            parent_id,
            finished_ts,
        });
        id
    }

    /// The `finished_ts` of any object that the job describes; 0 if unknown.
    fn finished_ts_of(&self, job: &Job) -> u64 {
        let mut times = job.changed_objects.iter().filter_map(|object| match object.kind {
            ObjectKind::Table => {
                Some(self.table_version(TableId(object.id), job.version)?.finished_ts)
            }
            _ => Some(self.databases.get(&object.id)?.get(&job.version)?.finished_ts),
        });
        times.find(|ts| *ts != 0).unwrap_or(0)
    }

    /// EXCHANGE PARTITION: the job describes the partitioned table. The plain table gets the ID of
    /// the exchanged partition.
    fn derive_exchange(&mut self, job: &Job) -> Vec<TableId> {
        let partitioned = job.changed_objects.iter().find(|o| !o.dropped).map(|o| TableId(o.id));
        let Some(partitioned) = partitioned else { return Vec::new() };
        // The job names only the database of the plain table. The partitioned one stays where it
        // was.
        if let Some((parent_id, _)) = self.table_before(partitioned, job.version)
            && let Some(table) =
                self.tables.get_mut(&partitioned).and_then(|all| all.get_mut(&job.version))
        {
            table.parent_id = parent_id;
        }
        let by_partitions = || {
            let plain = self.table_before(TableId(job.table_id), job.version)?;
            let (_, before) = self.table_before(partitioned, job.version)?;
            let now = partition_ids(&self.table_at(partitioned, job.version)?.json);
            let id = partition_ids(&before.json).into_iter().find(|id| !now.contains(id))?;
            Some((TableId(id), plain))
        };
        match by_partitions() {
            Some((id, (parent_id, plain))) => {
                vec![self.put_derived(id, job, parent_id, Some((*plain).clone()))]
            }
            // One of the tables is missing from the history before the exchange. Fall back to the
            // plain table's definition from TiKV, if a pump read it at this version.
            None => {
                let has_definition = |versions: &Versions<PackedTable>| {
                    versions.get(&job.version).is_some_and(|version| version.value.is_some())
                };
                let others = self
                    .tables
                    .iter()
                    .filter(|(id, versions)| **id != partitioned && has_definition(versions));
                others.map(|(id, _)| *id).collect()
            }
        }
    }

    /// FLASHBACK DATABASE: restores the tables that the database had when it was dropped.
    fn derive_flashback(&mut self, job: &Job) -> Vec<TableId> {
        let drops = self.databases.get(&job.schema_id).into_iter().flatten();
        let dropped = drops
            .filter(|(version, v)| **version < job.version && v.value.is_none())
            .map(|(version, _)| *version);
        let Some(dropped) = dropped.max() else { return Vec::new() };
        let before = SchemaVersion(dropped.0.saturating_sub(1));
        let was_inside = |id: &&TableId| {
            self.table_entry_at(**id, before).is_some_and(|entry| entry.parent_id == job.schema_id)
        };
        let ids = self.tables.keys().filter(was_inside);
        let tables: Vec<_> =
            ids.filter_map(|id| Some((*id, self.table_at(*id, before)?))).collect();
        let put = |(id, table): (TableId, Arc<Table>)| {
            self.put_derived(id, job, job.schema_id, Some((*table).clone()))
        };
        tables.into_iter().map(put).collect()
    }

    /// RENAME TABLES: fills in the new database of each table, which the job's table definitions
    /// omit.
    fn derive_rename(&mut self, job: &Job) -> Vec<TableId> {
        let described: Vec<TableId> = job.described_tables.iter().copied().map(TableId).collect();
        let databases = self.databases_after_rename(job, &described);
        // If the job renames a table twice, its last rename counts.
        for (id, database) in described.iter().zip(databases).rev() {
            let version = self.tables.get_mut(id).and_then(|v| v.get_mut(&job.version));
            if let Some(version) = version.filter(|version| version.parent_id == 0) {
                version.parent_id = database.unwrap_or(job.schema_id);
            }
        }
        Vec::new()
    }

    /// The new database of each renamed table; `None` if unknown. `job.involved_names` has two
    /// entries per rename: the old name, then the new one.
    fn databases_after_rename(&self, job: &Job, described: &[TableId]) -> Vec<Option<i64>> {
        let named = |name: &str| self.database_named(name, job.version);
        if job.involved_names.len() == 2 * described.len() {
            return job.involved_names.chunks(2).map(|pair| named(&pair.last()?.0)).collect();
        }
        // Jobs of older TiDB versions lack the databases, so parse the statement. Unqualified names
        // refer to the session's database. Infer it from the first table whose old name is
        // unqualified.
        let renames = renames(&job.query);
        let in_order = renames.len() == described.len();
        let session = described.iter().zip(&renames).enumerate().find_map(|(at, (id, rename))| {
            let is_first_rename =
                in_order && !described.iter().take(at).any(|earlier| earlier == id);
            if !is_first_rename || rename.from_database.is_some() {
                return None;
            }
            self.table_before(*id, job.version).map(|(database, _)| database)
        });
        let target = |(at, id): (usize, &TableId)| {
            let table = self.table_at(*id, job.version)?;
            let by_name = || renames.iter().rev().find(|r| r.to.is_same_name(&table.name));
            let rename = if in_order { renames.get(at) } else { by_name() }?;
            match &rename.to_database {
                Some(name) => named(name),
                None => session,
            }
        };
        described.iter().enumerate().map(target).collect()
    }

    fn database_named(&self, name: &str, version: SchemaVersion) -> Option<i64> {
        let named = |id: &i64| {
            let database = self.database_before(*id, SchemaVersion(version.0.saturating_add(1)));
            database.is_some_and(|d| d.name.is_same_name(name))
        };
        self.databases.keys().copied().find(named)
    }

    /// CREATE OR REPLACE VIEW: marks the old view as dropped, because the new view has another ID.
    fn derive_replaced_view(&mut self, job: &Job) -> Vec<TableId> {
        let Some(view) = self.table_at(TableId(job.table_id), job.version) else {
            return Vec::new();
        };
        let namesakes = self.views.get(&view.name.folded()).into_iter().flatten();
        let old = namesakes.copied().filter(|id| *id != view.id).find(|id| {
            self.table_entry_at(*id, SchemaVersion(job.version.0.saturating_sub(1))).is_some_and(
                |before| {
                    let is_named = |t: &PackedTable| {
                        t.kind == TableKind::View && t.name.is_same_name(&view.name)
                    };
                    before.parent_id == job.schema_id
                        && before.value.as_deref().is_some_and(is_named)
                },
            )
        });
        old.map(|id| self.put_derived(id, job, job.schema_id, None)).into_iter().collect()
    }
}
