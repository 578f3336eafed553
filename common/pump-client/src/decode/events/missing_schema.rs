//! Fetches the part of the schema that the next record needs, and reports the wait for it.

use std::time::Duration;

use binlog_proto::store::SchemaObject;
use binlog_types::SchemaVersion;
use tokio::time::Instant;

use super::EventStream;
use crate::Error;
use crate::decode::batch_in_progress::{MissingSchema, SchemaWait};
use crate::schema_history::fetcher::pause_before_retry;

/// How long the pumps may take to answer one request for the schema.
pub(super) const SCHEMA_ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How often to log what the stream waits for.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

impl EventStream {
    /// Asks once for a missing part of the schema. The next attempt to decode the record shows
    /// whether that was enough.
    pub(super) async fn fetch_schema(&mut self, schema_wait: SchemaWait) -> Result<(), Error> {
        self.schema.position = schema_wait.commit_ts;
        let answer = match schema_wait.missing {
            MissingSchema::Version(version) => self
                .schema
                .versions(self.fetched_version, version, SCHEMA_ANSWER_TIMEOUT)
                .await
                .map(|(objects, complete)| (objects, complete, complete >= version)),
            // `wait_for_table` fetches these.
            MissingSchema::Table(_) => return Ok(()),
            MissingSchema::Job(job) => {
                self.schema.job(job, SCHEMA_ANSWER_TIMEOUT).await.map(|objects| {
                    let found = objects.is_some();
                    (objects.unwrap_or_default(), self.fetched_version, found)
                })
            }
        };
        let found = match answer {
            Ok((objects, complete, found)) => {
                self.add_schema(objects, complete)?;
                found
            }
            Err(error) if error.is_retryable() => {
                tracing::debug!(%error, "no pump has the needed schema yet");
                false
            }
            Err(error @ (Error::SchemaHistoryEnds { .. } | Error::DdlJobMissing { .. })) => {
                return Err(Error::RecordWithoutSchema {
                    commit_ts: schema_wait.commit_ts,
                    source: Box::new(error),
                });
            }
            Err(error) => return Err(error),
        };
        self.pause_if_repeated(schema_wait, found).await
    }

    pub(super) fn add_schema(
        &mut self,
        objects: Vec<SchemaObject>,
        complete: SchemaVersion,
    ) -> Result<(), Error> {
        self.sieve.take_if(|sieve| sieve.is_defeated_by(&objects));
        self.interpreter
            .add_schema_objects(objects, complete.max(SchemaVersion(0)))
            .map_err(|source| Error::InvalidSchemaHistory { source: Box::new(source) })?;
        if let Some(omitted) = self.schema.omitted.take() {
            self.interpreter.set_omitted(omitted);
        }
        self.fetched_version = self.fetched_version.max(complete);
        self.schema_grown = true;
        Ok(())
    }

    /// Pauses, unless the first request for this part has `found` something.
    pub(super) async fn pause_if_repeated(
        &mut self,
        schema_wait: SchemaWait,
        found: bool,
    ) -> Result<(), Error> {
        if let Some(decoding) = &mut self.decoding
            && let Some(schema_wait) = &mut decoding.schema_wait
        {
            schema_wait.pumps_asked = true;
        }
        if found && !schema_wait.pumps_asked {
            self.status.other_wait.lock().clear();
            return Ok(());
        }
        self.report_and_pause(schema_wait).await
    }

    async fn report_and_pause(&mut self, mut schema_wait: SchemaWait) -> Result<(), Error> {
        let waited = schema_wait.since.elapsed();
        let missing_schema = match schema_wait.missing {
            MissingSchema::Version(version) => format!("schema version {version}"),
            MissingSchema::Job(job) => format!("DDL job {job}"),
            MissingSchema::Table(table) => format!("the definition of table {table}"),
        };
        let wait_reason = format!(
            "{missing_schema}, which the record at commit_ts {} needs and no pump has yet",
            schema_wait.commit_ts
        );
        if schema_wait.last_logged.elapsed() >= LOG_INTERVAL {
            tracing::warn!(
                waited_s = waited.as_secs(),
                commit_ts = %schema_wait.commit_ts,
                missing_schema,
                "waiting for the schema of the next record: no pump has it yet"
            );
            schema_wait.last_logged = Instant::now();
            schema_wait.pumps_asked = true;
            if let Some(decoding) = &mut self.decoding {
                decoding.schema_wait = Some(schema_wait);
            }
        }
        *self.status.other_wait.lock() = wait_reason;
        pause_before_retry().await;
        Ok(())
    }
}
