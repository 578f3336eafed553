//! Detects that the downstream may have lost acknowledged writes.
//!
//! After a failover, the same address may lead to a replica that is missing the latest commits. A
//! server that has restarted may also have lost them, because it did not fsync them or was restored
//! from a disk snapshot. In either case the sink stops, because it cannot know which rows are
//! missing. A new sink resumes from the checkpoint stored on that server (see [`LostCommits`]).

use std::collections::HashMap;
use std::ops::Range;
use std::time::Duration;

use sqlx::Row as _;
use sqlx::mysql::MySqlConnection;
use tokio::time::Instant;

use crate::DbKind;
use crate::time_limit::{OPEN_TIMEOUT, with_timeout};

/// How much the computed start time of the same server may vary: servers report their uptime in
/// whole seconds.
const UPTIME_TOLERANCE: Duration = Duration::from_secs(2);

/// The name used for every server of a TiDB cluster, because they all serve the same data.
const TIDB_NAME: &str = "TiDB";

/// What a server says about itself.
#[derive(Clone, Debug)]
struct ServerState {
    /// Name of the server. For a cluster whose servers all have the same rows, the name of the
    /// cluster.
    name: String,
    is_cluster: bool,
    /// The interval in which the server started, computed from its uptime. A slow answer widens the
    /// interval. `None`: the server reports no uptime.
    started: Option<Range<Instant>>,
    /// Whether the server syncs each commit.
    syncs_commits: bool,
}

impl ServerState {
    async fn of(connection: &mut MySqlConnection) -> sqlx::Result<Self> {
        let asked_at = Instant::now();
        let mut properties: HashMap<String, String> = HashMap::new();
        for sql in [
            "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('hostname', 'port', 'server_id', \
             'server_uuid', 'group_replication_group_name', 'innodb_flush_log_at_trx_commit')",
            &format!("SELECT 'version', {}", crate::VERSION),
            "SHOW GLOBAL STATUS WHERE Variable_name IN ('Uptime', 'wsrep_cluster_state_uuid')",
        ] {
            let rows = sqlx::raw_sql(sqlx::AssertSqlSafe(sql)).fetch_all(&mut *connection);
            for row in with_timeout(Some(OPEN_TIMEOUT), rows).await? {
                let name: String = row.try_get_unchecked(0)?;
                properties.insert(name.to_ascii_lowercase(), row.try_get_unchecked(1)?);
            }
        }
        let get = |name: &str| properties.get(name).map(String::as_str).unwrap_or_default();
        let cluster_id_variables = ["wsrep_cluster_state_uuid", "group_replication_group_name"];
        let cluster_id = cluster_id_variables.into_iter().map(get).find(|value| !value.is_empty());
        let name = if DbKind::of_version(get("version")) == DbKind::TiDb {
            TIDB_NAME.to_owned()
        } else if let Some(cluster) = cluster_id {
            cluster.to_owned()
        } else {
            let host = get("hostname");
            let port = get("port");
            let id = get("server_id");
            format!("{host}:{port} (server_id {id}{})", get("server_uuid"))
        };
        let started = get("uptime").parse().ok().map(|seconds| {
            let start_from =
                |time: Instant| time.checked_sub(Duration::from_secs(seconds)).unwrap_or(time);
            start_from(asked_at)..start_from(Instant::now()) + UPTIME_TOLERANCE
        });
        let syncs_commits = !matches!(get("innodb_flush_log_at_trx_commit"), "0" | "2");
        Ok(ServerState { name, is_cluster: cluster_id.is_some(), started, syncs_commits })
    }
}

/// The server to which all connections of a sink write.
#[derive(Debug)]
pub struct ServerInstance {
    /// The server's state when the sink was opened.
    initial: ServerState,
    /// Whether a new sink can continue from a checkpoint. If not, stopping would lose all work so
    /// far. The sink then trusts a restarted server, provided that it syncs each commit.
    has_checkpoint: bool,
}

impl ServerInstance {
    /// Queries the server's identity. `has_checkpoint` means that the caller can resume from a
    /// checkpoint after an error.
    pub async fn of(connection: &mut MySqlConnection, has_checkpoint: bool) -> sqlx::Result<Self> {
        Ok(ServerInstance { initial: ServerState::of(connection).await?, has_checkpoint })
    }

    /// Whether other servers write the same data.
    pub(crate) fn has_peers(&self) -> bool {
        self.initial.is_cluster || self.initial.name == TIDB_NAME
    }

    /// Checks that a new connection leads to a server that has all acknowledged rows. The sink must
    /// not write to a server that has lost rows: a row progress or an intent there would claim that
    /// those rows are applied.
    pub(crate) async fn check(&self, connection: &mut MySqlConnection) -> sqlx::Result<()> {
        let initial = &self.initial;
        let current = ServerState::of(connection).await?;
        if current.name != initial.name {
            return Err(LostCommits::error(format!(
                "{} was replaced by {}",
                initial.name, current.name
            )));
        }
        // An earlier start means another server with the same name. In a cluster, that is normal.
        let starts = initial.started.as_ref().zip(current.started.as_ref());
        let has_restarted = starts.is_some_and(|(then, now)| {
            now.start > then.end || (now.end < then.start && !current.is_cluster)
        });
        let syncs_commits = initial.syncs_commits && current.syncs_commits;
        let is_trusted = current.name == TIDB_NAME
            || (syncs_commits && (current.is_cluster || !self.has_checkpoint));
        if has_restarted && !is_trusted {
            return Err(LostCommits::error(format!("{} has restarted", initial.name)));
        }
        Ok(())
    }
}

/// The server may have lost acknowledged rows.
#[derive(Debug, thiserror::Error)]
#[error(
    "the downstream may have lost acknowledged rows: {0}. The next start continues from the \
     checkpoint that the downstream has now"
)]
pub struct LostCommits(String);

impl LostCommits {
    /// Wraps the reason in an error that is not retried.
    pub fn error(reason: String) -> sqlx::Error {
        sqlx::Error::Configuration(Box::new(LostCommits(reason)))
    }

    /// Whether lost commits are the cause of `error`.
    pub fn caused(error: &sqlx::Error) -> bool {
        matches!(error, sqlx::Error::Configuration(inner) if inner.is::<LostCommits>())
    }
}
