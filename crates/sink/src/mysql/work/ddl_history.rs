//! Asks a TiDB whether it has run a DDL whose answer was lost.
//!
//! Most DDLs can run twice, or say that they are done. Those on partitions cannot: a second
//! exchange takes the first one back, and a second DROP or ADD PARTITION fails. So they get a
//! comment with their commit_ts, which TiDB keeps with the job:
//! <https://docs.pingcap.com/tidb/stable/information-schema-ddl-jobs/>.

use std::time::Duration;

use binlog_catalog::{SchemaChange, TableRef};
use binlog_database::literal;
use binlog_types::CommitTs;
use sqlx::Row as _;

use crate::mysql::session::sink_connection::Connection;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// A statement that can be found in the history.
#[derive(Debug)]
pub(super) struct MarkedDdl {
    pub(super) sql: String,
    /// Gives the state of the newest job of the statement's tables, if that job is the statement's.
    state_query: String,
}

impl MarkedDdl {
    /// `None`: the DDL does not change partitions.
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
                .map(|table| literal::text(&part(table).to_lowercase()))
                .collect();
            names.join(", ")
        };
        let mark = format!("/* commit_ts {commit_ts} */");
        // An older job with this comment is from an earlier restore, into tables that were dropped
        // since.
        let state_query = format!(
            "SELECT IF(LOCATE('{mark}', query), state, NULL) FROM information_schema.ddl_jobs \
             WHERE LOWER(db_name) IN ({}) AND (LOWER(table_name) IN ({}) OR job_type = 'create \
             tables') ORDER BY job_id DESC LIMIT 1",
            names(|table| &table.schema),
            names(|table| &table.table.name)
        );
        Some(MarkedDdl { sql: format!("{mark} {sql}"), state_query })
    }

    /// Waits while the job runs: it goes on without its session.
    pub(super) async fn has_run(&self, connection: &mut Connection) -> sqlx::Result<bool> {
        loop {
            let rows = connection.fetch(&self.state_query).await?;
            let state: Option<String> =
                rows.first().map_or(Ok(None), |row| row.try_get_unchecked(0))?;
            match state.as_deref() {
                Some("synced") => return Ok(true),
                None | Some("cancelled" | "rollback done") => return Ok(false),
                Some(state) => {
                    tracing::info!(state, "waiting for a DDL that the destination has begun")
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
