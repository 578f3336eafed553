//! Chooses some rows of a run, and the children that refer to them.

use std::collections::HashSet;

use anyhow::{Result, ensure};
use binlog_accidents::incidents::Run;
use binlog_catalog::internals::{QualifiedName, SqlName as _};
use binlog_catalog::{ChangeKind, Event, RowChange};
use binlog_changes::equal_values::Equality;
use binlog_database::definitions::{self, ForeignKey};
use binlog_range::{CheckedRange, RangeSettings};
use binlog_task::Context;
use binlog_task::reading::read_events::read_events;
use binlog_task::selection::change_filter::{ChangeFilter, ChosenChanges};
use binlog_types::RecordId;

use crate::cluster::Cluster;

/// A foreign key, and the values that the chosen parents have lost.
struct Link {
    key: ForeignKey,
    parents: HashSet<Vec<u8>>,
}

/// Reads `range` until no more children turn up, because these may come before their parents.
pub(crate) async fn choose(
    cluster: &mut Cluster,
    run: &Run,
    range: &RangeSettings,
    context: &Context,
) -> Result<ChosenChanges> {
    let keys = cluster.session.read(definitions::all_foreign_keys()).await?;
    let mut links: Vec<Link> =
        keys.into_iter().map(|key| Link { key, parents: HashSet::new() }).collect();
    let selected = &cluster.settings.range.tables;
    let mut filter = ChangeFilter::new(Vec::new(), cluster.settings.condition.clone());
    let source = Box::pin(CheckedRange::open(range)).await?;
    let mut chosen = ChosenChanges::default();
    let mut has_new_parents = true;
    while std::mem::take(&mut has_new_parents) {
        let mut reader = source.open_reader().await?;
        read_events(source.range, &mut reader, "choosing rows", context, |event| {
            let Event::Transaction(txn) = event else { return Ok(true) };
            let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
            for change in txn.changes.iter().filter(|_| run.records.binary_search(&record).is_ok())
            {
                let is_named = selected.allows(&change.table.schema, &change.table.table.name)
                    && filter.selects(txn, change)?;
                if (is_named || links.iter().any(|link| link.has_child(change)))
                    && chosen.insert(change)
                {
                    links.iter_mut().for_each(|link| has_new_parents |= link.add_parent(change));
                }
            }
            Ok(true)
        })
        .await?;
    }
    ensure!(!chosen.is_empty(), "-table and -where select no row of this incident");
    Ok(chosen)
}

impl Link {
    fn has_child(&self, change: &RowChange) -> bool {
        let columns = self.key.columns.iter().map(|column| &*column.child);
        old_values(change, &self.key.child, columns)
            .is_some_and(|values| self.parents.contains(&values))
    }

    fn add_parent(&mut self, change: &RowChange) -> bool {
        let columns = self.key.columns.iter().map(|column| &*column.parent);
        old_values(change, &self.key.parent, columns)
            .is_some_and(|values| self.parents.insert(values))
    }
}

/// Encodes the values so that those are equal which an index takes for equal.
fn old_values<'a>(
    change: &RowChange,
    name: &QualifiedName,
    columns: impl Iterator<Item = &'a str>,
) -> Option<Vec<u8>> {
    let table = &change.table.table;
    let is_of_table =
        name.database.is_same_name(&change.table.schema) && name.table.is_same_name(&table.name);
    let (ChangeKind::Insert(row)
    | ChangeKind::Delete(row)
    | ChangeKind::Update { before: row, .. }) = &change.kind;
    let mut values = Vec::new();
    for name in columns {
        let column = table.column(name).filter(|_| is_of_table)?;
        let value = row
            .get(column.offset)?
            .as_ref()
            .filter(|value| **value != binlog_catalog::Value::Null)?;
        Equality::of_index(column, None).put(&mut values, &column.ty, Some(value));
    }
    Some(values)
}
