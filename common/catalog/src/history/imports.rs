//! Finds the tables that a physical import may have affected.
//!
//! BR does not report which tables it restores. However, a snapshot restore by BR 8.5 keeps a
//! checkpoint database while it runs, refuses to overwrite a table, and creates each table before
//! ingesting its rows, so its scope can be inferred from the schema history. An incremental
//! restore, which does write into existing tables, has no checkpoint database, and a log restore
//! has a second one. See `runSnapshotRestore` in
//! <https://github.com/pingcap/tidb/blob/v8.5.3/br/pkg/task/restore.go>, and
//! <https://github.com/pingcap/tidb/blob/v8.5.3/br/pkg/checkpoint/storage.go#L51>.

use binlog_types::{CommitTs, Range, TableId, Ts};
use serde::{Deserialize, Serialize};

use super::{SchemaHistory, newest};
use crate::TableKind;
use crate::ddl::split_statements;
use crate::meta::{Job, job_type, partition_ids};

/// The prefix of the databases in which BR keeps its checkpoints.
pub const BR_DATABASES: &str = "__TiDB_BR_Temporary_";
const SNAPSHOT_CHECKPOINT: &str = "__TiDB_BR_Temporary_Snapshot_Restore_Checkpoint";
const LOG_CHECKPOINT: &str = "__TiDB_BR_Temporary_Log_Restore_Checkpoint";
/// See `brComment` in <https://github.com/pingcap/tidb/blob/v8.5.3/br/pkg/gluetidb/glue.go#L35>.
const BR_COMMENT: &str = "/*from(br)*/";

/// A table that may contain rows that bypassed the binlog.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ImportedTable {
    /// Its database at `since`.
    pub database: String,
    /// Its name at `since`.
    pub table: String,
    /// The commit_ts from which it may contain such rows.
    pub since: CommitTs,
}

/// The tables that an import affects, as inferred from the schema history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ImportScope {
    /// The history has no evidence of the import's scope yet.
    NoEvidence,
    /// The import has affected only these tables so far.
    Tables(Vec<ImportedTable>),
    /// The import may affect any table.
    AnyTable,
}

impl SchemaHistory {
    /// The scope of an ingestion at `ts` into the key range of the table or partition `key_id`.
    #[doc(hidden)]
    pub fn scope_of_ingestion(&self, key_id: i64, ts: CommitTs) -> ImportScope {
        let has_partition = |id: &TableId| {
            let versions = self.tables[id].values().rfind(|at| at.finished_ts <= ts.raw());
            versions.and_then(|version| version.value.as_ref()).is_some_and(|table| {
                table.partitioned && partition_ids(&table.unpack().json).contains(&key_id)
            })
        };
        let table = self
            .imported_table(TableId(key_id), ts)
            .or_else(|| self.imported_table(self.tables.keys().copied().find(has_partition)?, ts));
        table.map_or(ImportScope::NoEvidence, |table| ImportScope::Tables(vec![table]))
    }

    /// The scope of the restore by BR or `RESTORE` that has run in `period`.
    #[doc(hidden)]
    pub fn scope_of_restore(&self, period: Range) -> ImportScope {
        let is_in_period = |finished_ts| period.contains(CommitTs::new(finished_ts));
        let has_created = |name: &str| {
            let mut first_versions =
                self.databases.values().filter_map(|all| all.first_key_value());
            first_versions.any(|(version, first)| {
                version.0 > 0
                    && is_in_period(first.finished_ts)
                    && first.value.as_ref().is_some_and(|database| database.name == name)
            })
        };
        if has_created(LOG_CHECKPOINT) {
            return ImportScope::AnyTable;
        }
        if !has_created(SNAPSHOT_CHECKPOINT) {
            return ImportScope::NoEvidence;
        }
        let jobs = self.jobs.values().filter(|job| is_in_period(job.finished_ts));
        let jobs =
            jobs.filter(|job| self.is_created_by_restore(job, &job.query, period.after.ts()));
        if jobs.clone().any(|job| skips_existing_tables(job)) {
            return ImportScope::AnyTable;
        }
        let tables: Vec<ImportedTable> = jobs
            .flat_map(|job| job.remaining_tables().map(|id| (id, CommitTs::new(job.finished_ts))))
            .filter_map(|(id, since)| self.imported_table(id, since))
            .filter(|table| !table.database.starts_with(BR_DATABASES))
            .collect();
        if tables.is_empty() { ImportScope::NoEvidence } else { ImportScope::Tables(tables) }
    }

    /// Whether a restore has created the job's tables. BR marks its statements with a comment.
    /// `RESTORE` does not, but sends the output of SHOW CREATE TABLE: see `BRIECreateTable` in
    /// <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/executor/brie_utils.go>.
    ///
    /// A failed restore leaves its checkpoint database behind, so only one that was created after
    /// `started_after` counts.
    pub(crate) fn is_created_by_restore(&self, job: &Job, query: &str, started_after: Ts) -> bool {
        let is_restoring = || {
            let databases = self.databases.values().filter_map(|all| newest(all, job.version));
            let mut databases = databases.filter(|at| at.finished_ts >= started_after.raw());
            databases.any(|at| at.value.as_ref().is_some_and(|db| db.name == SNAPSHOT_CHECKPOINT))
        };
        matches!(job.job_type, job_type::CREATE_TABLE | job_type::CREATE_TABLES)
            && (query.trim_start().starts_with(BR_COMMENT)
                || query.contains("` (\n  `") && is_restoring())
    }

    fn imported_table(&self, id: TableId, since: CommitTs) -> Option<ImportedTable> {
        let versions = self.tables.get(&id)?.values().rev();
        let mut versions = versions.skip_while(|version| version.finished_ts > since.raw());
        let table = versions.clone().next()?.value.as_ref()?;
        let parent = versions.find(|version| version.parent_id != 0)?.parent_id;
        let database = self.databases.get(&parent)?.values().find_map(|at| at.value.as_ref())?;
        (table.kind == TableKind::Table).then(|| ImportedTable {
            database: database.name.clone(),
            table: table.name.to_string(),
            since,
        })
    }
}

/// With `--check-requirements=false`, BR also restores into existing tables. Its batch then has a
/// statement for each table, but creates only the missing ones: see `BRIECreateTables` in
/// <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/executor/brie_utils.go>.
fn skips_existing_tables(job: &Job) -> bool {
    split_statements(&job.query).len() > job.remaining_tables().count()
}
