//! Reads running DDL jobs. TiDB keeps them in the table `mysql.tidb_ddl_job`, and rewrites a job's
//! row at each step.

use std::collections::BTreeSet;

use binlog_types::{CommitTs, SchemaVersion, Ts};
use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};

use super::parse::canonical_json;
use super::{SchemaDiff, job_type};
use crate::names::SqlName as _;
use crate::row::stored_bytes;
use crate::{Error, TableFilter};

/// The ID of the column `job_meta` in `mysql.tidb_ddl_job`.
const JOB_COLUMN_ID: i64 = 5;
/// Values of [`JobStep::schema_state`].
const DELETE_ONLY: i32 = 1;
const WRITE_ONLY: i32 = 2;
const DELETE_REORGANIZATION: i32 = 4;
const PUBLIC: i64 = 5;
// TiDB's job states. 5 is *canceled*.
const RUNNING: u8 = 1;
const ROLLING_BACK: u8 = 2;
const ROLLED_BACK: u8 = 3;
const DONE: u8 = 4;
const SYNCED: u8 = 6;

/// A DDL job after one of its steps.
#[derive(Clone, Debug, Deserialize)]
pub struct JobStep {
    /// The job's ID.
    pub id: i64,
    /// The ID of its table. If the job changes the ID, this is the old one.
    #[serde(default)]
    pub table_id: i64,
    /// The state of the job's object: 5 is public, 0 is absent.
    #[serde(default)]
    pub schema_state: i32,
    /// The statement as the user wrote it.
    #[serde(default)]
    pub query: String,
    /// Whether the job bypassed the job table. TiDB 8.0 to 8.2 write a fast CREATE TABLE only into
    /// the job history.
    #[serde(default)]
    pub local_mode: bool,
    #[serde(default, rename = "type")]
    pub(super) job_type: u8,
    #[serde(default)]
    state: u8,
    #[serde(default)]
    start_ts: u64,
    #[serde(default)]
    pub(super) schema_id: i64,
    #[serde(default)]
    schema_name: String,
    #[serde(default)]
    table_name: String,
    #[serde(default)]
    pub(super) multi_schema_info: Option<MultiSchemaInfo>,
    /// The whole job.
    #[serde(skip)]
    pub json: Bytes,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct MultiSchemaInfo {
    revertible: bool,
    #[serde(default)]
    pub(super) sub_jobs: Option<Vec<SubJob>>,
}

/// A sub-job: one clause of a multi-clause ALTER.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct SubJob {
    #[serde(rename = "type")]
    pub(super) job_type: u8,
    state: u8,
    /// The schema version of the sub-job's latest step; 0 if an earlier sub-job shares that
    /// version.
    pub(super) schema_version: i64,
    raw_args: Value,
}

impl SubJob {
    /// Whether this sub-job is still dropping the index `name`, given in TiDB's JSON format.
    fn drops_index(&self, name: &Value) -> bool {
        let mut names = BTreeSet::new();
        collect_names(&self.raw_args, &mut names);
        matches!(self.job_type, job_type::DROP_INDEX | job_type::DROP_PRIMARY_KEY)
            && !self.is_done()
            && name["L"].as_str().is_some_and(|lower_case| names.contains(lower_case))
    }

    pub(super) fn is_done(&self) -> bool {
        matches!(self.state, DONE | SYNCED)
    }
}

impl JobStep {
    /// Parses a job's JSON.
    ///
    /// # Errors
    /// When the JSON is not a DDL job.
    pub fn parse(json: Bytes) -> Result<Self, Error> {
        let step = serde_json::from_slice(&json).map_err(json_error)?;
        Ok(JobStep { json, ..step })
    }

    /// Parses a row of the job table, as TiKV stores it.
    ///
    /// # Errors
    /// When the row contains no DDL job.
    pub fn of_row(row: &Bytes) -> Result<Self, Error> {
        Self::parse(
            stored_bytes(row, JOB_COLUMN_ID)?
                .ok_or_else(|| Error::row("the row has no DDL job"))?,
        )
    }

    /// Whether the job has completed. TiDB calls the two states *done* and *synced*.
    pub fn is_done(&self) -> bool {
        matches!(self.state, DONE | SYNCED)
    }

    /// Whether later steps are irrelevant to consumers: the job has completed, was rolled back or
    /// canceled, or [has truncated its partitions](Self::has_truncated_partitions).
    pub fn has_ended(&self) -> bool {
        matches!(self.state, ROLLED_BACK..=SYNCED) || self.has_truncated_partitions()
    }

