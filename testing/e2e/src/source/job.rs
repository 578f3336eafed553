//! A DDL job, with its JSON and its binlog.

use anyhow::Context as _;
use binlog_catalog::meta::{JobSpec, job_json};
use binlog_catalog::{Database, Table};
use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_types::{SchemaVersion, TableId};
use bytes::Bytes;
use serde_json::{Value, json};

/// A DDL job.
pub(super) struct Job<'a> {
    pub(super) kind: u8,
    /// The database after the job.
    pub(super) database: &'a Database,
    pub(super) makes_database: bool,
    /// The table after the job.
    pub(super) table: Option<&'a Table>,
    /// The table's id before the job.
    pub(super) table_id: TableId,
    pub(super) query: String,
    /// Whether the job completed. Otherwise it was cancelled.
    pub(super) done: bool,
    /// The time zone of the session, in seconds east of UTC.
    pub(super) offset: i32,
}

impl Job<'_> {
    /// The job as TiDB keeps it in its history.
    pub(super) fn json(
        &self,
        id: i64,
        version: SchemaVersion,
        start_ts: u64,
    ) -> anyhow::Result<Vec<u8>> {
        let json = job_json(&JobSpec {
            id,
            job_type: self.kind,
            schema_id: self.database.id,
            schema_name: &self.database.name,
            table_id: self.table_id.0,
            query: &self.query,
            schema_version: if self.done { version.0 } else { 0 },
            start_ts,
            finished_ts: start_ts,
            database: self.makes_database.then_some(self.database),
            table: self.table,
        });
        with_outcome(&json, self)
    }

    /// The job's prewrite, without a start_ts.
    pub(super) fn prewrite(&self, id: i64) -> Binlog {
        Binlog {
            tp: BinlogType::Prewrite as i32,
            prewrite_key: Some(Bytes::from_static(b"m")),
            ddl_query: Some(Bytes::copy_from_slice(self.query.as_bytes())),
            ddl_job_id: id,
            ddl_schema_state: 5,
            ..Binlog::default()
        }
    }
}

/// TiDB's state of a job that was rolled back.
const ROLLBACK_DONE: u8 = 3;

/// Completes the JSON of a job: its state, its partitions, and the time zone of its session.
fn with_outcome(json: &[u8], job: &Job<'_>) -> anyhow::Result<Vec<u8>> {
    let mut value: Value = serde_json::from_slice(json)?;
    let fields = value.as_object_mut().context("a job is an object")?;
    if !job.done {
        fields.insert("state".to_owned(), ROLLBACK_DONE.into());
    }
    // The table's own JSON has its partitions.
    if let (Some(table), Some(result)) =
        (job.table, fields.get_mut("binlog").and_then(Value::as_object_mut))
    {
        result.insert("TableInfo".to_owned(), serde_json::from_slice(&table.json)?);
    }
    let location = json!({ "name": "UTC", "offset": job.offset });
    fields.insert("reorg_meta".to_owned(), json!({ "location": location }));
    Ok(value.to_string().into_bytes())
}
