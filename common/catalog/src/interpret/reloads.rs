//! Applies the schema versions that a pump has [marked](SchemaMarker) because no finished job
//! explains them.
//!
//! A reload has no record of its own, so it takes effect before the first record of its version. No
//! DDL can reproduce it downstream, so the tables whose rows it may affect are flagged as suspect.

use std::sync::Arc;

use binlog_types::{CommitTs, DoubtCause, JobId, SchemaVersion, TableId};

use super::remarks::doubt_about;
use super::{Interpreter, Start};
use crate::filter::SYSTEM_SCHEMAS;
use crate::meta::marker::SchemaMarker;
use crate::meta::partition_ids;
use crate::{Column, ColumnType, TableKind, TableRef, flag};

const UNEXPLAINED_CHANGE: &str = "its upstream definition has changed without a DDL that this \
    version can replicate";

impl Interpreter {
    /// Applies the reloads up to `through` that are not applied yet.
    pub(super) fn apply_reloads(&mut self, through: SchemaVersion, commit_ts: CommitTs) {
        if through <= self.reloaded_through {
            return;
        }
        let markers = Vec::from_iter(self.history.markers(self.reloaded_through, through).cloned());
        self.reloaded_through = through;
        for dated in markers {
            let precedes_start = match self.start {
                Start::Version(version) => dated.version <= version,
                Start::At(ts) => dated.visible_at <= ts.raw(),
            };
            if let SchemaMarker::Reload { databases, tables } = dated.marker
                && !precedes_start
            {
                self.apply_reload(dated.version, &databases, &tables, commit_ts);
            }
        }
    }

    fn apply_reload(
        &mut self,
        version: SchemaVersion,
        databases: &[i64],
        tables: &[i64],
        commit_ts: CommitTs,
    ) {
        let Some(state) = &mut self.state else { return };
        state.version = state.version.max(version);
        for &id in databases {
            match self.history.database_version(id, version) {
                Some(database) => state.put_database(database),
                None => state.drop_database(id),
            }
        }
        for id in tables.iter().copied().map(TableId) {
            let Some(state) = &mut self.state else { return };
            let Some(entry) = self.history.table_version(id, version) else { continue };
            match &entry.value {
                // A stream that starts at a timestamp may already have a later version.
                _ if state.table(id).is_some_and(|known| known.table.version > version) => {}
                Some(table) => state.put_table(entry.parent_id, Arc::clone(table)),
                None => state.drop_table(id),
            }
            let [before, after] =
                [SchemaVersion(version.0 - 1), version].map(|at| self.user_table_at(id, at));
            if before.as_ref().zip(after.as_ref()).is_some_and(|(a, b)| has_same_rows(a, b)) {
                continue;
            }
            for table in before.iter().chain(&after) {
                if self.selection.includes(table) {
                    let cause = DoubtCause::Definition;
                    self.add_doubt(doubt_about(table, commit_ts, cause, UNEXPLAINED_CHANGE));
                }
            }
        }
    }

    /// The table's definition at `version`. `None` for views, sequences and system tables.
    fn user_table_at(&self, id: TableId, version: SchemaVersion) -> Option<TableRef> {
        let next = SchemaVersion(version.0 + 1);
        let (parent_id, table) = self.history.table_before(id, next)?;
        let database = self.history.database_before(parent_id, next)?;
        let is_system = SYSTEM_SCHEMAS.iter().any(|name| database.name.eq_ignore_ascii_case(name));
        (table.kind == TableKind::Table && !is_system)
            .then(|| TableRef { schema: database.name.as_str().into(), table })
    }

    /// The job that must be in the history before rows of `table` can be interpreted. A stream that
    /// starts after a DDL's record has not waited for that DDL's job.
    pub(super) fn missing_job(&self, table: TableId) -> Option<JobId> {
        self.history.missing_job(table, self.state.as_ref()?.version)
    }

    /// Flags the tables of a [missing job](Self::missing_job), for a caller that cannot wait for it.
    pub(super) fn flag_tables_of_missing_job(&mut self, table: TableId, commit_ts: CommitTs) {
        let Some(job) = self.missing_job(table) else { return };
        let Some(state) = &self.state else { return };
        let markers = self.history.markers(SchemaVersion(0), state.version);
        let ids = markers.flat_map(|dated| match &dated.marker {
            SchemaMarker::UnfinishedJob { job: id, tables } if *id == job.0 => tables.as_slice(),
            _ => &[],
        });
        for table in Vec::from_iter(ids.filter_map(|id| state.table(TableId(*id)))) {
            if self.selection.includes(&table) {
                let reason = "a large transaction committed during a DDL that was still running \
                              at the start position";
                self.add_doubt(doubt_about(&table, commit_ts, DoubtCause::DdlUnderWrites, reason));
            }
        }
    }
}

/// Whether a downstream copy of one table is also a valid copy of the other.
fn has_same_rows(a: &TableRef, b: &TableRef) -> bool {
    let column = |c: &Column| {
        let ty = ColumnType { flag: c.ty.flag & (flag::UNSIGNED | flag::NOT_NULL), ..c.ty.clone() };
        (c.id, c.name.clone(), ty, c.generated_expr.clone())
    };
    let shape = |TableRef { schema, table }: &TableRef| {
        let columns = Vec::from_iter(table.columns.iter().filter(|c| c.is_visible()).map(column));
        let unique = table.indexes.iter().filter(|index| index.unique && index.public);
        let unique = Vec::from_iter(unique.map(|index| index.id));
        // A rolled-back PARTITION BY leaves a placeholder in TiDB 7.5.0, whose ID is the table's.
        let mut partitions = partition_ids(&table.json);
        partitions.retain(|id| *id != table.id.0);
        (Arc::clone(schema), table.name.clone(), columns, unique, partitions)
    };
    shape(a) == shape(b)
}
