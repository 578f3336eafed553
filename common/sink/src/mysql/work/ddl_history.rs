//! Checks whether TiDB has executed a DDL whose response was lost.
//!
//! Most DDLs are idempotent, or fail with "already done". DDLs on partitions are different: a
//! second exchange undoes the first, and a second DROP or ADD PARTITION fails. The sink therefore
//! tags them with their commit_ts in a comment, which TiDB stores with the job:
//! <https://docs.pingcap.com/tidb/stable/information-schema-ddl-jobs/>.

use std::time::Duration;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{SchemaChange, TableRef};
use binlog_sql_client::literal;
use binlog_types::CommitTs;
use sqlx::Row as _;

use crate::mysql::session::sink_connection::Connection;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// A statement with a comment by which it can be found in TiDB's DDL history.
#[derive(Debug)]
pub(super) struct MarkedDdl {
    pub(super) sql: String,
    /// Selects the state of the tables' newest DDL job, or NULL if that job lacks the comment.
    state_query: String,
}

impl MarkedDdl {
    /// Adds the comment to `sql`. Returns `None` if the DDL does not change partitions.
    pub(super) fn new(sql: &str, changes: &[SchemaChange], commit_ts: CommitTs) -> Option<Self> {
        let [
            change @ (SchemaChange::AlterTable { .. }
            | SchemaChange::DropPartitions { .. }
            | SchemaChange::ExchangePartition { .. }),
        ] = changes
        else {
            return None;
        };
        if !binlog_catalog::sql::tokens(sql)
            .any(|word| word.is_word("partition") || word.is_word("partitioning"))
        {
            return None;
        }
        let names = |part: fn(&TableRef) -> &str| {
            let names: Vec<String> = change
                .tables()
                .into_iter()
                .map(|table| literal::text(&part(table).folded()))
                .collect();
            names.join(", ")
        };
        let mark = format!("/* commit_ts {commit_ts} */");
        // Look only at the newest job. An older job with this comment comes from an earlier
        // restore, into tables that were dropped since.
        let state_query = format!(
            "SELECT IF(LOCATE('{mark}', query), state, NULL) FROM information_schema.ddl_jobs \
             WHERE LOWER(db_name) IN ({}) AND (LOWER(table_name) IN ({}) OR job_type = 'create \
             tables') ORDER BY job_id DESC LIMIT 1",
            names(|table| &table.schema),
            names(|table| &table.table.name)
        );
        Some(MarkedDdl { sql: format!("{mark} {sql}"), state_query })
    }

    /// Whether the DDL has taken effect. Waits if its job is still running, because a job outlives
    /// its session.
    pub(super) async fn has_run(&self, connection: &mut Connection) -> sqlx::Result<bool> {
        loop {
            let rows = connection.fetch(&self.state_query).await?;
            let state: Option<String> =
                rows.first().map_or(Ok(None), |row| row.try_get_unchecked(0))?;
            match state.as_deref() {
                Some("synced") => return Ok(true),
                None | Some("cancelled" | "rollback done") => return Ok(false),
                Some(state) => {
                    tracing::info!(state, "waiting for a DDL that the downstream has begun")
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
