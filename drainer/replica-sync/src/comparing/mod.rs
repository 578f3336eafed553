//! Runs a consistency check: compares a table upstream and downstream while both sides are being
//! written. See docs/design/comparing.md.
//!
//! Both sides must be read at the same position. A row that is equal at one position stays equal
//! under replication, so each range can be checked in a different short-lived snapshot.
//!
//! - `snapshots` lends connections at an exact position to `compared_table`, which represents the
//!   table being checked. `idle_readers` keeps the upstream connections open across snapshots.
//! - `pipeline` checks the ranges, and `totals` repairs the differences and saves the findings.
//! - `whole_table` checks a table that cannot be split into ranges.
//! - `verdict` defines the results.

mod compared_table;
mod idle_readers;
mod pipeline;
mod snapshots;
mod totals;
mod verdict;
mod whole_table;

use std::sync::Arc;
use std::time::Duration;

use binlog_snapshot::Comparison;
use binlog_types::{Backoff, CommitTs};
use tokio::time::sleep;

use self::compared_table::ComparedTable;
pub(super) use self::snapshots::Snapshots;
use self::totals::RangeTotals;
use self::verdict::Interruption;
pub(super) use self::verdict::{Outcome, Verdict};
use binlog_catalog::names::QualifiedName;
use binlog_upstream::Failure;

use super::access::Access;
use super::row_repair::RowRepair;
use super::{position, views};
use crate::table_states::CompareRequest;

/// A comparison fails after this many attempts that come no further than an earlier one.
const MAX_ATTEMPTS: u32 = 5;
/// The limit if the comparison has given way, or if an outage would cost it its finished ranges.
const MAX_PATIENT_ATTEMPTS: u32 = 60;

/// Compares a table or a view, and repairs single rows if the request says so. The future may be
/// dropped at any time: the next call resumes after the saved ranges.
pub(super) async fn run(
    access: &Arc<Access>,
    snapshots: &Snapshots,
    name: &QualifiedName,
    request: CompareRequest,
) -> Result<Verdict, Failure> {
    let mut repair = RowRepair::new(access, name);
    let mut attempts = Attempts::after(0);
    loop {
        let why = match attempt(access, snapshots, name, request, &mut repair).await {
            Ok(verdict) => return Ok(verdict),
            Err(why) => why,
        };
        let rows = access.context.tables.with(name, |state| Some(state.progress.as_ref()?.rows()));
        let text = why.to_string();
        let rest = attempts.count(why, rows.flatten().unwrap_or(0))?;
        tracing::info!(table = %name, why = text, "trying the comparison again");
        let activity = format!("comparing {name}: attempt {} failed: {text}", attempts.failed);
        access.context.tables.with(name, |state| state.activity = Some(activity));
        sleep(rest).await;
        snapshots.outdate(name);
    }
}

/// The failed attempts since the comparison last came further.
struct Attempts {
    furthest_rows: u64,
    failed: u32,
    backoff: Backoff,
}

impl Attempts {
    fn after(furthest_rows: u64) -> Self {
        let backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(5));
        Attempts { furthest_rows, failed: 0, backoff }
    }

    /// Counts a failed attempt. Returns the time until the next one, or the final failure.
    fn count(&mut self, why: Interruption, saved_rows: u64) -> Result<Duration, Failure> {
        if saved_rows > self.furthest_rows {
            *self = Attempts::after(saved_rows);
        }
        self.failed += 1;
        let limit = match &why {
            Interruption::GaveWay(_) => MAX_PATIENT_ATTEMPTS,
            Interruption::Failed(Failure::Transient(_)) if saved_rows > 0 => MAX_PATIENT_ATTEMPTS,
            Interruption::Failed(Failure::Transient(_) | Failure::Outdated(_)) => MAX_ATTEMPTS,
            Interruption::Failed(_) => 1,
        };
        match why {
            _ if self.failed < limit => Ok(self.backoff.next_pause()),
            Interruption::GaveWay(why) => Err(Failure::Transient(why.to_owned())),
            Interruption::Failed(failure) => Err(failure),
        }
    }
}

async fn attempt(
    access: &Arc<Access>,
    snapshots: &Snapshots,
    name: &QualifiedName,
    request: CompareRequest,
    repair: &mut RowRepair,
) -> Result<Verdict, Interruption> {
    if access.context.tables.with(name, |state| state.is_view) == Some(true) {
        return Ok(compare_view(access, name, request.at).await?);
    }
    let compared_table = ComparedTable::find(access, snapshots, name, request.at).await?;
    let result = tokio::select! {
        result = compare_table(&compared_table, request, repair) => result,
        failed = compared_table.show_progress() => failed.map_err(Interruption::from),
    };
    // A DDL makes any result meaningless, also an error.
    compared_table.expect_unchanged()?;
    result
}

async fn compare_table(
    compared_table: &ComparedTable<'_>,
    request: CompareRequest,
    repair: &mut RowRepair,
) -> Result<Verdict, Interruption> {
    match compared_table.plan().await? {
        Comparison::ByRanges(comparison) => {
            let totals = RangeTotals::open(compared_table, &comparison, request, repair);
            pipeline::compare(compared_table, comparison, totals).await
        }
        Comparison::BySums(comparison) => whole_table::compare(compared_table, comparison).await,
        Comparison::WrongDefinition(why) => {
            Ok(Verdict::on_whole(compared_table.defined_at, vec![why]))
        }
    }
}

/// Checks a view. It has no rows, so the destination needs no snapshot.
async fn compare_view(
    access: &Access,
    name: &QualifiedName,
    earliest: CommitTs,
) -> Result<Verdict, Failure> {
    let last_ddl = || access.context.tables.lock().last_ddl;
    let versions = position::reach(access, earliest.max(last_ddl())).await?;
    let position = versions.at();
    let schema = access.schema_at(position).await?;
    let mut reader = access.reader_at(position).await?;
    let differences = views::differences(access, &mut reader, &schema, name).await?;
    reader.close().await;
    position::expect_unchanged(&access.context, name, position)?;
    // A DDL may have dropped what the view reads.
    if !differences.is_empty() && last_ddl() > position {
        return Err(Failure::changed_by_ddl());
    }
    Ok(Verdict::on_whole(position, differences))
}
