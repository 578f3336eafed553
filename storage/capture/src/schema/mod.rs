//! Tracks TiDB's databases and tables through the changes to their meta keys, and determines when
//! each DDL takes effect.
//!
//! Each step of a DDL is one transaction, which writes the changed tables, a schema diff with a new
//! version, and the job's row. The DDL is recorded at the step in which statements first see its
//! result. For most jobs, that is the step that marks them as done.
//!
//! `writes` collects what one transaction has written to the schema. [`Schema::apply`] passes that
//! to `tables`, which maps the IDs in row keys to table definitions. If only some tables are
//! captured, `only_tables` collects the IDs that still need a subscription. For a range in the
//! past, `selection` collects them in advance. `renames` finds the old names for a capture that
//! starts during a RENAME.

mod only_tables;
mod renames;
mod selection;
mod tables;
#[cfg(test)]
mod tests;
mod writes;

use std::collections::{BTreeSet, HashMap};

use binlog_catalog::meta::{self, JobStep, MetaKey};
use binlog_catalog::{Error as CatalogError, TableFilter};
use binlog_cluster::SchemaSnapshot;
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::{CommitTs, SchemaVersion, TableId};
use bytes::Bytes;

pub use self::selection::Reach;
pub(crate) use self::selection::Selection;
pub(crate) use self::tables::RowTarget;
use self::tables::{DdlStep, Tables};
pub(crate) use self::writes::SchemaWrites;
use crate::error::Error;

/// The schema after the last transaction that was converted.
#[derive(Debug)]
pub(crate) struct Schema {
    version: SchemaVersion,
    tables: Tables,
    /// The tables that the earlier steps of each running job have written, by the job's id.
    written_by_job: HashMap<i64, BTreeSet<TableId>>,
}

/// The schema changes of one transaction that readers need to see.
#[derive(Debug, Default)]
pub(crate) struct SchemaUpdate {
    /// New objects for the schema history.
    pub(crate) objects: Vec<SchemaObject>,
    /// The DDLs that take effect with the transaction.
    pub(crate) done_jobs: Vec<JobStep>,
    /// The ids of the `done_jobs` that keep running in TiDB to clean up.
    pub(crate) early_jobs: Vec<i64>,
}

impl Schema {
    /// Starts with a snapshot. With a `selection`, also collects [`Schema::selected_ids`].
    pub(crate) fn new(
        snapshot: &SchemaSnapshot,
        selection: Option<Selection>,
    ) -> Result<Self, Error> {
        Self::from_snapshot(Tables::new(selection), snapshot)
    }

    /// Starts with a snapshot, for a capture of the tables that `filter` selects.
    pub(crate) fn of_tables(snapshot: &SchemaSnapshot, filter: TableFilter) -> Result<Self, Error> {
        let mut tables = Tables::new(None);
        let mut only = only_tables::OnlyTables::new(filter);
        only.add(&[meta::JOB_TABLE_ID]);
        tables.only_tables = Some(only);
        Self::from_snapshot(tables, snapshot)
    }

    /// Adds a job that was running at the snapshot.
    pub(crate) fn add_running_job(&mut self, job: &JobStep) -> Result<(), CatalogError> {
        for old in renames::old_names(job)? {
            self.tables.keep_if_selected(&old);
        }
        Ok(())
    }

    /// How many tables have a selected name.
    pub(crate) fn selected_count(&self) -> usize {
        self.tables.selected_count()
    }

    pub(crate) fn captures_all(&self) -> bool {
        self.tables.only_tables.is_none()
    }

    /// Whether selected tables have keys that are not subscribed.
    pub(crate) fn has_new_ids(&self) -> bool {
        self.tables.only_tables.as_ref().is_some_and(|only| !only.new_ids.is_empty())
    }

