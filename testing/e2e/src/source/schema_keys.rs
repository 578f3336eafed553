//! The keys that TiDB writes to TiKV for a schema change.

use std::collections::HashMap;

use anyhow::Context as _;
use binlog_catalog::Table;
use binlog_catalog::meta::{
    database_json, database_key, diff_key, job_type, schema_version_key, table_key,
};
use binlog_types::{SchemaVersion, TableId};
use bytes::Bytes;
use serde_json::{Value, json};

use super::job::Job;

/// The state of an index in which TiDB no longer checks it.
const DELETE_ONLY: u8 = 1;

/// Keys and their new values; `None` deletes. The schema version comes last, so that a reader who
/// sees it sees the rest.
pub(super) type Puts = Vec<(Bytes, Option<Vec<u8>>)>;

#[derive(Debug, Default)]
pub(super) struct SchemaKeys {
    /// The JSON of each table after its last job.
    tables: HashMap<TableId, Bytes>,
    /// The id of each table's database.
    databases: HashMap<TableId, i64>,
}

impl SchemaKeys {
    /// The keys of the version that a job has made.
    pub(super) fn of_job(&mut self, version: SchemaVersion, job: &Job<'_>) -> Puts {
        let database = job.database.id;
        let mut diff = json!({ "type": job.kind, "schema_id": database });
        let mut puts = Puts::new();
        match job.table {
            None => {
                let exists = job.kind != job_type::DROP_SCHEMA;
                puts.push((database_key(database), exists.then(|| database_json(job.database))));
            }
            Some(table) => {
                diff["table_id"] = table.id.0.into();
                if table.id != job.table_id {
                    diff["old_table_id"] = job.table_id.0.into();
                    puts.push((table_key(database, job.table_id), None));
                }
                let old_database = self.databases.insert(table.id, database).unwrap_or(database);
                if old_database != database {
                    puts.push((table_key(old_database, table.id), None));
                }
                if job.kind == job_type::RENAME_TABLE {
                    diff["old_schema_id"] = old_database.into();
                }
                let exists = job.kind != job_type::DROP_TABLE;
                puts.push((table_key(database, table.id), exists.then(|| table.json.to_vec())));
                self.tables.insert(table.id, table.json.clone());
            }
        }
        with_version(puts, version, diff)
    }

    /// The keys of a step of an index drop. `table` no longer has the index. In TiKV it stays until
    /// the job ends.
    pub(super) fn of_index_drop_step(&self, database: i64, table: &Table) -> anyhow::Result<Puts> {
        let after: Value = serde_json::from_slice(&table.json)?;
        let kept = after["index_info"].as_array().context("a table without a list of indexes")?;
        let mut json: Value =
            serde_json::from_slice(self.tables.get(&table.id).context("no such table")?)?;
        for index in json["index_info"].as_array_mut().into_iter().flatten() {
            if kept.iter().all(|kept| kept["idx_name"] != index["idx_name"]) {
                index["state"] = DELETE_ONLY.into();
            }
        }
        let puts = vec![(table_key(database, table.id), Some(json.to_string().into_bytes()))];
        let diff =
            json!({ "type": job_type::DROP_INDEX, "schema_id": database, "table_id": table.id.0 });
        Ok(with_version(puts, table.version, diff))
    }
}

fn with_version(mut puts: Puts, version: SchemaVersion, mut diff: Value) -> Puts {
    diff["version"] = version.0.into();
    puts.push((diff_key(version), Some(diff.to_string().into_bytes())));
    puts.push((schema_version_key(), Some(version.0.to_string().into_bytes())));
    puts
}
