//! The table being checked in one attempt, and its access to the shared snapshots.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use binlog_catalog::names::QualifiedName;
use binlog_sink::misplaced_row_queries;
use binlog_snapshot::{Comparison, Side, TablePair};
use binlog_types::CommitTs;
use binlog_upstream::{Failure, expect_no_ddl};
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tokio::time::{Instant, sleep};

use super::snapshots::{Lane, Since, Snapshots};
use super::verdict::Interruption;
use crate::access::Access;
use crate::position;
use crate::progress::{Progress, report_activity};

/// A table that is compared within this time needs no estimate of its size.
const SHOW_AFTER: Duration = Duration::from_millis(200);

pub(super) struct ComparedTable<'a> {
    pub(super) access: &'a Arc<Access>,
    pub(super) snapshots: &'a Snapshots,
    pub(super) name: &'a QualifiedName,
    pub(super) table: TablePair,
    /// The position of the definition. No lane of this attempt has an earlier one.
    pub(super) defined_at: CommitTs,
    /// The finished work, for the status.
    pub(super) rows: AtomicU64,
    since: Since,
    /// The last position at which no DDL job was changing the table. Many ranges share it.
    exact_at: Mutex<Option<CommitTs>>,

    expected_rows: OnceCell<u64>,
}

impl<'a> ComparedTable<'a> {
    /// Reads the table's definition at `earliest` or later.
    pub(super) async fn find(
        access: &'a Arc<Access>,
        snapshots: &'a Snapshots,
        name: &'a QualifiedName,
        earliest: CommitTs,
    ) -> Result<Self, Interruption> {
        let changed_at = access
            .context
            .tables
            .with(name, |state| state.changed_at.max(state.copied_as_of.unwrap_or_default()));
        let position = earliest.max(changed_at.unwrap_or_default());
        let since = Since { position, time: Instant::now() };
        // Wait without a lane, so that other tables can go on.
        access.wait_until_applied(position).await?;
        let lane = snapshots.lane(access, name, since).await?;
        let defined_at = lane.position();
        lane.give_back().await?;
        let schema = access.schema_at(defined_at).await?;
        Ok(ComparedTable {
            access,
            snapshots,
            name,
            table: access
                .context
                .settings
                .routes
                .pair(schema.table(name)?)
                .map_err(Failure::from)?,
            defined_at,
            rows: AtomicU64::new(0),
            since,
            exact_at: Mutex::default(),
            expected_rows: OnceCell::new(),
        })
    }

    /// Borrows a lane whose position is exact for this table.
    pub(super) async fn lane(&self) -> Result<Lane, Interruption> {
        let mut lane = self.snapshots.lane(self.access, self.name, self.since).await?;
        let at = lane.position();
        let deadline = lane.deadline();
        if let Side::Server(reader) = &mut lane.sides.source {
            let pin = position::pin(self.access, reader, &self.table.source, self.defined_at, at);
            deadline.limit(pin).await?;
            if *self.exact_at.lock() != Some(at) {
                deadline.limit(expect_no_ddl(reader, &[&self.table.source])).await?;
                *self.exact_at.lock() = Some(at);
            }
        }
        Ok(lane)
    }

    pub(super) async fn plan(&self) -> Result<Comparison, Interruption> {
        let target = &self.table.target;
        let is_misplaced =
            self.access.doubts.may_have_misplaced_rows(&target.schema, &target.table.name)
                || self.finds_misplaced_rows().await?;
        let mut lane = self.lane().await?;
        let deadline = lane.deadline();
        let plan = Comparison::plan(&self.table, &mut lane.sides.replica, is_misplaced);
        let comparison = deadline.limit(plan).await?;
        lane.give_back().await?;
        Ok(comparison)
    }

    /// Searches the source, because an exchange before the drainer began has left no suspect flag.
    /// That takes too long for a lane. A comparison that resumes has searched already.
    async fn finds_misplaced_rows(&self) -> Result<bool, Failure> {
        let queries = misplaced_row_queries(&self.table.source);
        let resumes = self.access.context.tables.with(self.name, |state| state.progress.is_some());
        if queries.is_empty() || resumes == Some(true) {
            return Ok(false);
        }
        let versions = position::reach(self.access, self.defined_at).await?;
        let mut reader = self.access.reader_at(versions.at()).await?;
        reader.set_if_known("tidb_distsql_scan_concurrency = 1").await?;
        let mut may_have_some = false;
        for query in queries {
            may_have_some = match reader.fetch(&query).await.map_err(Failure::from) {
                // Sums are right either way.
                Err(Failure::Permanent(why)) => {
                    tracing::warn!(table = %self.name, why, "cannot search for misplaced rows");
                    true
                }
                rows => !rows?.is_empty(),
            };
            if may_have_some {
                break;
            }
        }
        reader.close().await;
        Ok(may_have_some)
    }

    /// Call this after a read, too: MySQL's snapshots do not hide a later DDL.
    pub(super) fn expect_unchanged(&self) -> Result<(), Failure> {
        position::expect_unchanged(&self.access.context, self.name, self.defined_at)
    }

    /// Returns TiDB's estimate of the number of rows.
    pub(super) async fn expected_rows(&self) -> Result<u64, Failure> {
        let ask = || async {
            let source = &self.table.source;
            let mut reader = self.access.reader().await?;
            let size = reader.table_size(&source.schema, &source.table.name).await?;
            reader.close().await;
            Ok(size.rows)
        };
        self.expected_rows.get_or_try_init(ask).await.copied()
    }

    /// Shows the progress in the status and in the log. Ends only with a failure, such as a DDL.
    pub(super) async fn show_progress<T>(&self) -> Result<T, Failure> {
        sleep(SHOW_AFTER).await;
        let title = format!("comparing {}", self.name);
        let expected_rows = self.expected_rows().await?;
        let progress = Progress { title, rows: &self.rows, expected_rows };
        let show = |text| report_activity(&self.access.context, self.name, self.defined_at, text);
        progress.watch(std::future::pending::<Result<T, Failure>>(), show).await
    }
}
