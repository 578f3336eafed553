//! Checks that the destination has not lost acknowledged rows.
//!
//! After a failover, the same address may lead to a replica that does not have the last commits. A server that does not
//! sync each commit may also lose its last commits when it is killed. Then the sink stops, because it does not know
//! which rows are missing. A new sink continues from the checkpoint that the server has (see
//! [`Error::may_have_lost_rows`](crate::Error::may_have_lost_rows)).

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use sqlx::Row as _;
use sqlx::mysql::MySqlConnection;
use tokio::time::Instant;

use crate::ddl::dialect::DbKind;

/// How much the computed start time of the same server may vary: servers report their uptime in whole seconds.
const UPTIME_TOLERANCE: Duration = Duration::from_secs(3);

/// The name used for every server of a TiDB cluster, because they all serve the same data.
const TIDB_NAME: &str = "TiDB";

/// What a server says about itself.
#[derive(Clone, Debug)]
struct ServerState {
    /// Name of the server. For a cluster whose servers all have the same rows, the name of the cluster.
    name: String,
    started: Instant,
    /// Whether the server syncs each commit.
    syncs_commits: bool,
}

impl ServerState {
    async fn of(connection: &mut MySqlConnection) -> sqlx::Result<Self> {
        let mut properties: HashMap<String, String> = HashMap::new();
        for sql in [
            "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('hostname', 'port', 'server_id', 'server_uuid', 'version', \
             'group_replication_group_name', 'innodb_flush_log_at_trx_commit')",
            "SHOW GLOBAL STATUS WHERE Variable_name IN ('Uptime', 'wsrep_cluster_state_uuid')",
        ] {
            for row in sqlx::raw_sql(sql).fetch_all(&mut *connection).await? {
                let name: String = row.try_get_unchecked(0)?;
                properties.insert(name.to_ascii_lowercase(), row.try_get_unchecked(1)?);
            }
        }
        let get = |name: &str| properties.get(name).map(String::as_str).unwrap_or_default();
        let cluster_id_variables = ["wsrep_cluster_state_uuid", "group_replication_group_name"];
        let name = match cluster_id_variables.into_iter().map(get).find(|value| !value.is_empty()) {
            _ if DbKind::of_version(get("version")) == DbKind::TiDb => TIDB_NAME.to_owned(),
            Some(cluster) => cluster.to_owned(),
            None => {
                let (host, port, id) = (get("hostname"), get("port"), get("server_id"));
                format!("{host}:{port} (server_id {id}{})", get("server_uuid"))
            }
        };
        let uptime = Duration::from_secs(get("uptime").parse().unwrap_or(0));
        let now = Instant::now();
        let syncs_commits = !matches!(get("innodb_flush_log_at_trx_commit"), "0" | "2");
        Ok(ServerState { name, started: now.checked_sub(uptime).unwrap_or(now), syncs_commits })
    }
}

/// The server to which all connections of a sink write.
#[derive(Debug)]
pub(crate) struct ServerInstance {
    /// The server's state when the sink was opened.
    initial: ServerState,
    /// The server has restarted since then, and does not sync each commit.
    may_have_lost_commits: AtomicBool,
}

impl ServerInstance {
    pub(crate) async fn of(connection: &mut MySqlConnection) -> sqlx::Result<Self> {
        let initial = ServerState::of(connection).await?;
        Ok(ServerInstance { initial, may_have_lost_commits: AtomicBool::new(false) })
    }

    /// Checks that a new connection leads to the same server.
    pub(crate) async fn check(&self, connection: &mut MySqlConnection) -> sqlx::Result<()> {
        let current = ServerState::of(connection).await?;
        if current.name != self.initial.name {
            let reason = format!("{} was replaced by {}", self.initial.name, current.name);
            return Err(LostCommits::error(reason));
        }
        let uptime_lost = current.started.saturating_duration_since(self.initial.started);
        let syncs_commits = self.initial.syncs_commits && current.syncs_commits;
        if uptime_lost > UPTIME_TOLERANCE && !syncs_commits && current.name != TIDB_NAME {
            self.may_have_lost_commits.store(true, Ordering::SeqCst);
        }
        Ok(())
    }

    /// Returns an error if the server may have lost commits. Call this before recording rows as applied.
    pub(crate) fn check_commits(&self) -> sqlx::Result<()> {
        if self.may_have_lost_commits.load(Ordering::SeqCst) {
            let reason = format!("{} restarted, and does not sync each commit", self.initial.name);
            return Err(LostCommits::error(reason));
        }
        Ok(())
    }
}

/// The server may have lost acknowledged rows.
#[derive(Debug, thiserror::Error)]
#[error(
    "the destination may have lost acknowledged rows: {0}. The drainer continues from the checkpoint that the destination has now"
)]
pub(crate) struct LostCommits(String);

impl LostCommits {
    pub(crate) fn error(reason: String) -> sqlx::Error {
        sqlx::Error::Configuration(Box::new(LostCommits(reason)))
    }

    /// Whether lost commits are the cause of `error`.
    pub(crate) fn caused(error: &sqlx::Error) -> bool {
        matches!(error, sqlx::Error::Configuration(inner) if inner.is::<LostCommits>())
    }
}
