//! Waits for the definition of a table whose rows arrived before it. A table is added to the schema
//! history only when its CREATE job ends.

use std::time::Duration;

use binlog_catalog::Error::UnknownTable;
use binlog_types::SchemaVersion;

use super::EventStream;
use super::missing_schema::SCHEMA_ANSWER_TIMEOUT;
use crate::Error;
use crate::decode::batch_in_progress::MissingSchema;

/// How long a stream without an end waits. The job waits for each transaction that has rows in the
/// table, so it may take long.
const FOLLOWER_PATIENCE: Duration = Duration::from_secs(600);
/// How long a stream with an end waits. A person may be waiting for it.
const RANGE_PATIENCE: Duration = Duration::from_secs(30);

impl EventStream {
    /// Fetches more of the schema history, if that may cure `error`. Otherwise returns the error.
    pub(super) async fn wait_for_table(&mut self, error: Error) -> Result<(), Error> {
        let Error::InvalidRecord { source, .. } = &error else { return Err(error) };
        let UnknownTable { commit_ts, table, version } = **source else { return Err(error) };
        let Some(decoding) = &mut self.decoding else { return Err(error) };
        let wait = decoding.note_missing_schema(MissingSchema::Table(table), commit_ts);
        let patience = if self.through.is_some() { RANGE_PATIENCE } else { FOLLOWER_PATIENCE };
        let is_hopeless = wait.pumps_asked && wait.since.elapsed() >= patience;
        self.schema.position = commit_ts;
        if is_hopeless || !self.fetch_versions_after(version).await? {
            return if self.interpreter.give_up_table(table) { Ok(()) } else { Err(error) };
        }
        self.pause_if_repeated(wait, true).await
    }

    /// Fetches all versions above `version`, also the known ones: a job may reach a pump later than
    /// its table. Returns false if the history cannot grow.
    async fn fetch_versions_after(&mut self, version: SchemaVersion) -> Result<bool, Error> {
        let known = self.fetched_version;
        let after = version.min(known);
        let next = SchemaVersion(known.0 + 1);
        let mut answer = self.schema.versions(after, next, SCHEMA_ANSWER_TIMEOUT).await;
        if matches!(answer, Err(Error::SchemaNotYet { .. })) {
            answer = self.schema.versions(after, known, SCHEMA_ANSWER_TIMEOUT).await;
        }
        match answer {
            Ok((objects, complete)) => self.add_schema(objects, complete)?,
            Err(Error::SchemaHistoryEnds { .. }) => return Ok(false),
            Err(error) if error.is_retryable() => tracing::debug!(%error, "no newer schema yet"),
            Err(error) => return Err(error),
        }
        Ok(true)
    }
}
