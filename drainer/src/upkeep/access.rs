//! How copies and comparisons reach the source, the destination and the running replication.

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::TableRef;
use binlog_catalog::meta::JobStep;
use binlog_cluster::PdClient;
use binlog_database::{Destination, Session};
use binlog_sink::{Doubts, RecycleBin, SinkOptions};
use binlog_snapshot::{Fill, KeptVersions, SnapshotReader};
use binlog_types::{CommitTs, DoubtCause, Ts};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::failure::Failure;
use super::schema::Schema;
use crate::context::Context;
use crate::destination::Output;
use crate::name::Name;
use crate::pause::Pause;
use crate::source_settings::SourceSettings;

/// How long TiKV keeps a snapshot for a drainer that has stopped.
const HOLD_FOR: Duration = Duration::from_secs(3600);
/// How long to wait for a replication that does not move.
const MAX_STANDSTILL: Duration = Duration::from_secs(120);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The connections that write a copy beside the replication.
pub(super) const SIDE_WRITERS: usize = 2;

#[derive(Debug)]
pub(super) struct Access {
    pub(super) context: Arc<Context>,
    pub(super) settings: SourceSettings,
    pub(super) destination: Destination,
    pub(super) doubts: Doubts,
    pd: PdClient,
    hold: Mutex<Option<KeptVersions>>,
}

impl Access {
    /// `None`: there is no `-source`.
    pub(super) fn of(context: &Arc<Context>) -> Option<Self> {
        let Output::Database(destination) = &context.settings.destination else { return None };
        Some(Access {
            context: Arc::clone(context),
            settings: context.settings.source.clone()?,
            destination: Destination::clone(destination),
            doubts: context.doubts.get().cloned().unwrap_or_default(),
            pd: context.cluster.pd.clone()?,
            hold: Mutex::default(),
        })
    }

    pub(super) async fn now(&self) -> Result<CommitTs, Failure> {
        Ok(self.pd.ts().await?.into())
    }

    pub(super) async fn schema(&self, at: CommitTs) -> Result<Schema, Failure> {
        Box::pin(Schema::read(&self.pd, &self.context.settings, at)).await
    }

    /// Connects to the source, and checks that it is the pumps' cluster.
    pub(super) async fn reader(&self) -> Result<SnapshotReader, Failure> {
        let (server, cluster) = (&self.settings.server, &self.context.cluster);
        let mut reader = Box::pin(SnapshotReader::connect(server)).await?;
        let is_ours = match reader.cluster_id().await {
            Some(id) => id == cluster.id.0,
            None if !reader.is_tidb() => false,
            None => {
                let ids = reader.server_ids().await;
                if ids.is_empty() {
                    return Err(Failure::Passing(format!(
                        "-source {server} does not say to which cluster it belongs"
                    )));
                }
                cluster.registry.tidb_servers().await?.iter().any(|ours| ids.contains(&ours.ddl_id))
            }
        };
        is_ours.then_some(reader).ok_or_else(|| {
            Failure::Lasting(format!("-source {server} is no TiDB of cluster {}, whose binlogs the pumps have. Check -source and -pd-urls", cluster.id))
        })
    }

    pub(super) async fn reader_at(&self, at: CommitTs) -> Result<SnapshotReader, Failure> {
        let mut reader = self.reader().await?;
        reader.read_at(at).await?.then_some(reader).ok_or_else(Failure::collected)
    }

    fn service(&self) -> String {
        format!("drainer-{}", self.context.node.id())
    }

    /// Holds TiKV's GC at `wanted`, or as early as it still can. Returns that moment.
    pub(super) async fn hold(&self, wanted: CommitTs) -> Result<CommitTs, Failure> {
        let (hold, kept) =
            KeptVersions::since(self.pd.clone(), self.service(), wanted.ts(), HOLD_FOR).await?;
        *self.hold.lock() = Some(hold);
        Ok(kept.into())
    }

