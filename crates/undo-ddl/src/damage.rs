//! Finds the DDL, and what it has removed from each table.

use binlog_accidents::narrowed_columns;
use binlog_catalog::internals::new_column_ids;
use binlog_catalog::meta::job_type;
use binlog_catalog::{Column, Ddl, Event, SchemaChange, Table, TableFilter, TableRef};
use binlog_range::{Bounds, CheckedRange, RangeSettings, RequiredNames};
use binlog_task::Error;
use binlog_task::error::undo_ddl::DdlUndoError;
use binlog_task::selection::transaction_id::TransactionId;
use binlog_types::{ClusterId, CommitTs, Ts};
use serde_json::Value as Json;

use super::binlogs::Binlogs;

/// How long before `-txn` the first search begins, and the last one. A job may wait for a
/// transaction, and TiDB limits those to an hour.
const USUAL_JOB_MILLIS: u64 = 60_000;
pub(super) const LONG_JOB_MILLIS: u64 = 3_700_000;

/// What a DDL has removed from one table.
#[derive(Clone, Debug)]
pub(super) enum Damage {
    /// The table, view or sequence itself.
    Dropped,
    Truncated,
    DroppedPartitions(Vec<String>),
    TruncatedPartitions(Vec<String>),
    /// Dropped columns, or else narrowed ones.
    Columns(Vec<Column>),
}

impl Damage {
    /// The partitions whose rows are lost. Empty: the damage concerns all rows.
    pub(super) fn partitions(&self) -> &[String] {
        match self {
            Damage::DroppedPartitions(names) | Damage::TruncatedPartitions(names) => names,
            _ => &[],
        }
    }

    pub(super) fn columns(&self) -> &[Column] {
        match self {
            Damage::Columns(columns) => columns,
            _ => &[],
        }
    }

    /// Says what the undo does about it.
    pub(super) fn remedy(&self) -> String {
        let merge = "move the old rows in, unless newer rows have their keys";
        match self {
            Damage::Dropped => "create it again, with all that it had".to_owned(),
            Damage::Truncated => format!("raise its counter, and {merge}"),
            Damage::TruncatedPartitions(_) => merge.to_owned(),
            Damage::DroppedPartitions(names) => {
                format!("add the partitions {}, and {merge}", names.join(", "))
            }
            Damage::Columns(columns) => {
                let names: Vec<&str> = columns.iter().map(|column| &*column.name).collect();
                format!("add the columns {}, their values, and their indexes", names.join(", "))
            }
        }
    }
}

/// A table as it was before the DDL, and its damage.
pub(super) struct DamagedTable {
    pub(super) before: TableRef,
    pub(super) damage: Damage,
}

pub(super) struct FoundDdl {
    pub(super) ddl: Ddl,
    pub(super) cluster: ClusterId,
}

/// Finds the DDL `id`.
///
/// The search must begin before the DDL's job, or else the schema already lacks what the job drops.
/// For such a reader, some DDLs move to the first transaction that saw their effect: see
/// [`binlog_catalog::Interpreter::move_ddls_early`]. `id` may name either position.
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
    let job = search(source, at.prev(), at, is_named).await?.map(|found| found.ddl.job_id);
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
    let checked =
        Box::pin(CheckedRange::open_for_undo(&settings, Some(CommitTs::from(at)))).await?;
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

/// Lists the selected tables from which `ddl` has removed something.
pub(super) fn damaged_tables(ddl: &Ddl, selected: &TableFilter) -> Vec<DamagedTable> {
    let mut damaged = Vec::new();
    let mut add = |before: &TableRef, damage| {
        if selected.allows(&before.schema, &before.table.name) {
            damaged.push(DamagedTable { before: before.clone(), damage });
        }
    };
    for change in &ddl.changes {
        match change {
            SchemaChange::DropTable(table) => add(table, Damage::Dropped),
            SchemaChange::DropDatabase { tables, .. } => {
                tables.iter().for_each(|table| add(table, Damage::Dropped));
            }
            SchemaChange::TruncateTable { before, .. } => add(before, Damage::Truncated),
            SchemaChange::DropPartitions { before, after } => {
                match lost_partitions(&before.table, &after.table) {
                    names if names.is_empty() => {}
                    names if ddl.job_type == job_type::DROP_TABLE_PARTITION => {
                        add(before, Damage::DroppedPartitions(names));
                    }
                    names => add(before, Damage::TruncatedPartitions(names)),
                }
            }
            SchemaChange::AlterTable { before, after } if before.table.id == after.table.id => {
                let mut columns = dropped_columns(&before.table, &after.table, ddl);
                if columns.is_empty() {
                    columns = narrowed_columns(&before.table, &after.table, ddl);
                }
                if !columns.is_empty() {
                    add(before, Damage::Columns(columns));
                }
            }
            _ => {}
        }
    }
    damaged
}

fn dropped_columns(before: &Table, after: &Table, ddl: &Ddl) -> Vec<Column> {
    let new_ids = new_column_ids(before, after, Some(ddl));
    let is_kept = |old: &Column| {
        new_ids.contains_key(&old.id)
            || after.columns.iter().any(|new| new.id == old.id && new.is_visible())
    };
    before.columns.iter().filter(|old| old.is_visible() && !is_kept(old)).cloned().collect()
}

pub(super) fn json_of(table: &Table) -> Json {
    serde_json::from_slice(&table.json).unwrap_or_default()
}

#[derive(PartialEq)]
pub(super) struct Partition {
    pub(super) id: i64,
    pub(super) name: String,
}

pub(super) fn partitions_of(table: &Table) -> Vec<Partition> {
    let json = json_of(table);
    let definitions = json["partition"]["definitions"].as_array().into_iter().flatten();
    let partition = |json: &Json| {
        Some(Partition { id: json["id"].as_i64()?, name: json["name"]["O"].as_str()?.to_owned() })
    };
    definitions.filter_map(partition).collect()
}

pub(super) fn lost_partitions(before: &Table, after: &Table) -> Vec<String> {
    let kept = partitions_of(after);
    let lost = partitions_of(before).into_iter().filter(|old| !kept.contains(old));
    lost.map(|partition| partition.name).collect()
}
