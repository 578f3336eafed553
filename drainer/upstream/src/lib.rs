//! Reads snapshots of the upstream TiDB (`-source`), for replica maintenance and the drainer's
//! MySQL port.
//!
//! This crate is internal: its items may change in any release.
//!
//! A snapshot is readable only until TiKV's GC passes it, so its readers must hold back GC.
//! [`Source`] opens the connections, and `gc` maintains one service safe point for all of them.
//! `schema` reads a snapshot's table definitions from TiKV. `failure` classifies errors by how the
//! work can continue.

mod failure;
mod gc;
mod leases;
mod schema;

use binlog_catalog::meta::JobStep;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::{TableFilter, TableRef};
use binlog_cluster::{PdClient, Registry, TikvClient};
use binlog_snapshot::SnapshotReader;
use binlog_sql_client::MySqlDestination;
use binlog_types::{CommitTs, NodeId, SchemaVersion};

use self::gc::GcHolds;

pub use failure::Failure;
pub use gc::GcHold;
pub use leases::{Lease, Leases};
pub use schema::{Schema, stores_rows, unknown_table};

/// How a drainer connects to the upstream, and which tables it reads there.
#[derive(Clone, Debug)]
pub struct SourceOptions {
    /// The TiDB server and its account.
    pub server: MySqlDestination,
    /// The PD of the pumps' cluster.
    pub pd: PdClient,
    /// Lists the TiDB servers of that cluster.
    pub registry: Registry,
    /// The drainer's node ID, which names its GC service safe point.
    pub node: NodeId,
    /// The replicated tables.
    pub table_filter: TableFilter,
    /// The database of the drainer's checkpoint, which is never copied.
    pub checkpoint_schema: String,
}

/// The upstream cluster, for readers of snapshots.
#[derive(Debug)]
pub struct Source {
    /// The holds of all readers on TiKV's GC.
    pub gc: GcHolds,
    options: SourceOptions,
    tikv: TikvClient,
}

impl Source {
    /// Opens no connection yet.
    pub fn new(options: SourceOptions) -> Self {
        let gc = GcHolds::new(options.pd.clone(), format!("drainer-{}", options.node));
        let tikv = TikvClient::new(options.pd.clone());
        Source { gc, options, tikv }
    }

    /// The TiDB server and its account.
    pub fn server(&self) -> &MySqlDestination {
        &self.options.server
    }

    /// A timestamp above all commits so far.
    pub async fn now(&self) -> Result<CommitTs, Failure> {
        Ok(self.options.pd.ts().await?.into())
    }

    /// Reads the replicated databases and tables of a snapshot.
    pub async fn schema(&self, at: CommitTs) -> Result<Schema, Failure> {
        let SourceOptions { table_filter, checkpoint_schema, .. } = &self.options;
        Schema::read(&self.tikv, table_filter, checkpoint_schema, at).await
    }

    /// Reads only the version of that schema.
    pub async fn schema_version(&self, at: CommitTs) -> Result<SchemaVersion, Failure> {
        Schema::version(&self.tikv, at).await
    }

    /// Connects to the upstream, and checks that it is the pumps' cluster.
    pub async fn reader(&self) -> Result<SnapshotReader, Failure> {
        let SourceOptions { server, pd, registry, .. } = &self.options;
        let mut reader = SnapshotReader::connect(server).await?;
        let is_ours = match reader.cluster_id().await {
            Some(id) => id == pd.cluster_id().0,
            None if !reader.is_tidb() => false,
            None => {
                let ids = reader.server_ids().await;
                if ids.is_empty() {
                    return Err(Failure::Transient(format!(
                        "-source {server} does not say to which cluster it belongs"
                    )));
                }
                registry.tidb_servers().await?.iter().any(|ours| ids.contains(&ours.ddl_id))
            }
        };
        if !is_ours {
            return Err(Failure::Permanent(format!(
                "-source {server} is no TiDB of cluster {}, whose binlogs the pumps have. Check \
                 -source and -pd-urls",
                pd.cluster_id()
            )));
        }
        Ok(reader)
    }

    /// Like [`Source::reader`], pinned to a snapshot. Fails if GC has passed it.
    pub async fn reader_at(&self, at: CommitTs) -> Result<SnapshotReader, Failure> {
        let mut reader = self.reader().await?;
        if !reader.read_at(at).await? {
            return Err(Failure::snapshot_collected());
        }
        Ok(reader)
    }

    /// The cluster's PD.
    pub fn pd(&self) -> &PdClient {
        &self.options.pd
    }

    /// Holds back TiKV's GC at a snapshot, until the result is dropped.
    pub async fn keep_versions(&self, at: CommitTs) -> Result<GcHold, Failure> {
        Ok(self.gc.hold(at).await?)
    }
}

/// Fails if a DDL was running on one of `tables` at the reader's snapshot. The snapshot may then
/// show the DDL's effect, although its commit_ts is later. The check sees every such job, because a
/// job stays in `mysql.tidb_ddl_job` until after its commit.
pub async fn expect_no_ddl(
    reader: &mut SnapshotReader,
    tables: &[&TableRef],
) -> Result<(), Failure> {
    for json in reader.running_ddl_jobs().await? {
        let job = JobStep::parse(json.into()).ok();
        // A job that cannot be parsed may concern any table.
        if let Some(table) =
            tables.iter().find(|table| job.as_ref().is_none_or(|job| job.may_have_changed(table)))
        {
            return Err(Failure::Transient(format!(
                "a DDL is changing {}",
                QualifiedName::of(table)
            )));
        }
    }
    Ok(())
}
