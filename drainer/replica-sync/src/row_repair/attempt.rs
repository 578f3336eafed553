//! Repairs one batch of keys during a single replication pause.

use std::time::Duration;

use binlog_catalog::Value;
use binlog_catalog::names::QualifiedName;
use binlog_snapshot::{Repair, RepairedRows, SavedRows, Side, TablePair};
use binlog_types::CommitTs;
use binlog_upstream::Failure;
use tokio::time::{Instant, timeout};

use super::batch_failure::BatchFailure;
use crate::access::Access;
use crate::pause::{Pause, PauseOutcome};
use crate::position::{self, ExactPause};
use crate::saved;

/// How long a batch may hold the pause before its COMMIT.
const PAUSE_LIMIT: Duration = Duration::from_millis(500);
/// A batch up to this size gets a longer pause if preparing it was slow. Fewer keys would not save
/// the round trips that every batch needs.
pub(super) const SMALL_BATCH_KEYS: usize = 32;
/// The most that a small batch gets, if a row is large, a trigger slow or a server distant.
const LONGEST_PAUSE_LIMIT: Duration = Duration::from_secs(5);
/// Preparing holds TiKV's GC, so it must not wait for a locked table without end.
const PREPARE_LIMIT: Duration = Duration::from_secs(30);

/// The table that takes the old rows.
#[derive(Debug)]
pub(super) struct SavedTable {
    rows: SavedRows,
    created_at: Instant,
}

pub(super) struct Attempt<'a> {
    pub(super) access: &'a Access,
    pub(super) name: &'a QualifiedName,
    pub(super) table: &'a TablePair,
    pub(super) defined_at: CommitTs,
    pub(super) keys: &'a [Vec<Value>],
    /// How often this single key has just run out of time. Each time doubles its limit.
    pub(super) timeouts: u32,
}

struct Prepared {
    source: Side,
    repair: Repair,
    pause_limit: Duration,
}

impl Attempt<'_> {
    pub(super) async fn run(
        &self,
        saved: &mut Option<SavedTable>,
    ) -> Result<RepairedRows, BatchFailure> {
        let mut prepared = self.prepare().await?;
        self.update_saved_table(&mut prepared.repair, saved).await?;
        let saved = saved.as_ref().map(|table| &table.rows);
        let ExactPause { pause, versions: _versions } =
            position::pause(self.access, self.defined_at).await?;
        let limit = prepared.pause_limit;
        let written = timeout(limit, self.write(&mut prepared, &pause, saved)).await;
        let Prepared { source, repair, .. } = prepared;
        let rows = match written.unwrap_or(Err(BatchFailure::TooSlow)) {
            Ok(rows) => rows,
            Err(batch_failure) => {
                // No COMMIT was sent, so the replication can go on.
                drop(pause);
                repair.abandon().await;
                return Err(batch_failure);
            }
        };
        let saved_in = saved.map(|saved| saved.quoted_name().to_owned());
        let commit = Commit { repair, pause, table: self.name.clone(), rows, saved_in };
        // The caller may drop this future, which must not end the pause during the COMMIT.
        let committed = tokio::spawn(commit.run()).await;
        source.close().await;
        committed.map_err(|error| Failure::Permanent(error.to_string()))??;
        Ok(rows)
    }

    async fn prepare(&self) -> Result<Prepared, BatchFailure> {
        let Attempt { access, table, keys, .. } = *self;
        self.expect_permission()?;
        let versions = position::reach(access, self.defined_at).await?;
        let mut source = Side::Server(access.reader().await?);
        let started_at = Instant::now();
        self.pin(&mut source, versions.at()).await?;
        let preparing = Repair::prepare(&access.destination, table, &mut source, keys);
        let repair = timeout(PREPARE_LIMIT, preparing).await.map_err(|_| BatchFailure::TooSlow)?;
        let pause_limit = self.pause_limit(started_at.elapsed());
        // A DDL of the stream may have changed the destination's table meanwhile.
        position::expect_unchanged(&access.context, self.name, self.defined_at)?;
        Ok(Prepared { source, repair: repair?, pause_limit })
    }

    fn pause_limit(&self, preparing_time: Duration) -> Duration {
        if self.keys.len() > SMALL_BATCH_KEYS {
            return PAUSE_LIMIT;
        }
        let first_limit = PAUSE_LIMIT.max(preparing_time * 3);
        LONGEST_PAUSE_LIMIT.min(first_limit * 2_u32.saturating_pow(self.timeouts))
    }

    async fn update_saved_table(
        &self,
        repair: &mut Repair,
        table: &mut Option<SavedTable>,
    ) -> Result<(), BatchFailure> {
        let filling_time = saved::filling_time(self.access.settings.repair_keep);
        if let Some(SavedTable { rows, created_at }) = table
            && (created_at.elapsed() > filling_time || !repair.can_save_in(rows).await?)
        {
            *table = None;
        }
        if table.is_none() && repair.replaces_rows() {
            let created_at = Instant::now();
            let name =
                saved::rows_name(&QualifiedName::of(&self.table.target), self.access.now().await?);
            let schema = &self.access.context.settings.sink.checkpoint_schema;
            let rows = repair.create_saved_rows(schema, &name).await?;
            tracing::info!(table = %self.name, saved_in = %rows.quoted_name(), "saving old rows");
            *table = Some(SavedTable { rows, created_at });
        }
        Ok(())
    }

    async fn write(
        &self,
        Prepared { source, repair, .. }: &mut Prepared,
        pause: &Pause,
        saved: Option<&SavedRows>,
    ) -> Result<RepairedRows, BatchFailure> {
        self.expect_permission()?;
        self.pin(source, pause.position).await?;
        let written = repair.write(source, pause.position, pause.writer.as_deref(), saved).await;
        written.map_err(BatchFailure::from_write_error)
    }

    fn expect_permission(&self) -> Result<(), BatchFailure> {
        self.access.check_may_change(self.name)?;
        let target = &self.table.target;
        if self.access.doubts.is_quarantined(&target.schema, &target.table.name) {
            return Err(BatchFailure::NeedsCopy("it is set aside".to_owned()));
        }
        Ok(())
    }

    async fn pin(&self, source: &mut Side, at: CommitTs) -> Result<(), Failure> {
        let Side::Server(reader) = source else { unreachable!("the upstream is a TiDB") };
        position::pin(self.access, reader, &self.table.source, self.defined_at, at).await?;
        binlog_upstream::expect_no_ddl(reader, &[&self.table.source]).await
    }
}

/// A transaction whose rows were read back, with the pause that it must not outlast.
struct Commit {
    repair: Repair,
    pause: Pause,
    table: QualifiedName,
    rows: RepairedRows,
    saved_in: Option<String>,
}

impl Commit {
    async fn run(self) -> Result<(), Failure> {
        let Commit { mut repair, pause, table, rows, saved_in } = self;
        let as_of = pause.position;
        let saved_in = saved_in.map(tracing::field::display);
        pause.set_outcome(PauseOutcome::Unknown);
        let committed = repair.commit().await;
        if let Err(error) = &committed {
            tracing::warn!(%table, %error, saved_in, "a repair may or may not have committed");
            repair.wait_for_end(pause.writer.as_deref()).await?;
        } else if rows.total() > 0 {
            let RepairedRows { inserted, updated, deleted } = rows;
            tracing::info!(
                %table, %as_of, inserted, updated, deleted, saved_in,
                "rows are repaired"
            );
        }
        pause.set_outcome(PauseOutcome::Untouched);
        drop(pause);
        repair.close().await;
        Ok(committed?)
    }
}
