//! Finds the last TiDB snapshot that still contains all data that the DDL removed.

use std::collections::BTreeSet;

use binlog_anomaly::damage::partitions_of;
use binlog_anomaly::narrows;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Column, TableRef};
use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_range::CheckedRange;
use binlog_snapshot::{SnapshotReader, read_before_drops, shows_column};
use binlog_sql_client::{Grants, definitions};
use binlog_types::{CommitTs, JobId, Range, Ts};

use super::job_steps::JobSteps;
use super::last_writes::settings_of;
use crate::binlogs::range_of;
use crate::definition::Definition;
use crate::run::{Run, TableUndo};
use crate::server::failed;

/// The search goes back at most one day before the DDL's commit.
const MAX_JOB_MILLIS: u64 = 24 * 3600 * 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Snapshot {
    Collected,
    Intact,
    Damaged,
}

/// Pins `reader` to that snapshot and returns its timestamp, or `None` if TiKV no longer has it.
///
/// A DDL takes effect several steps before its commit_ts. TiDB's job list shows when, but not for
/// every DDL type, version and account, so the table's IDs and columns are authoritative.
pub(super) async fn find(
    run: &mut Run<'_>,
    reader: &mut SnapshotReader,
    tables: &[&TableUndo],
) -> Result<Option<CommitTs>, Error> {
    // A job removes all of its tables at the same time.
    let Some(table) = tables.first() else { return Ok(None) };
    let mut before_commit = run.ddl.commit_ts.ts().prev().into();
    if !table.damage.partitions().is_empty() && reader.running_ddl_jobs().await.is_err() {
        before_commit = start_of_job(run, table).await?;
    }
    let names = BTreeSet::from([QualifiedName::of(&table.before)]);
    let filter = range_of(&run.settings.range, &names, before_commit, None)?.tables;
    let Some(latest) = read_before_drops(reader, before_commit, &filter).await? else {
        return Ok(None);
    };
    // Step back exponentially until the table is intact, and then bisect.
    let mut first_damaged = latest.raw() + 1;
    let mut earlier = latest.raw();
    let mut millis = 1;
    while look(reader, table, earlier).await? == Snapshot::Damaged {
        if millis > MAX_JOB_MILLIS {
            return Ok(None);
        }
        first_damaged = earlier;
        earlier = Ts::compose(latest.ts().physical().saturating_sub(millis), 0).raw();
        millis += millis.div_ceil(2);
    }
    while earlier + 1 < first_damaged {
        let middle = earlier.midpoint(first_damaged);
        match look(reader, table, middle).await? {
            Snapshot::Damaged => first_damaged = middle,
            Snapshot::Intact | Snapshot::Collected => earlier = middle,
        }
    }
    let is_intact = look(reader, table, earlier).await? == Snapshot::Intact;
    Ok(is_intact.then_some(CommitTs::new(earlier)))
}

/// The last timestamp at which the partitions are known to be readable, for when TiDB does not show
/// its jobs. In the first step of DROP PARTITION, a partition keeps its ID but reads as empty: see
/// `onDropTablePartition` in <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/ddl/partition.go>.
async fn start_of_job(run: &mut Run<'_>, table: &TableUndo) -> Result<CommitTs, Error> {
    let commit_ts = run.ddl.commit_ts;
    let range = Range { after: commit_ts.ts().prev().into(), through: commit_ts };
    let checked = CheckedRange::open(&settings_of(run, &[table], range)?).await?;
    let steps = JobSteps::read(&run.ddl, &checked).await?;
    if !steps.has_records {
        let mut grants = Grants::of(&mut run.server.session).await.map_err(failed)?;
        grants.require(&["SELECT"], "mysql", Some("tidb_ddl_job"));
        return Err(DdlUndoError::MissingGrants { grants: grants.missing().join(" ") }.into());
    }
    Ok(steps.period.after)
}