    /// Whether this is a TRUNCATE PARTITION that is still running, but has already replaced the
    /// partitions. The new ones accept rows while the job cleans up, and it can no longer be rolled
    /// back.
    pub fn has_truncated_partitions(&self) -> bool {
        self.job_type == job_type::TRUNCATE_TABLE_PARTITION
            && !matches!(self.state, ROLLED_BACK..=SYNCED)
            && matches!(self.schema_state, DELETE_ONLY | DELETE_REORGANIZATION)
    }

    /// Whether a DROP PARTITION, MODIFY COLUMN or multi-clause ALTER is still running, although its
    /// result is already visible. The remaining steps only remove invisible data, and cannot be
    /// rolled back. See `onDropTablePartition` and `onMultiSchemaChange` in
    /// <https://github.com/pingcap/tidb/tree/v8.5.0/pkg/ddl>.
    pub fn is_cleaning_up(&self) -> bool {
        let has_taken_effect = match self.job_type {
            job_type::DROP_TABLE_PARTITION => {
                matches!(self.schema_state, DELETE_ONLY | DELETE_REORGANIZATION)
            }
            job_type::MULTI_SCHEMA_CHANGE => {
                self.multi_schema_info.as_ref().is_some_and(|info| !info.revertible)
            }
            // Since <https://github.com/pingcap/tidb/pull/62549>, the old column is removed two
            // steps after the new column becomes public.
            job_type::MODIFY_COLUMN => {
                i64::from(self.schema_state) == PUBLIC && self.state == RUNNING
            }
            _ => false,
        };
        has_taken_effect && !matches!(self.state, ROLLING_BACK..=SYNCED)
    }

    /// Whether the job is still running, but has already made rows or columns of a selected table
    /// invisible.
    pub fn hides_data_of(&self, selected: &TableFilter) -> bool {
        use job_type::{DROP_COLUMN, DROP_COLUMNS, DROP_SCHEMA, DROP_TABLE};
        let is_dropping =
            matches!(self.job_type, DROP_SCHEMA | DROP_TABLE | DROP_COLUMN | DROP_COLUMNS)
                && !self.has_ended()
                && (DELETE_ONLY..=DELETE_REORGANIZATION).contains(&self.schema_state);
        // Since <https://github.com/pingcap/tidb/pull/56082>, a step before the drop makes the
        // partition unreadable.
        let hides_partition = self.job_type == job_type::DROP_TABLE_PARTITION
            && !self.has_ended()
            && self.schema_state == WRITE_ONLY;
        let is_selected = match self.table_name.as_str() {
            "" => selected.needs_database(&self.schema_name),
            table => selected.allows(&self.schema_name, table),
        };
        is_selected
            && (is_dropping
                || hides_partition
                || self.is_cleaning_up()
                || self.has_truncated_partitions())
    }

    /// Whether the job is still running, but may already have renamed a table from or to a selected
    /// name. A RENAME takes effect in the first of its two steps: see `onRenameTables` in
    /// <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/ddl/table.go>.
    pub fn has_renamed(&self, selected: &TableFilter) -> bool {
        let is_renaming = matches!(self.job_type, job_type::RENAME_TABLE | job_type::RENAME_TABLES)
            && i64::from(self.schema_state) == PUBLIC
            && !self.has_ended();
        if !is_renaming {
            return false;
        }
        // The argument layout depends on the TiDB version, so treat any two names as a possible
        // (database, table) pair.
        let job: Value = serde_json::from_slice(&self.json).unwrap_or_default();
        let mut names = BTreeSet::from([&*self.schema_name, &*self.table_name]);
        collect_names(&job["raw_args"], &mut names);
        names.remove("");
        let mut databases = names.iter().filter(|name| selected.needs_database(name));
        databases.any(|database| names.iter().any(|table| selected.allows(database, table)))
    }

    /// Whether TiDB has begun to run the job.
    fn has_started(&self) -> bool {
        const NOT_STARTED: [u8; 2] = [0, 8];
        !NOT_STARTED.contains(&self.state)
    }

    /// Whether `diff` can be a step of this job.
    #[doc(hidden)]
    pub fn has_step(&self, diff: &SchemaDiff) -> bool {
        // The job of a multi-table RENAME carries the ID of its last table, whereas the diff
        // carries that of its first. See `onRenameTables` in
        // <https://github.com/pingcap/tidb/blob/v7.5.0/pkg/ddl/table.go#L1058>.
        let is_renamed_with_it = self.job_type == job_type::RENAME_TABLES
            && diff.action == self.job_type
            && diff.affected.iter().any(|(_, table, ..)| table.0 == self.table_id);
        self.has_started()
            && self.table_id != 0
            && (is_renamed_with_it
                || [diff.table_id.0, diff.old_table_id.0].contains(&self.table_id))
    }