    /// Lets TiKV's GC go on, also if an earlier run has held it.
    pub(super) async fn release(&self) {
        *self.hold.lock() = None;
        if let Err(error) = self.pd.update_service_safe_point(&self.service(), Duration::ZERO, Ts::ZERO).await
        {
            tracing::warn!(%error, "cannot release TiKV's GC; the hold ends by itself within an hour");
        }
    }

    pub(super) async fn session(&self) -> Result<Session, Failure> {
        Ok(Box::pin(Session::open(&self.destination)).await?)
    }

    /// The options of a sink beside that of the replication.
    pub(super) fn sink_options(&self) -> SinkOptions {
        let Context { settings, cluster, .. } = &*self.context;
        SinkOptions {
            workers: SIDE_WRITERS,
            keep_checkpoint: false,
            checkpoint_destination: None,
            recycle_bin: RecycleBin::Off,
            change_filter: None,
            ..settings.sink_options(cluster.id, cluster.compares_bytes)
        }
    }

    pub(super) fn fill(&self, snapshot: CommitTs) -> Fill {
        let settings = &self.context.settings;
        Fill {
            source: self.settings.server.clone(),
            snapshot,
            destination: self.destination.clone(),
            own_schema: settings.checkpoint_schema.clone(),
            writers: settings.workers,
            shares_destination: false,
            skip_missing_columns: settings.skip_missing_columns,
            rows: Arc::default(),
        }
    }

    /// Waits until the destination has everything through `position`.
    pub(super) async fn reach(&self, position: CommitTs) -> Result<(), Failure> {
        let (mut last, mut moved_at) = (self.context.applied_through(), Instant::now());
        while last < position {
            sleep(POLL_INTERVAL).await;
            if self.context.applied_through() > last {
                (last, moved_at) = (self.context.applied_through(), Instant::now());
            } else if moved_at.elapsed() > MAX_STANDSTILL {
                return Err(Failure::Passing(format!(
                    "the replication waits for {}",
                    self.context.waits_for()
                )));
            }
        }
        Ok(())
    }

    /// Holds the replication. The caller must first [reach](Access::reach) a timestamp that it has taken in this run,
    /// because a killed run may have applied changes above its checkpoint.
    pub(super) async fn pause(&self) -> Pause {
        let (request, pause) = oneshot::channel();
        drop(self.context.pauses.send(request).await);
        match pause.await {
            Ok(pause) => pause,
            // The drainer stops, and ends this task.
            Err(_) => std::future::pending().await,
        }
    }

    /// Says why a table may differ on purpose.
    pub(super) fn purpose(&self, name: &Name) -> Option<&'static str> {
        let target = self.context.settings.routes.target(name);
        if self.settings.has_own_definitions {
            Some("sync-ddl or sync-mode leaves its definition to you")
        } else if self.context.settings.event_filter.event_rules.concern(&name.database, &name.table) {
            Some("an event rule leaves out some of its changes")
        } else {
            let is_skipped =
                self.doubts.list().iter().any(|doubt| doubt.cause == DoubtCause::Skip && target.is_in(doubt));
            is_skipped.then_some("an operator has skipped a change")
        }
    }
}

/// Fails if a DDL was running on one of the tables at the reader's moment. TiDB then shows a change that has no
/// commit_ts yet. A job keeps its row in `mysql.tidb_ddl_job` until after that commit.
pub(super) async fn expect_no_ddl(reader: &mut SnapshotReader, tables: &[&TableRef]) -> Result<(), Failure> {
    for json in reader.running_ddl_jobs().await? {
        let job = JobStep::parse(json.into()).ok();
        if let Some(table) =
            tables.iter().find(|table| job.as_ref().is_none_or(|job| job.may_have_changed(table)))
        {
            return Err(Failure::Passing(format!("a DDL is changing {}", Name::of(table))));
        }
    }
    Ok(())
}
