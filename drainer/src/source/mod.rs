//! Reads snapshots of the TiDB that `-source` names, for `upkeep` and `mysql_server`.
//!
//! [`Source`] opens the connections, and `gc` holds TiKV's GC at snapshots. `schema` reads the
//! table definitions of a snapshot from TiKV. `failure` classifies errors by how work can go on.

pub(crate) mod failure;
pub(crate) mod gc;
pub(crate) mod schema;

use std::sync::Arc;

use binlog_catalog::TableRef;
use binlog_catalog::internals::QualifiedName;
use binlog_catalog::meta::JobStep;
use binlog_cluster::{PdClient, TikvClient};
use binlog_snapshot::SnapshotReader;
use binlog_types::{CommitTs, SchemaVersion};

use self::failure::Failure;
use self::gc::{GcHold, GcHolds};
use self::schema::Schema;
use crate::context::Context;
use crate::settings::source::SourceSettings;

#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) context: Arc<Context>,
    pub(crate) settings: SourceSettings,
    pub(crate) gc: GcHolds,
    pd: PdClient,
    tikv: TikvClient,
}

impl Source {
    /// Returns the drainer's source, or `None` if there is no `-source`.
    pub(crate) fn of(context: &Arc<Context>) -> Option<Self> {
        let settings = context.settings.source.clone()?;
        let pd = context.cluster.pd.clone()?;
        let gc = GcHolds::new(pd.clone(), format!("drainer-{}", context.node.id()));
        let tikv = TikvClient::new(pd.clone());
        Some(Source { context: Arc::clone(context), settings, gc, pd, tikv })
    }

    pub(crate) async fn now(&self) -> Result<CommitTs, Failure> {
        Ok(self.pd.ts().await?.into())
    }

    pub(crate) async fn schema(&self, at: CommitTs) -> Result<Schema, Failure> {
        Box::pin(Schema::read(&self.tikv, &self.context.settings, at)).await
    }

    pub(crate) async fn schema_version(&self, at: CommitTs) -> Result<SchemaVersion, Failure> {
        Box::pin(Schema::version(&self.tikv, at)).await
    }

    /// Connects to the source, and checks that it is the pumps' cluster.
    pub(crate) async fn reader(&self) -> Result<SnapshotReader, Failure> {
        let server = &self.settings.server;
        let cluster = &self.context.cluster;
        let mut reader = Box::pin(SnapshotReader::connect(server)).await?;
        let is_ours = match reader.cluster_id().await {
            Some(id) => id == cluster.id.0,
            None if !reader.is_tidb() => false,
            None => {
                let ids = reader.server_ids().await;
                if ids.is_empty() {
                    return Err(Failure::Transient(format!(
                        "-source {server} does not say to which cluster it belongs"
                    )));
                }
                cluster.registry.tidb_servers().await?.iter().any(|ours| ids.contains(&ours.ddl_id))
            }
        };
        if !is_ours {
            return Err(Failure::Permanent(format!(
                "-source {server} is no TiDB of cluster {}, whose binlogs the pumps have. Check \
                 -source and -pd-urls",
                cluster.id
            )));
        }
        Ok(reader)
    }

    pub(crate) async fn reader_at(&self, at: CommitTs) -> Result<SnapshotReader, Failure> {
        let mut reader = self.reader().await?;
        if !reader.read_at(at).await? {
            return Err(Failure::snapshot_collected());
        }
        Ok(reader)
    }

    pub(crate) fn pd(&self) -> &PdClient {
        &self.pd
    }

    /// Holds TiKV's GC at a snapshot, until the result is dropped.
    pub(crate) async fn keep_versions(&self, at: CommitTs) -> Result<GcHold, Failure> {
        Ok(Box::pin(self.gc.hold(at)).await?)
    }
}

/// Fails if a DDL was running on one of `tables` at the reader's snapshot. The snapshot may then
/// show the DDL's effect, although its commit_ts is later. The check sees every such job, because a
/// job stays in `mysql.tidb_ddl_job` until after its commit.
pub(crate) async fn expect_no_ddl(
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