    /// Whether the job is moving rows between partitions, so that TiDB writes each change twice.
    #[doc(hidden)]
    pub fn is_reorganizing(&self) -> bool {
        job_type::reorganizes_partitions(self.job_type) && self.has_started() && !self.has_ended()
    }

    /// A superset of the IDs of the databases and tables that this job may have written so far. The
    /// layout of a job's arguments depends on its type and on the TiDB version, so every integer in
    /// them is included. The arguments of an unknown job type are excluded, because a reload must
    /// find the objects that it changes.
    pub(crate) fn involved_ids(&self) -> Vec<i64> {
        let mut ids = Vec::new();
        if !self.has_started() || self.job_type == job_type::FLASHBACK_CLUSTER {
            return ids;
        }
        ids.push(if self.table_id == 0 { self.schema_id } else { self.table_id });
        if job_type::is_known(self.job_type) {
            let job: Value = serde_json::from_slice(&self.json).unwrap_or_default();
            collect_integers(&job["raw_args"], &mut ids);
            collect_integers(&job["binlog"]["TableInfo"]["id"], &mut ids);
        }
        // 0 means no object, as in the parent ID of a database.
        ids.retain(|id| *id > 0);
        ids
    }

    /// Whether the job may already have visibly changed the name, the columns or the rows of
    /// `table`.
    pub fn may_have_changed(&self, table: &crate::TableRef) -> bool {
        if !self.has_started() {
            return false;
        }
        match self.job_type {
            job_type::ADD_INDEX => false,
            // These jobs name only one of their tables, so any table may be affected.
            job_type::RENAME_TABLES | job_type::EXCHANGE_TABLE_PARTITION => true,
            _ if self.table_id == 0 => self.schema_name.is_same_name(&table.schema),
            _ if self.table_id == table.table.id.0 => true,
            // After TRUNCATE, the table's ID differs from the job's, so compare by name.
            _ => {
                self.table_name.is_same_name(&table.table.name)
                    && (self.schema_name.is_empty() || self.schema_name.is_same_name(&table.schema))
            }
        }
    }

    /// When the user submitted the statement.
    pub fn start_ts(&self) -> Ts {
        Ts::new(self.start_ts)
    }

    /// Returns a copy of the job that is marked as done, with `version` and the JSON `table` as its
    /// result.
    ///
    /// # Errors
    /// When `table` is not JSON.
    pub fn completed(&self, version: SchemaVersion, table: &[u8]) -> Result<Self, Error> {
        let mut job: serde_json::Map<String, Value> =
            serde_json::from_slice(&self.json).map_err(json_error)?;
        let mut table: Value = serde_json::from_slice(table).map_err(json_error)?;
        self.remove_dropped_indexes(&mut table);
        keep_public_parts(&mut table);
        let result = json!({
            "SchemaVersion": version.0,
            "DBInfo": null,
            "TableInfo": table,
            "FinishedTS": 0,
        });
        job.insert("state".to_owned(), json!(DONE));
        job.insert("schema_state".to_owned(), json!(0));
        job.insert("binlog".to_owned(), result);
        Self::parse(canonical_json(&job.into()))
    }

    /// Removes the indexes that sub-jobs are dropping. A sub-job that rewrites a column makes its
    /// indexes public again, even if an earlier sub-job has begun to drop one. See
    /// `replaceOldIndexes` in <https://github.com/pingcap/tidb/blob/ad01574a71b3/ddl/column.go>.
    fn remove_dropped_indexes(&self, table: &mut Value) {
        let Some(indexes) = table.get_mut("index_info").and_then(Value::as_array_mut) else {
            return;
        };
        for part in self.multi_schema_info.iter().flat_map(|info| info.sub_jobs.iter().flatten()) {
            indexes.retain(|index| !part.drops_index(&index["idx_name"]));
        }
    }
}

fn collect_integers(value: &Value, integers: &mut Vec<i64>) {
    match value {
        Value::Array(values) => values.iter().for_each(|value| collect_integers(value, integers)),
        Value::Object(fields) => {
            fields.values().for_each(|value| collect_integers(value, integers))
        }
        _ => integers.extend(value.as_i64()),
    }
}

/// Collects the lower-case names in the arguments of a job, whose layout depends on TiDB's version.
fn collect_names<'a>(arguments: &'a Value, names: &mut BTreeSet<&'a str>) {
    match arguments {
        Value::Array(values) => values.iter().for_each(|value| collect_names(value, names)),
        Value::Object(fields) => {
            names.extend(fields.get("L").and_then(Value::as_str));
            fields.values().for_each(|value| collect_names(value, names));
        }
        _ => {}
    }
}

