//! Encodes DDL jobs and DDL binlogs as TiDB does, for the fake TiDBs and for synthetic schemas.

use binlog_catalog::meta::{
    JobSpec, database_json, database_object, job_json, job_type, objects_of_job,
};
use binlog_catalog::{Database, Table};
use binlog_proto::binlog::Binlog;
use binlog_proto::store::SchemaObject;
use binlog_types::SchemaVersion;
use serde_json::Value;

/// A finished job in TiDB's JSON. Unlike [`job_json`], it embeds the table's own JSON, which
/// includes its partitions.
///
/// # Errors
/// If the table's JSON is invalid.
pub fn job_value(job: &JobSpec<'_>) -> anyhow::Result<Value> {
    let mut value: Value = serde_json::from_slice(&job_json(job))?;
    if let Some(table) = job.table {
        value["binlog"]["TableInfo"] = serde_json::from_slice(&table.json)?;
    }
    Ok(value)
}

/// The prewrite of a job in the schema state `public`, without a start_ts or a key.
pub fn ddl_binlog(job_id: i64, query: &str) -> Binlog {
    let ddl_query = Some(query.to_owned().into());
    Binlog { ddl_query, ddl_job_id: job_id, ddl_schema_state: 5, ..Binlog::default() }
}

/// The schema objects of the database `d` (ID 2, schema version 1), and of a CREATE TABLE job for
/// each table. A job's ID is its table's ID plus 90.
///
/// # Panics
/// If the catalog rejects a table.
pub fn schema_of(tables: &[&Table]) -> Vec<SchemaObject> {
    let database = database_json(&Database { id: 2, name: "d".into(), ..Database::default() });
    let mut objects = vec![database_object(&database, SchemaVersion(1)).expect("a valid database")];
    for table in tables {
        let job = JobSpec {
            id: 90 + table.id.0,
            job_type: job_type::CREATE_TABLE,
            schema_id: 2,
            schema_name: "d",
            table_id: table.id.0,
            query: "create table …",
            schema_version: table.version.0,
            finished_ts: 3,
            table: Some(table),
            ..JobSpec::default()
        };
        objects.extend(objects_of_job(&job_json(&job)).expect("a valid job"));
    }
    objects
}
