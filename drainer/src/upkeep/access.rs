//! How copies and comparisons reach the source, the destination and the running replication.

use std::sync::Arc;
use std::time::Duration;

use binlog_database::{Destination, Session};
use binlog_sink::{Doubts, RecycleBin, SinkOptions};
use binlog_snapshot::Fill;
use binlog_types::{CommitTs, DoubtCause};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::context::Context;
use crate::pause::Pause;
use crate::selection::table_name::Name;
use crate::settings::destination::Output;
use crate::source::Source;
use crate::source::failure::Failure;

/// How long to wait while the replication makes no progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The number of connections that write a copy while the replication runs.
pub(super) const SIDE_WRITERS: usize = 2;

#[derive(Debug)]
pub(super) struct Access {
    source: Source,
    pub(super) destination: Destination,
    pub(super) doubts: Doubts,
}

impl std::ops::Deref for Access {
    type Target = Source;

    fn deref(&self) -> &Source {
        &self.source
    }
}

impl Access {
    /// Creates the access. Returns `None` without `-source`, or if the destination is no database.
    pub(super) fn of(context: &Arc<Context>) -> Option<Self> {
        let Output::Database(destination) = &context.settings.destination else { return None };
        Some(Access {
            source: Source::of(context)?,
            destination: Destination::clone(destination),
            doubts: context.doubts.get().cloned().unwrap_or_default(),
        })
    }

    pub(super) async fn session(&self) -> Result<Session, Failure> {
        Ok(Box::pin(Session::open(&self.destination)).await?)
    }

    /// Returns the options for a second sink, which leaves the checkpoint to the replication's
    /// sink.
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

    /// Returns the default settings for a fill at `snapshot`.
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
    pub(super) async fn wait_until_applied(&self, position: CommitTs) -> Result<(), Failure> {
        let mut last = self.context.applied_through();
        let mut moved_at = Instant::now();
        while last < position {
            sleep(POLL_INTERVAL).await;
            if self.context.applied_through() > last {
                last = self.context.applied_through();
                moved_at = Instant::now();
            } else if moved_at.elapsed() > STALL_TIMEOUT {
                return Err(Failure::Transient(format!(
                    "the replication waits for {}",
                    self.context.waits_for()
                )));
            }
        }
        Ok(())
    }

    /// Pauses the replication until the result is dropped.
    ///
    /// First call [`Access::wait_until_applied`] with a timestamp taken in this run. Before that
    /// point, the destination may be ahead of the pause's position, because a killed run may have
    /// applied changes above its checkpoint.
    pub(super) async fn pause(&self) -> Pause {
        let (request, pause) = oneshot::channel();
        drop(self.context.pauses.send(request).await);
        match pause.await {
            Ok(pause) => pause,
            // The drainer is stopping, and will abort this task.
            Err(_) => std::future::pending().await,
        }
    }

    /// Returns why a table may differ from the source on purpose, or `None` if it should be equal.
    pub(super) fn reason_to_differ(&self, name: &Name) -> Option<&'static str> {
        let target = self.context.settings.routes.target(name);
        let rules = &self.context.settings.event_filter.event_rules;
        if self.settings.has_own_definitions {
            Some("sync-ddl or sync-mode leaves its definition to you")
        } else if rules.may_skip_events_of(&name.database, &name.table) {
            Some("an event rule leaves out some of its changes")
        } else {
            let is_skipped = self
                .doubts
                .list()
                .iter()
                .any(|doubt| doubt.cause == DoubtCause::Skip && target.is_affected_by(doubt));
            is_skipped.then_some("an operator has skipped a change")
        }
    }
}