/// Removes the non-public columns and indexes from a table's JSON, and renumbers the column
/// offsets.
fn keep_public_parts(table: &mut Value) {
    let mut keep_public = |list: &str| {
        let parts = table.get_mut(list)?.as_array_mut()?;
        parts.retain(|part| part.get("state").and_then(Value::as_i64) == Some(PUBLIC));
        Some(parts.iter().map(|part| part.get("offset").cloned()).collect::<Vec<_>>())
    };
    keep_public("index_info");
    let old_offsets = keep_public("cols").unwrap_or_default();
    let renumber = |part: &mut Value| {
        let new = old_offsets.iter().position(|old| old.as_ref() == part.get("offset"));
        if let (Some(new), Some(offset)) = (new, part.get_mut("offset")) {
            *offset = new.into();
        }
    };
    elements(table, "cols").for_each(renumber);
    elements(table, "index_info").flat_map(|index| elements(index, "idx_cols")).for_each(renumber);
}

fn elements<'a>(
    object: &'a mut Value,
    list: &str,
) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    object.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten()
}

/// Sets a job's finish timestamp, which is still 0 in the job table.
///
/// # Errors
/// When the bytes are not JSON.
pub fn with_finished_ts(job: &[u8], finished_ts: CommitTs) -> Result<Bytes, Error> {
    let mut job: Value = serde_json::from_slice(job).map_err(json_error)?;
    if let Some(result) = job.get_mut("binlog").and_then(Value::as_object_mut) {
        result.insert("FinishedTS".to_owned(), finished_ts.raw().into());
    }
    Ok(canonical_json(&job))
}

fn json_error(source: serde_json::Error) -> Error {
    Error::Json { what: "DDL job".into(), source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_of_an_alter_lacks_a_dropped_index_that_is_public_again() {
        let index = |name: &str| json!({"idx_name": {"O": name, "L": name}, "state": PUBLIC});
        let table = json!({"index_info": [index("i"), index("kept")]}).to_string();
        let name = json!({"O": "I", "L": "i"});
        for arguments in [json!([name, false]), json!({"index_args": [{"index_name": name}]})] {
            let part = json!({"type": job_type::DROP_INDEX, "state": 1, "raw_args": arguments});
            let parts = json!({"revertible": false, "sub_jobs": [part]});
            let job = json!({"id": 7, "multi_schema_info": parts});
            let step = JobStep::parse(job.to_string().into()).unwrap();
            let done = step.completed(SchemaVersion(3), table.as_bytes()).unwrap();
            let result: Value = serde_json::from_slice(&done.last_table().unwrap()).unwrap();
            assert_eq!(result["index_info"], json!([index("kept")]));
        }
    }

    #[test]
    fn a_rename_takes_effect_under_its_old_and_its_new_name_before_it_ends() {
        let name = |name: &str| json!({"O": name.to_uppercase(), "L": name});
        let has_renamed = |state: u8, schema_state: i64, arguments: &Value, table: &str| {
            let job = json!({
                "id": 7,
                "type": job_type::RENAME_TABLES,
                "state": state,
                "schema_state": schema_state,
                "schema_name": "d",
                "raw_args": arguments,
            });
            let selected = [("d".to_owned(), table.to_owned())];
            let selected = TableFilter::new(&[], &selected, &[], &[]).unwrap();
            JobStep::parse(job.to_string().into()).unwrap().has_renamed(&selected)
        };
        let in_7_5 = json!([[2], [2], [name("new")], [9], [name("d")], [name("old")]]);
        let pair = json!({"old_table_name": name("old"), "new_table_name": name("new")});
        for arguments in [in_7_5, json!({"rename_table_infos": [pair]})] {
            let running = |table| has_renamed(RUNNING, PUBLIC, &arguments, table);
            assert_eq!(["old", "new", "other"].map(running), [true, true, false]);
            assert!(!has_renamed(RUNNING, 0, &arguments, "old"));
            assert!(!has_renamed(DONE, PUBLIC, &arguments, "old"));
        }
    }

    #[test]
    fn drop_partition_hides_its_rows_from_its_first_step_on() {
        let hides = |schema_state: i32| {
            let job = json!({
                "id": 7,
                "type": 20,
                "state": 1,
                "schema_state": schema_state,
                "schema_name": "d",
                "table_name": "t",
            });
            JobStep::parse(job.to_string().into()).unwrap().hides_data_of(&TableFilter::default())
        };
        assert_eq!([5, WRITE_ONLY, DELETE_ONLY].map(hides), [false, true, true]);
    }
}
