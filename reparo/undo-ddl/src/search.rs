//! Finds the DDL to undo, which `-txn` names, in the binlogs.

use binlog_anomaly::damage::damaged_tables;
use binlog_catalog::{Ddl, Event, SchemaChange, TableFilter};
use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_range::{Bounds, CheckedRange, RangeSettings, RequiredNames};
use binlog_types::{ClusterId, CommitTs, TransactionId, Ts};

use super::binlogs::Binlogs;

/// How long before `-txn` the first and the last search begin. A job may wait for a transaction,
/// and TiDB limits a transaction to an hour.
const USUAL_JOB_MILLIS: u64 = 60_000;
pub(super) const LONG_JOB_MILLIS: u64 = 3_700_000;

pub(super) struct FoundDdl {
    pub(super) ddl: Ddl,
    pub(super) cluster: ClusterId,
}

/// Finds the DDL `id`.
///
/// The search must begin before the DDL's job, or what the job drops is already missing from the
/// schema. For such a reader, some DDLs are moved to the first transaction that saw their effect:
/// see [`binlog_catalog::Interpreter::move_ddls_early`]. `id` may name either position.
pub(super) async fn find(source: &RangeSettings, id: TransactionId) -> Result<FoundDdl, Error> {
    let at = Ts::new(id.earliest_commit());
    let before = |millis| Ts::compose(at.physical().saturating_sub(millis), 0);
    let is_named = |ddl: &Ddl| id.names(ddl.start_ts, ddl.commit_ts);
    // The source may not reach back that far. Later steps check the ranges that they need.
    let lenient = RangeSettings { allow_gaps: true, ..source.clone() };
    if let Some(found) = search(&lenient, before(USUAL_JOB_MILLIS), at, is_named).await?
        && !damaged_tables(&found.ddl, &source.tables).is_empty()
    {
        return Ok(found);
    }
    let named = match search(source, at.prev(), at, is_named).await {
        Err(Error::Range(binlog_range::Error::Gap(later))) if later.gap.range.after.ts() >= at => {
            search(&lenient, at.prev(), at, is_named).await?
        }
        result => result?,
    };
    let job = named.map(|found| found.ddl.job_id);
    let is_wanted = |ddl: &Ddl| is_named(ddl) || Some(ddl.job_id) == job;
    let found = search(&lenient, before(LONG_JOB_MILLIS), at, is_wanted).await?;
    found.ok_or_else(|| DdlUndoError::NoSuchDdl { id: id.to_string() }.into())
}

async fn search(
    source: &RangeSettings,
    after: Ts,
    at: Ts,
    is_wanted: impl Fn(&Ddl) -> bool,
) -> Result<Option<FoundDdl>, Error> {
    let settings = RangeSettings {
        bounds: Bounds { after: after.into(), ..Bounds::default() },
        required_names: RequiredNames::default(),
        ..source.clone()
    };
    let checked = CheckedRange::open_for_undo(&settings, Some(CommitTs::from(at))).await?;
    let cluster = checked.feed.cluster();
    let mut binlogs = Binlogs::from_range(checked, &source.tables).await?;
    while let Some(batch) = binlogs.next().await? {
        for event in &batch.events {
            if let Event::Ddl(ddl) = event
                && is_wanted(ddl)
                && does_damage(ddl, &source.tables)
            {
                return Ok(Some(FoundDdl { ddl: ddl.clone(), cluster }));
            }
        }
    }
    Ok(None)
}

fn does_damage(ddl: &Ddl, selected: &TableFilter) -> bool {
    let drops_database = |change: &SchemaChange| match change {
        SchemaChange::DropDatabase { database, .. } => selected.allows(&database.name, ""),
        _ => false,
    };
    ddl.changes.iter().any(drops_database) || !damaged_tables(ddl, selected).is_empty()
}