/// Whether the snapshot shows the tables as the binlogs describe them before the DDL. TiDB may use
/// an older schema from its cache, which [`binlog_snapshot::check_schema`] cannot detect while a
/// job is running.
pub(super) async fn has_right_schema(
    reader: &mut SnapshotReader,
    tables: &[&TableUndo],
) -> Result<bool, Error> {
    for table in tables.iter().filter(|table| table.has_side_table()) {
        let TableRef { schema, table: before } = &table.before;
        let id = reader.read(definitions::table_id(schema, &before.name)).await?;
        let Some(shown) = reader.describe(schema, &before.name).await? else { return Ok(false) };
        let has_columns = table.saved_columns().iter().all(|old| shows_column(&shown.table, old));
        if id != Some(before.id) || !has_columns {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns the last commit_ts before the job advanced past the step that followed the snapshot
/// timestamp `moment`. Each step first waits for the transactions with an older schema, and then
/// rewrites the job's row: see `HandleDDLJobTable` in
/// <https://github.com/pingcap/tidb/blob/v7.1.0/ddl/ddl_worker.go>.
///
/// Returns `None` if TiDB does not show the job.
pub(super) async fn end_of_wait(
    run: &mut Run<'_>,
    moment: CommitTs,
) -> Result<Option<CommitTs>, Error> {
    let Some(now) = run.server.now().await? else { return Ok(None) };
    let job = run.ddl.job_id;
    let mut reader = SnapshotReader::connect(&run.server.address).await?;
    let mut waiting = moment.raw() + 1;
    let step = job_step(&mut reader, job, waiting).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot see how long the DDL has waited for transactions");
        None
    });
    if step.is_none() {
        return Ok(None);
    }
    let mut gone_on = now.raw();
    if job_step(&mut reader, job, gone_on).await? == step {
        return Err(DdlUndoError::DdlWaits.into());
    }
    while waiting + 1 < gone_on {
        let middle = waiting.midpoint(gone_on);
        if job_step(&mut reader, job, middle).await? == step {
            waiting = middle;
        } else {
            gone_on = middle;
        }
    }
    reader.close().await;
    Ok(Some(CommitTs::new(waiting)))
}

/// Returns a hash of a job's state at `ts`. `None`: it was not running.
async fn job_step(
    reader: &mut SnapshotReader,
    job: JobId,
    ts: u64,
) -> Result<Option<String>, Error> {
    if !reader.read_at(CommitTs::new(ts)).await? {
        return Err(
            DdlUndoError::NoOldRows { why: "TiKV has just deleted their old versions" }.into()
        );
    }
    let sql = format!("SELECT MD5(job_meta) FROM mysql.tidb_ddl_job WHERE job_id = {job}");
    Ok(reader.fetch(&sql).await?.into_iter().flatten().flatten().next())
}

async fn look(reader: &mut SnapshotReader, table: &TableUndo, ts: u64) -> Result<Snapshot, Error> {
    if !reader.read_at(CommitTs::new(ts)).await? {
        return Ok(Snapshot::Collected);
    }
    let before = &table.before;
    let ids = reader.read(definitions::storage_ids(&before.schema, &before.table.name)).await?;
    let has = |id: i64| ids.contains(&id);
    let mut is_intact =
        has(before.table.id.0) && partitions_of(&before.table).iter().all(|part| has(part.id));
    let dropped = table.damage.columns();
    if is_intact && !dropped.is_empty() {
        // In TiDB 6, `information_schema.columns` also has the columns that are being dropped.
        let statement = reader.create_table_statement(&before.schema, &before.table.name).await?;
        let definition = Definition::parse(&statement)?;
        is_intact = dropped.iter().all(|column| definition.column(&column.name).is_ok());
    }
    if is_intact && table.widens() {
        let shown = reader.describe(&before.schema, &before.table.name).await?;
        let is_wide = |old: &Column| {
            let column = shown.as_ref().and_then(|shown| shown.table.column(&old.name));
            column.is_some_and(|column| !narrows(&old.ty, &column.ty))
        };
        is_intact = table.lineage.narrowed.iter().all(is_wide);
    }
    Ok(if is_intact { Snapshot::Intact } else { Snapshot::Damaged })
}
