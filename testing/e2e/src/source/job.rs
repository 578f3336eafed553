//! A DDL job, with its JSON and its binlog.

use binlog_catalog::meta::JobSpec;
use binlog_catalog::{Database, Table};
use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_testkit::{ddl_binlog, job_value};
use binlog_types::{SchemaVersion, TableId};
use bytes::Bytes;
use serde_json::json;

/// TiDB's state of a job that was rolled back.
const ROLLBACK_DONE: u8 = 3;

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
        let mut job = job_value(&JobSpec {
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
        })?;
        if !self.done {
            job["state"] = ROLLBACK_DONE.into();
        }
        job["reorg_meta"] = json!({ "location": { "name": "UTC", "offset": self.offset } });
        Ok(job.to_string().into_bytes())
    }

    /// The job's prewrite, without a start_ts.
    pub(super) fn prewrite(&self, id: i64) -> Binlog {
        Binlog {
            tp: BinlogType::Prewrite as i32,
            prewrite_key: Some(Bytes::from_static(b"m")),
            ..ddl_binlog(id, &self.query)
        }
    }
}
