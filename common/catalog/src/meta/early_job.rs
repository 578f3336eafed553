//! Marks DDL jobs whose result becomes visible before the job ends.
//!
//! TiDB sends the binlog of a DDL only with its last step, so a pump that follows the schema marks
//! the earlier versions at which the job was already in effect. The mark is an extra field in the
//! version's list of enforced indexes, which older consumers ignore.

use binlog_proto::store::SchemaObject;
use binlog_types::SchemaVersion;
use serde_json::Value;

use super::job_type::*;
use super::json_keys::field;
use super::parse::{canonical_json, table_object_of};
use super::{JobStep, SchemaDiff, enforced_indexes_object};
use crate::Error;

/// The JSON field of the mark. Its value is the job.
const JOB: &str = "job_in_effect";

/// Whether a schema diff with this action may belong to a job that takes effect before its end. The
/// list includes the possible sub-jobs of a multi-clause ALTER, because each writes its own action
/// into the diff.
pub fn may_be_in_effect(action: u8) -> bool {
    matches!(action, DROP_TABLE_PARTITION | TRUNCATE_TABLE_PARTITION | MULTI_SCHEMA_CHANGE)
        || is_column_change(action)
        || is_drop(action)
        || matches!(action, ADD_INDEX | ADD_PRIMARY_KEY | SET_DEFAULT_VALUE | RENAME_INDEX)
        || matches!(
            action,
            ALTER_INDEX_VISIBILITY | REBASE_AUTO_ID | MODIFY_TABLE_COMMENT | MODIFY_TABLE_CHARSET
        )
}

fn is_column_change(job_type: u8) -> bool {
    matches!(job_type, ADD_COLUMN | MODIFY_COLUMN)
}

fn is_drop(job_type: u8) -> bool {
    matches!(job_type, DROP_COLUMN | DROP_INDEX | DROP_PRIMARY_KEY)
}

impl JobStep {
    /// Whether this job had taken effect at `diff`, which must be one of its steps. Always false
    /// for jobs that do not change how later rows are applied. See `onDropTablePartition` and
    /// `onMultiSchemaChange` in <https://github.com/pingcap/tidb/tree/v8.1.0/pkg/ddl>.
    pub fn was_in_effect_at(&self, diff: &SchemaDiff) -> bool {
        if !(self.is_done() || self.is_cleaning_up() || self.has_truncated_partitions()) {
            return false;
        }
        match self.job_type {
            // The first step already removes the partitions. The last step needs no mark, because
            // it sends the binlog.
            DROP_TABLE_PARTITION | TRUNCATE_TABLE_PARTITION => {
                diff.action == self.job_type && self.last_version() != Some(diff.version)
            }
            // All sub-jobs take effect in one step. Before that step, no sub-job ends and no drop
            // creates a version, so either event proves that the step has happened.
            MULTI_SCHEMA_CHANGE => {
                let parts =
                    self.multi_schema_info.iter().flat_map(|info| info.sub_jobs.iter().flatten());
                let mut ends =
                    parts.clone().filter(|part| part.is_done()).map(|part| part.schema_version);
                parts.clone().any(|part| is_column_change(part.job_type))
                    && (is_drop(diff.action) || ends.any(|end| (1..=diff.version.0).contains(&end)))
            }
            _ => false,
        }
    }

    /// The job's final schema version. `None` while it is running.
    pub fn last_version(&self) -> Option<SchemaVersion> {
        let version = self.result_field("schemaversion")?.as_i64()?;
        (version > 0).then_some(SchemaVersion(version))
    }

    /// The JSON of the table that the job produced. `None` while it is running.
    pub fn last_table(&self) -> Option<bytes::Bytes> {
        self.result_field("tableinfo").as_ref().map(canonical_json)
    }

    fn result_field(&self, name: &str) -> Option<Value> {
        // Each sub-job of an ALTER writes its own result into the running job. See `ToProxyJob` in
        // <https://github.com/pingcap/tidb/blob/ad01574a71b3/parser/model/ddl.go>.
        if !self.is_done() {
            return None;
        }
        let job: Value = serde_json::from_slice(&self.json).ok()?;
        field(field(job.as_object()?, "binlog")?.as_object()?, name).cloned()
    }

    /// Builds the schema object that marks this job as in effect at `version`. `table` is the
    /// table's JSON at this or a later step.
    ///
    /// # Errors
    /// When `table` is not a TableInfo.
    pub fn mark_in_effect(
        &self,
        version: SchemaVersion,
        table: &[u8],
    ) -> Result<SchemaObject, Error> {
        let job = self.completed(version, table)?;
        let object = enforced_indexes_object(&table_object_of(self.schema_id, table, version)?)?;
        let json_error = |source| Error::Json { what: "DDL job".into(), source };
        let mut json: serde_json::Map<String, Value> =
            serde_json::from_slice(&object.json).map_err(json_error)?;
        json.insert(JOB.to_owned(), serde_json::from_slice(&job.json).map_err(json_error)?);
        Ok(SchemaObject { json: canonical_json(&json.into()), ..object })
    }
}

/// Extracts the JSON of the job that [`JobStep::mark_in_effect`] has embedded in a list of enforced
/// indexes. The job looks as if it had ended at the marked version.
pub(crate) fn job_in_effect(enforced_indexes: &[u8]) -> Option<bytes::Bytes> {
    serde_json::from_slice::<Value>(enforced_indexes).ok()?.get(JOB).map(canonical_json)
}