    /// Takes the table and partition ids that need a subscription, in order. Includes the ids that
    /// the DDLs in `later_writes` will create.
    pub(crate) fn take_new_ids<'a>(
        &mut self,
        later_writes: impl Iterator<Item = (&'a [u8], &'a [u8])>,
    ) -> Vec<i64> {
        self.tables.add_upcoming_ids(later_writes);
        let Some(only) = &mut self.tables.only_tables else { return Vec::new() };
        std::mem::take(&mut only.new_ids).into_iter().collect()
    }

    fn from_snapshot(mut tables: Tables, snapshot: &SchemaSnapshot) -> Result<Self, Error> {
        let filled = tables.apply_step(&[], &snapshot.objects, DdlStep::Last);
        filled.map_err(Error::undecodable(|| "the schema".to_owned(), snapshot.ts.into()))?;
        Ok(Schema { version: snapshot.version, tables, written_by_job: HashMap::new() })
    }

    /// The last schema version that has become visible.
    pub(crate) fn version(&self) -> SchemaVersion {
        self.version
    }

    /// The table to which the rows under a table or partition id belong. Returns `None` if those
    /// rows are not captured.
    pub(crate) fn target(&mut self, id: i64) -> Option<&RowTarget> {
        self.tables.target(id)
    }

    /// The table that has rows under a table or partition ID, even if they are not captured.
    pub(crate) fn table_with(&self, key_id: i64) -> Option<i64> {
        self.tables.table_with(key_id)
    }

    /// The table that an `IMPORT INTO` fills, if this is a row of TiDB's list of imports.
    pub(crate) fn imported_table(&self, key_id: i64, handle: &[u8], row: Bytes) -> Option<i64> {
        self.tables.imported_table(key_id, handle, row)
    }

    /// All ids under which the selected tables had rows so far, sorted.
    pub(crate) fn selected_ids(&self) -> Vec<i64> {
        self.tables.selected_ids()
    }

    /// Applies what a transaction has written.
    pub(crate) fn apply(
        &mut self,
        writes: SchemaWrites,
        commit_ts: CommitTs,
    ) -> Result<SchemaUpdate, CatalogError> {
        let SchemaWrites {
            version,
            written,
            removed,
            running_job,
            ended_jobs,
            cleaned_up_jobs,
            ..
        } = writes;
        self.version = self.version.max(version);
        let mut update = SchemaUpdate::default();
        let step = if ended_jobs.is_empty() { DdlStep::Intermediate } else { DdlStep::Last };
        let lost_unique_index = self.tables.apply_step(&removed, &written, step)?;
        let stamped = |object: &SchemaObject, version: i64| SchemaObject {
            schema_version: version,
            finished_ts: commit_ts.raw(),
            ..object.clone()
        };
        if step == DdlStep::Intermediate {
            for table in lost_unique_index {
                let table = stamped(table, self.version.0);
                update.objects.push(meta::enforced_indexes_object(&table)?);
            }
        }
        if let Some(job) = running_job {
            let tables = written.iter().filter(|object| object.kind() == ObjectKind::Table);
            let ids = tables.map(|table| TableId(table.id));
            self.written_by_job.entry(job).or_default().extend(ids);
        }
        for job in cleaned_up_jobs {
            self.tables.end_ddl(job.table_id);
        }
        for mut job in ended_jobs {
            self.tables.end_ddl(job.table_id);
            let table = written
                .iter()
                .find(|object| (object.kind(), object.id) == (ObjectKind::Table, job.table_id));
            // Readers must apply the DDL before they receive the first rows with the new schema.
            if let Some(table) = table
                && job.is_cleaning_up()
            {
                update.early_jobs.push(job.id);
                job = job.completed(self.version, &table.json)?;
            } else if job.has_truncated_partitions() {
                let no_table = || {
                    CatalogError::Schema(format!(
                        "DDL job {} truncates partitions, but writes no table",
                        job.id
                    ))
                };
                job = job.completed(self.version, &table.ok_or_else(no_table)?.json)?;
            }
            // The first step of a RENAME rewrites the foreign keys that refer to its tables.
            let written_earlier = self.written_by_job.remove(&job.id).unwrap_or_default();
            let written_earlier = Vec::from_iter(
                written_earlier.into_iter().filter_map(|id| self.tables.at_rest(id)),
            );
            written_earlier.iter().for_each(|table| self.tables.end_ddl(table.id));
            if !job.is_done() {
                continue;
            }
            let json = meta::with_finished_ts(&job.json, commit_ts)?;
            // An unreadable job must not stop the capture. A reader that reaches it reports the
            // error.
            let mut objects = meta::objects_of_job(&json)
                .unwrap_or_else(|_| vec![meta::unreadable_job(job.id, &json)]);
            let job_version = objects.last().map_or(0, |job| job.schema_version);
            // The last step of a RENAME writes no table, and `table_id` names only the first one.
            for table in objects.iter().filter(|object| object.kind() == ObjectKind::Table) {
                self.tables.end_ddl(table.id);
            }
            // Some jobs omit a changed table, or the database to which a table has moved.
            let all_written = written.iter().chain(&written_earlier);
            for table in all_written.filter(|o| o.kind() == ObjectKind::Table && job_version > 0) {
                match objects
                    .iter_mut()
                    .find(|object| (object.kind, object.id) == (table.kind, table.id))
                {
                    Some(described) if described.parent_id == 0 => {
                        described.parent_id = table.parent_id
                    }
                    Some(_) => {}
                    None => objects.push(stamped(table, job_version)),
                }
            }
            // Some also omit a removed table, such as the view that CREATE OR REPLACE VIEW replaces.
            for key in removed.iter().filter(|_| job_version > 0) {
                if let MetaKey::Table { database, id } = *key
                    && !objects.iter().any(|o| (o.kind(), o.id) == (ObjectKind::Table, id.0))
                {
                    let kind = ObjectKind::Table as i32;
                    let table = SchemaObject { kind, id: id.0, ..SchemaObject::default() };
                    let marker = SchemaObject { dropped: true, parent_id: database, ..table };
                    objects.push(stamped(&marker, job_version));
                }
            }
            self.version = self.version.max(SchemaVersion(job_version));
            update.objects.extend(objects);
            update.done_jobs.push(job);
        }
        Ok(update)
    }
}
