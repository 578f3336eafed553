//! Gives table copies and consistency checks access to the upstream, the downstream and the running
//! replication.

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::names::QualifiedName;
use binlog_sink::{Doubts, RecycleBin, SinkOptions};
use binlog_snapshot::{Fill, Pace};
use binlog_sql_client::{Destination, Session};
use binlog_types::{CommitTs, Doubt, DoubtCause};
use binlog_upstream::{Failure, Schema, Source};
use tokio::time::{Instant, sleep};

use super::schema_cache::SchemaCache;
use super::settings::SourceSettings;
use crate::context::Context;
use crate::pause::{Pause, Sharing};

/// How long to wait while the replication makes no progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The number of connections that write a copy while the replication runs.
pub(super) const SIDE_WRITERS: usize = 2;
/// Copies and comparisons give way while the replication is further behind than this. It is twice
/// the usual interval of a pump's fake binlogs.
const MAX_LAG: Duration = Duration::from_secs(6);
/// An import has ended if no pump has reported it for this long. Pumps report a running import
/// every two seconds.
const IMPORT_SILENCE: Duration = Duration::from_secs(30);

pub(super) fn time_between(earlier: CommitTs, later: CommitTs) -> Duration {
    Duration::from_millis(later.ts().physical().saturating_sub(earlier.ts().physical()))
}

#[derive(Debug)]
pub(super) struct Access {
    source: Source,
    pub(super) context: Arc<Context>,
    pub(super) settings: SourceSettings,
    pub(super) destination: Destination,
    pub(super) doubts: Doubts,
    /// PD's timestamp at the start of this run. No earlier run has applied a change above it.
    pub(super) started_at: CommitTs,
    pub(super) schemas: SchemaCache,
    compare_pace: Pace,
    copy_pace: Pace,
}

impl std::ops::Deref for Access {
    type Target = Source;

    fn deref(&self) -> &Source {
        &self.source
    }
}

impl Access {
    /// Creates the access. Returns `None` without `-source`.
    pub(super) async fn open(context: &Arc<Context>) -> Result<Option<Self>, Failure> {
        let Some(settings) = context.settings.source.clone() else { return Ok(None) };
        let Some(source) = context.open_source() else { return Ok(None) };
        let started_at = source.now().await?;
        context.replication.request_advance(started_at);
        let is_lagging = lag_detector(Arc::clone(context), started_at);
        let compare_pace = Pace::new(settings.compare_rate).giving_way(is_lagging);
        Ok(Some(Access {
            context: Arc::clone(context),
            destination: context.settings.destination.clone(),
            doubts: context.replication.doubts(),
            started_at,
            schemas: SchemaCache::default(),
            copy_pace: compare_pace.with_rate(settings.copy_rate),
            compare_pace,
            source,
            settings,
        }))
    }

    /// The earliest position at which new work can be exact.
    pub(super) fn position(&self) -> CommitTs {
        self.context.replication.applied_through().max(self.started_at)
    }

    /// The schema at `position`. Its field `at` may be earlier, if no DDL lies in between.
    pub(super) async fn schema_at(&self, position: CommitTs) -> Result<Arc<Schema>, Failure> {
        self.schemas.get(&self.context, &self.source, position).await
    }

    /// The pace that all comparisons share.
    pub(super) fn pace(&self) -> Pace {
        self.compare_pace.clone()
    }

    /// The pace that all copies share.
    pub(super) fn copy_pace(&self) -> Pace {
        self.copy_pace.clone()
    }

    pub(super) async fn session(&self) -> Result<Session, Failure> {
        Ok(Session::open(&self.destination).await?)
    }

    /// Returns the options for a second sink, which leaves the checkpoint to the replication's
    /// sink.
    pub(super) fn sink_options(&self) -> SinkOptions {
        SinkOptions {
            workers: SIDE_WRITERS,
            keep_transactions_whole: false,
            keep_checkpoint: false,
            checkpoint_destination: None,
            recycle_bin: RecycleBin::Off,
            change_filter: None,
            ..self.context.settings.sink.clone()
        }
    }

    /// Returns the default settings for a fill at `snapshot`.
    pub(super) fn fill(&self, snapshot: CommitTs) -> Fill {
        let settings = &self.context.settings;
        Fill {
            source: self.settings.server.clone(),
            snapshot,
            id: snapshot,
            destination: self.destination.clone(),
            own_schema: settings.sink.checkpoint_schema.clone(),
            writers: settings.sink.workers,
            shares_destination: false,
            skip_missing_columns: settings.sink.skip_missing_columns,
            rows: Arc::default(),
            pace: self.copy_pace(),
            max_bytes: None,
        }
    }

    /// Waits until the destination has everything through `position`.
    pub(super) async fn wait_until_applied(&self, position: CommitTs) -> Result<(), Failure> {
        self.context.replication.request_advance(position);
        let mut last = self.context.replication.applied_through();
        let mut moved_at = Instant::now();
        while last < position {
            sleep(POLL_INTERVAL).await;
            if self.context.replication.applied_through() > last {
                last = self.context.replication.applied_through();
                moved_at = Instant::now();
            } else if moved_at.elapsed() > STALL_TIMEOUT {
                return Err(Failure::Transient(format!(
                    "the replication waits for {}",
                    self.context.replication.waits_for()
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
        Pause::request(&self.context.pauses, Sharing::Alone).await
    }

    /// Like [`Access::pause`], but the tasks of other tables may use the same pause.
    pub(super) async fn shared_pause(&self) -> Pause {
        Pause::request(&self.context.pauses, Sharing::Shared).await
    }

    /// The suspect flags that cover a table of the source, by its name or by a wildcard.
    pub(super) fn doubts_about(&self, name: &QualifiedName) -> Vec<Doubt> {
        let target = self.context.settings.routes.target(name);
        self.doubts.about(&target.database, &target.table)
    }

    /// Adds a suspect flag for a table of the source.
    pub(super) fn add_doubt(
        &self,
        name: &QualifiedName,
        since: CommitTs,
        cause: DoubtCause,
        reason: &str,
    ) {
        let target = self.context.settings.routes.target(name);
        self.doubts.add(Doubt::new((&target.database, &target.table), since, cause, reason));
    }

    /// Whether one of `doubts` is about an import, and an import may have run shortly before
    /// `position`, or later.
    pub(super) async fn is_importing(&self, doubts: &[Doubt], position: CommitTs) -> bool {
        if doubts.iter().all(|doubt| doubt.cause != DoubtCause::Import) {
            return false;
        }
        match self.context.registry.import_last_seen().await {
            Ok(seen_at) => seen_at.is_some_and(|at| time_between(at, position) < IMPORT_SILENCE),
            Err(error) => {
                tracing::warn!(%error, "cannot tell whether an import has ended");
                true
            }
        }
    }

    /// Saves the table states. A failure stops no work, and the next call tries again.
    pub(super) fn save_states(&self) {
        if let Err(error) = self.context.tables.save() {
            tracing::warn!(%error, "cannot save the orders and results of the tables");
        }
    }
}

/// Returns a test for whether the replication lags. `now` is PD's time, from which the clock of
/// this machine may be far off.
fn lag_detector(context: Arc<Context>, now: CommitTs) -> impl Fn() -> bool {
    let skew = now.ts().physical().cast_signed() - context.clock.unix_millis().cast_signed();
    move || {
        let present = context.clock.unix_millis().saturating_add_signed(skew);
        let applied = context.replication.applied_through().ts().physical();
        Duration::from_millis(present.saturating_sub(applied)) > MAX_LAG
    }
}
