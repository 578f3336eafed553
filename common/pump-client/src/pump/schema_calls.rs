//! The calls that fetch the schema history from a pump. They return
//! [packed](binlog_catalog::packed) objects.

use std::time::Duration;

use binlog_catalog::packed::pack;
use binlog_proto::store::tables_client::TablesClient;
use binlog_proto::store::{
    SchemaObject, SchemaRequest, SelectedSchemaRequest, SelectedSchemaResponse, TableSelection,
};
use binlog_types::{CommitTs, JobId, SchemaVersion};
use futures::{StreamExt as _, TryFutureExt as _, TryStreamExt as _};

use super::client::{CALL_TIMEOUT, millis};
use crate::{Error, PumpClient, SchemaStart};

/// The timeout for each response while a pump sends a part of the history. A request for the whole
/// history uses [`CALL_TIMEOUT`].
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// All responses to one request.
#[derive(Debug, Default)]
pub(crate) struct SchemaAnswer {
    pub(crate) objects: Vec<SchemaObject>,
    /// The version up to which the pump's history is complete.
    pub(crate) complete_version: SchemaVersion,
    /// Where the history of a capturing pump begins, if the caller has asked for that.
    pub(crate) begins_after: CommitTs,
    pub(crate) omitted_tables: Vec<i64>,
    pub(crate) omitted_jobs: Vec<i64>,
}

impl PumpClient {
    /// Fetches the schema objects of versions above `after` (−1: all), and the version up to which
    /// the pump's history is complete. Waits up to `max_wait` until the history reaches
    /// `needed_version`.
    ///
    /// # Errors
    /// [`Error::SchemaNotYet`] if the pump does not have it in time.
    pub async fn schema(
        &self,
        after: SchemaVersion,
        needed_version: SchemaVersion,
        start: SchemaStart,
        max_wait: Duration,
    ) -> Result<(Vec<SchemaObject>, SchemaVersion), Error> {
        let answer = self.selected_schema(after, needed_version, start, max_wait, None).await?;
        Ok((answer.objects, answer.complete_version))
    }

    /// Like [`PumpClient::schema`]. The pump may leave out the tables that are not in `tables`.
    pub(crate) async fn selected_schema(
        &self,
        after: SchemaVersion,
        needed_version: SchemaVersion,
        start: SchemaStart,
        max_wait: Duration,
        tables: Option<TableSelection>,
    ) -> Result<SchemaAnswer, Error> {
        let request = SchemaRequest {
            cluster_id: self.cluster().0,
            after_version: after.0,
            need_version: needed_version.0,
            need_job: 0,
            wait_millis: millis(max_wait),
            base_version: start.version.0,
            base_ts: start.ts.raw(),
        };
        self.call_schema(request, tables).await
    }

    /// Fetches the schema objects of one DDL job. Waits up to `max_wait` until the pump knows the
    /// job.
    ///
    /// # Errors
    /// [`Error::SchemaNotYet`] if the pump does not have it in time.
    pub async fn schema_of_job(
        &self,
        job: JobId,
        max_wait: Duration,
    ) -> Result<Vec<SchemaObject>, Error> {
        let request = SchemaRequest {
            cluster_id: self.cluster().0,
            after_version: i64::MAX,
            need_version: 0,
            need_job: job.0,
            wait_millis: millis(max_wait),
            ..SchemaRequest::default()
        };
        Ok(self.call_schema(request, None).await?.objects)
    }

    async fn call_schema(
        &self,
        request: SchemaRequest,
        tables: Option<TableSelection>,
    ) -> Result<SchemaAnswer, Error> {
        let idle_timeout = if request.after_version < 0 { CALL_TIMEOUT } else { IDLE_TIMEOUT };
        let timeout = idle_timeout + Duration::from_millis(request.wait_millis);
        let zero = CommitTs::ZERO;
        let can_select_tables =
            tables.is_some() && self.hello().await?.features.iter().any(|name| name == "tables");
        let mut responses = if can_select_tables {
            let mut client =
                TablesClient::new(self.channel.clone()).max_decoding_message_size(usize::MAX);
            let call =
                client.selected_schema(SelectedSchemaRequest { schema: Some(request), tables });
            self.call_with_timeout(timeout, zero, call).await?.boxed()
        } else {
            let responses =
                self.call_with_timeout(timeout, zero, self.store_client().schema(request)).await?;
            responses
                .map_ok(|schema| SelectedSchemaResponse {
                    schema: Some(schema),
                    ..Default::default()
                })
                .boxed()
        };
        let mut answer = SchemaAnswer::default();
        while let Some(response) = self
            .call_with_timeout(timeout, zero, responses.try_next().map_ok(tonic::Response::new))
            .await?
        {
            let schema = response.schema.unwrap_or_default();
            answer.objects.extend(schema.objects.into_iter().chain(schema.steps).map(pack));
            answer.complete_version =
                SchemaVersion(schema.complete_version).max(answer.complete_version);
            answer.omitted_tables.extend(response.omitted_tables);
            answer.omitted_jobs.extend(response.omitted_jobs);
        }
        Ok(answer)
    }
}
