//! `binlog-tools workload`: writes random transactions to the pumps of a cluster without TiDB.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use binlog_cluster::EmbeddedCluster;
use binlog_workload::{Limit, Options, Workload};
use serde::Deserialize;

use crate::stdout;

/// The options of `binlog-tools workload`.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct WorkloadOptions {
    /// The directory of the cluster.
    #[serde(default)]
    pub cluster_dir: PathBuf,
    /// The database to create and write to.
    #[serde(rename = "db")]
    pub database: String,
    /// How long to write, in seconds.
    pub seconds: u64,
    /// Concurrent clients.
    pub sessions: usize,
    /// The seed of the transactions.
    pub seed: u64,
}

/// Creates the database and writes to it, as TiDB would.
///
/// # Errors
/// If a pump cannot be reached or refuses a binlog.
pub async fn run(options: &WorkloadOptions) -> anyhow::Result<()> {
    let cluster = EmbeddedCluster::open(&options.cluster_dir)
        .with_context(|| format!("open the cluster in {}", options.cluster_dir.display()))?;
    let settings =
        Options { seed: options.seed, database: options.database.clone(), ..Options::default() };
    let mut workload = Workload::connect(&cluster, settings).await?;
    workload.create_schema().await?;
    let limit = Limit::Time(Duration::from_secs(options.seconds));
    let done = workload.run(options.sessions, limit, |_| {}).await?;
    stdout::print(&format!(
        "{} transactions committed, {} rows changed\n",
        done.committed, done.rows
    ))
}
