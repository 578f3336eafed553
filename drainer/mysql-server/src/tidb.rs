//! A session's connection to TiDB.
//!
//! The connection is effectively stateless, because each use sets its snapshot. A broken connection
//! can therefore be replaced, even within a transaction.

use std::time::Duration;

use binlog_catalog::meta::JobStep;
use binlog_snapshot::SnapshotReader;
use binlog_sql_client::MySqlDestination;
use binlog_sql_client::connection::Connection;
use binlog_sql_client::error_class::server_code;
use binlog_upstream::Failure;
use futures::FutureExt as _;
use tokio::time::{Instant, timeout};

use super::moments::moment::Moment;
use super::server::Server;
use super::wire::CommandError;

/// The most memory that TiDB spends on one query of a client.
const MAX_QUERY_BYTES: u64 = 1 << 30;
/// An idle connection that does not answer within this time counts as broken.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Tidb<'a> {
    server: &'a Server,
    client_id: u32,
    /// Taken out during each use, so that a cancelled one leaves no half-read answer behind.
    idle: Option<SnapshotReader>,
}

impl<'a> Tidb<'a> {
    pub(super) fn new(server: &'a Server, client_id: u32) -> Self {
        Tidb { server, client_id, idle: None }
    }

    /// Returns a connection that reads `moment`. Give it back with [`Tidb::keep`].
    pub(super) async fn take(&mut self, moment: &Moment) -> Result<SnapshotReader, Failure> {
        self.server.hold_gc(moment).await?;
        if let Some(mut reader) = self.idle.take()
            && let Ok(Ok(true)) = timeout(PROBE_TIMEOUT, reader.read_at(moment.at)).await
        {
            return Ok(reader);
        }
        let mut reader = self.server.source()?.reader_at(moment.at).boxed().await?;
        reader.set_if_known(&format!("tidb_mem_quota_query = {MAX_QUERY_BYTES}")).await?;
        Ok(reader)
    }

    pub(super) fn keep(&mut self, reader: SnapshotReader) {
        self.idle = Some(reader);
    }

    /// Returns the DDLs that were running at a moment.
    pub(super) async fn jobs<'m>(
        &mut self,
        moment: &'m Moment,
    ) -> Result<&'m Vec<Option<JobStep>>, Failure> {
        let read = async {
            let mut reader = self.take(moment).await?;
            let jobs = reader.running_ddl_jobs().await?;
            self.keep(reader);
            Ok(jobs.into_iter().map(|json| JobStep::parse(json.into()).ok()).collect())
        };
        moment.jobs.get_or_try_init(|| read).await
    }

    /// Prepares `reader` for a query of the client, which may run for long.
    pub(super) async fn watch(
        &self,
        reader: &mut SnapshotReader,
        moment: &Moment,
    ) -> Result<WatchedQuery, Failure> {
        // In case that the drainer cannot end the query, TiDB does so a little later.
        let time = moment.deadline.duration_since(Instant::now()) + PROBE_TIMEOUT;
        let millis = i32::try_from(time.as_millis()).unwrap_or(i32::MAX);
        reader.set_if_known(&format!("max_execution_time = {millis}")).await?;
        let unique = self.server.context.clock.monotonic().as_nanos();
        Ok(WatchedQuery {
            tag: format!("/* drainer client {}, {}-{unique} */", self.client_id, moment.at),
            server: Some(self.server.source()?.server().clone()),
        })
    }
}

/// Ends a query in TiDB when it is dropped. TiDB itself notices a closed connection only when it
/// next sends a row.
pub(super) struct WatchedQuery {
    /// The comment with which the query must begin. Unlike the id of a connection, it names no
    /// other query after a restart of TiDB, or on another server behind the same address.
    pub(super) tag: String,
    server: Option<MySqlDestination>,
}

impl WatchedQuery {
    /// Call this when the query has ended, so that the drop kills nothing.
    pub(super) fn disarm(mut self) {
        self.server = None;
    }
}

impl Drop for WatchedQuery {
    fn drop(&mut self) {
        let Some(server) = self.server.take() else { return };
        let tag = std::mem::take(&mut self.tag);
        tokio::spawn(async move {
            let mut connection = Connection::new(&server);
            if let Err(error) = connection.kill_old_statements(&tag).await {
                tracing::debug!(%error, "cannot end a query in TiDB");
            }
            connection.close().await;
        });
    }
}

/// Passes on TiDB's own number and text, if the error is TiDB's answer to a client's query.
pub(super) fn refusal(error: binlog_snapshot::Error) -> CommandError {
    let answer = error.cause().and_then(|cause| {
        let code = u16::try_from(server_code(cause)?).ok()?;
        Some(CommandError::Reply(code, cause.as_database_error()?.message().to_owned()))
    });
    answer.unwrap_or_else(|| Failure::from(error).into())
}
