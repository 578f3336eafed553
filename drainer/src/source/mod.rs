//! Reads snapshots of the TiDB that `-source` names, for `upkeep` and `mysql_server`.
//!
//! [`Source`] opens the connections, and holds TiKV's GC at a snapshot. `schema` reads the table
//! definitions of a snapshot from TiKV. `failure` classifies errors by how the work can continue.

pub(crate) mod failure;
pub(crate) mod schema;

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::TableRef;
use binlog_catalog::meta::JobStep;
use binlog_cluster::PdClient;
use binlog_snapshot::{KeptVersions, SnapshotReader};
use binlog_types::{CommitTs, Ts};
use parking_lot::Mutex;

use self::failure::Failure;
use self::schema::Schema;
use crate::context::Context;
use crate::selection::table_name::Name;
use crate::settings::source::SourceSettings;

/// How long TiKV's GC stays held after the drainer has stopped.
const HOLD_FOR: Duration = Duration::from_secs(3600);

#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) context: Arc<Context>,
    pub(crate) settings: SourceSettings,
    pd: PdClient,
    hold: Mutex<Option<KeptVersions>>,
}

impl Source {
    /// Returns the drainer's source, or `None` if there is no `-source`.
    pub(crate) fn of(context: &Arc<Context>) -> Option<Self> {
        let settings = context.settings.source.clone()?;
        let pd = context.cluster.pd.clone()?;
        Some(Source { context: Arc::clone(context), settings, pd, hold: Mutex::default() })
    }

    pub(crate) async fn now(&self) -> Result<CommitTs, Failure> {
        Ok(self.pd.ts().await?.into())
    }

    pub(crate) async fn schema(&self, at: CommitTs) -> Result<Schema, Failure> {
        Box::pin(Schema::read(&self.pd, &self.context.settings, at)).await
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

    fn gc_service_name(&self) -> String {
        format!("drainer-{}", self.context.node.id())
    }

    /// Holds TiKV's GC at `wanted`, in place of any earlier hold. Returns where GC is held, which
    /// is later than `wanted` if GC has already passed it.
    pub(crate) async fn hold_gc(&self, wanted: CommitTs) -> Result<CommitTs, Failure> {
        let (hold, kept) =
            KeptVersions::since(self.pd.clone(), self.gc_service_name(), wanted.ts(), HOLD_FOR)
                .await?;
        *self.hold.lock() = Some(hold);
        Ok(kept.into())
    }

    /// Releases the hold on TiKV's GC, including one that an earlier run has left.
    pub(crate) async fn release_gc(&self) {
        *self.hold.lock() = None;
        if let Err(error) = self
            .pd
            .update_service_safe_point(&self.gc_service_name(), Duration::ZERO, Ts::ZERO)
            .await
        {
            tracing::warn!(%error, "cannot release TiKV's GC; the hold ends by itself within an \
                hour");
        }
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
            return Err(Failure::Transient(format!("a DDL is changing {}", Name::of(table))));
        }
    }
    Ok(())
}
