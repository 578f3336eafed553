//! Reads the writes that transactions committed to data that a DDL had already removed.

use std::sync::Arc;

use binlog_catalog::meta::{JobStep, Notice};
use binlog_catalog::packed::unpack_json;
use binlog_catalog::{Start, TableFilter};
use binlog_proto::store::ObjectKind;
use binlog_pump_client::{EventStream, Record};
use binlog_types::{CommitTs, JobId, Range, SchemaVersion};
use prost::Message as _;

use super::Pumps;
use crate::error::Error;
use crate::names::{SCHEMA_TIMEOUT, schema_error};
use crate::reader::RangeReader;

#[doc(hidden)]
impl Pumps {
    /// Returns the time from the start of a job to its end. A captured job ends with its record,
    /// which must lie in or after `range`.
    ///
    /// # Errors
    /// When the schema history cannot be read.
    pub async fn job_period(&self, id: JobId, range: Range) -> Result<Option<Range>, Error> {
        let fetched = self.schema_fetcher(range)?.job(id, SCHEMA_TIMEOUT).await;
        let objects =
            fetched.map_err(|source| Error::ReadFailed { position: range.after, source })?;
        let job = objects.into_iter().flatten().find(|object| object.kind() == ObjectKind::Job);
        let Some(job) = job else { return Ok(None) };
        let step = JobStep::parse(unpack_json(&job.json)).map_err(|error| schema_error(&error))?;
        Ok(Some(Range { after: step.start_ts().into(), through: CommitTs::new(job.finished_ts) }))
    }

    /// Reads a range as if it began with the schema `version`, which may be an earlier one.
    ///
    /// # Errors
    /// When the tables were not captured, or a store cannot be read.
    pub fn open_reader_with_schema(
        &self,
        range: Range,
        tables: TableFilter,
        version: SchemaVersion,
    ) -> Result<RangeReader, Error> {
        // Send no selection to the pumps, because they would evaluate it against the actual schema.
        let options = self.options_with_schema(range, self.check_captured(&tables, range)?)?;
        let mut stream =
            EventStream::open(options, self.members(), Start::Version(version), tables);
        stream.add_feeds(self.stores.open_feeds(range, None, |_| true));
        Ok(RangeReader::of_pumps(stream, range.after, Arc::default(), Vec::new()))
    }

    /// Lists the transactions whose rows a capture omitted because their `ids` no longer belonged
    /// to any table. Only a capture of all tables records them.
    ///
    /// # Errors
    /// When the range cannot be read.
    pub async fn commits_into(&self, ids: &[i64], range: Range) -> Result<Vec<CommitTs>, Error> {
        let mut commits = Vec::new();
        if range.is_empty() {
            return Ok(commits);
        }
        let mut stream = self.merged_stream(range);
        loop {
            let batch = stream.next().await;
            let batch =
                batch.map_err(|source| Error::ReadFailed { position: range.after, source })?;
            for record in &batch.records {
                let Some(notice) = notice_in(record) else { continue };
                if notice.unknown_tables.iter().any(|id| ids.contains(id)) {
                    commits.push(record.commit_ts);
                }
            }
            if batch.is_last {
                return Ok(commits);
            }
        }
    }
}

fn notice_in(record: &Record) -> Option<Notice> {
    Notice::decode(record.body().ok()?.prewrite_value?).ok()
}
