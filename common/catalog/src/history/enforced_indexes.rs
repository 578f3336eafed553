//! Which unique indexes TiDB still enforced at each step of a running DDL.

use std::collections::{BTreeMap, HashMap};
use std::ops::Bound::{Excluded, Unbounded};

use binlog_proto::store::SchemaObject;
use binlog_types::{SchemaVersion, TableId};

use crate::meta::EnforcedIndexes;
use crate::{Error, Table};

/// The steps of running DDLs, by table and schema version. A later version of the table supersedes
/// its earlier steps.
#[derive(Debug, Default)]
pub(super) struct EnforcedHistory(HashMap<TableId, BTreeMap<SchemaVersion, Vec<Step>>>);

#[derive(Debug)]
struct Step {
    enforced: EnforcedIndexes,
    /// Roughly when the step became visible, as a TSO. If unknown, it is `u64::MAX`, so that only
    /// the step's version counts: dropping an index too early would allow duplicate rows.
    finished_ts: u64,
}

impl EnforcedHistory {
    /// Adds a step. A version may have several, because pumps read the table at different times.
    pub(super) fn insert(&mut self, object: &SchemaObject) -> Result<(), Error> {
        let step = Step {
            enforced: EnforcedIndexes::parse(&object.json)?,
            finished_ts: if object.finished_ts == 0 { u64::MAX } else { object.finished_ts },
        };
        let version = SchemaVersion(object.schema_version);
        let steps = self.0.entry(TableId(object.id)).or_default().entry(version).or_default();
        if !steps.iter().any(|known| known.enforced == step.enforced) {
            steps.push(step);
        }
        Ok(())
    }

    pub(super) fn unenforced(
        &self,
        table: &Table,
        applies: impl Fn(SchemaVersion, u64) -> bool,
    ) -> Option<(SchemaVersion, Vec<i64>)> {
        // The table's own version includes all earlier steps.
        let later = self.0.get(&table.id)?.range((Excluded(table.version), Unbounded));
        let applying: Vec<(SchemaVersion, &Step)> = later
            .flat_map(|(version, steps)| steps.iter().map(|step| (*version, step)))
            .filter(|(version, step)| applies(*version, step.finished_ts))
            .collect();
        let (last, _) = applying.last()?;
        let unique = table.indexes.iter().filter(|index| index.unique && index.public);
        let unenforced: Vec<i64> = unique
            .filter(|index| applying.iter().any(|(_, step)| !step.enforced.contains(index)))
            .map(|index| index.id)
            .collect();
        (!unenforced.is_empty()).then_some((*last, unenforced))
    }

    /// Deletes all steps of dropped tables. For other tables, keeps the newest step at or below
    /// `below` and all later steps.
    pub(super) fn forget(&mut self, below: SchemaVersion, table_exists: impl Fn(TableId) -> bool) {
        self.0.retain(|id, steps| {
            if let Some((&newest, _)) = steps.range(..=below).next_back() {
                *steps = steps.split_off(&newest);
            }
            table_exists(*id)
        });
    }

    pub(super) fn has_steps(&self, id: TableId) -> bool {
        self.0.contains_key(&id)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.0.values().map(BTreeMap::len).sum()
    }
}
