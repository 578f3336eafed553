//! Selects changes by the flags `-txn`, `-changed` and `-where`.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use binlog_catalog::{RowChange, TableRef, Transaction};
use binlog_condition::{BoundCondition, Condition};
use binlog_error::Error;
use binlog_net_changes::{TableVersions, VersionId};
use binlog_types::{CommitTs, RecordId, StartTs, TransactionId};

use crate::changed_columns::{ChangedColumns, changed_offsets};

/// Decides which changes the user has selected.
#[derive(Debug, Default)]
pub struct ChangeFilter {
    transactions: BTreeSet<TransactionId>,
    condition: Option<Condition>,
    group: Option<GroupFilter>,

    versions: TableVersions,
    /// The condition, bound to each table version seen so far.
    bound_conditions: HashMap<VersionId, BoundCondition>,
}

impl ChangeFilter {
    /// Selects the changes that match `condition`. If there are `transactions`, selects only from
    /// these.
    pub fn new(transactions: Vec<TransactionId>, condition: Option<Condition>) -> Self {
        let transactions = transactions.into_iter().collect();
        ChangeFilter { transactions, condition, ..ChangeFilter::default() }
    }

    /// Selects only the updates that change exactly these columns. After the last change, the
    /// caller must call [`ChangeFilter::check_changed`].
    pub fn set_changed(&mut self, changed: Option<ChangedColumns>) {
        self.group = changed.map(GroupFilter::new);
    }

    /// Whether `-changed` is given.
    pub fn has_changed(&self) -> bool {
        self.group.is_some()
    }

    /// Checks that `-changed` has selected something. A misspelled name can be detected only at the
    /// end, because a column may be added inside the range, or belong to another selected table.
    ///
    /// # Errors
    /// [`Error::Config`] if no update has changed exactly these columns.
    pub fn check_changed(&self) -> Result<(), Error> {
        match &self.group {
            Some(group) if !group.has_selected => Err(group.nothing_selected()),
            _ => Ok(()),
        }
    }

    /// Whether none of the three flags is given.
    pub fn selects_all(&self) -> bool {
        self.transactions.is_empty() && self.condition.is_none() && !self.has_changed()
    }

    /// Whether the transaction with these timestamps passes the `-txn` filter.
    pub fn selects_transaction(&self, start_ts: StartTs, commit_ts: CommitTs) -> bool {
        let ids = TransactionId::all_of(RecordId { commit_ts, start_ts });
        self.transactions.is_empty() || ids.iter().any(|id| self.transactions.contains(id))
    }

    /// Whether `change` passes all filters.
    ///
    /// # Errors
    /// [`Error::Condition`] if the condition names a column that the table does not have.
    pub fn selects(&mut self, txn: &Transaction, change: &RowChange) -> Result<bool, Error> {
        if !self.selects_transaction(txn.start_ts, txn.commit_ts) {
            return Ok(false);
        }

        if let Some(group) = &mut self.group
            && !group.selects(self.versions.add(&change.table), change)
        {
            return Ok(false);
        }
        let Some(condition) = &self.condition else { return Ok(true) };
        let table = &change.table;
        let version = self.versions.add(table);
        if let Some(bound) = self.bound_conditions.get(&version) {
            return Ok(bound.matches(&table.table, &change.kind));
        }
        let bound = condition.bind(&table.schema, &table.table)?;
        let matches = bound.matches(&table.table, &change.kind);
        self.bound_conditions.insert(version, bound);
        Ok(matches)
    }
}

/// Applies `-changed`.
#[derive(Debug)]
struct GroupFilter {
    columns: ChangedColumns,
    /// The offsets of the columns in each table version seen so far, or why it has none.
    offsets: BTreeMap<VersionId, Result<Vec<usize>, String>>,
    has_selected: bool,
}

impl GroupFilter {
    fn new(columns: ChangedColumns) -> Self {
        GroupFilter { columns, offsets: BTreeMap::new(), has_selected: false }
    }

    fn selects(&mut self, version: VersionId, change: &RowChange) -> bool {
        let TableRef { schema, table } = &change.table;
        let offsets = self.offsets.entry(version).or_insert_with(|| {
            let offsets = self.columns.offsets_in(table);
            offsets.map_err(|name| format!("table {schema}.{} has no column {name}", table.name))
        });
        let is_selected = offsets.as_ref().is_ok_and(|offsets| *offsets == changed_offsets(change));
        self.has_selected |= is_selected;
        is_selected
    }

    fn nothing_selected(&self) -> Error {
        let has_columns = self.offsets.values().any(Result::is_ok);
        let reason = match self.offsets.values().next_back() {
            Some(Err(missing_column)) if !has_columns => missing_column,
            _ => "no selected update changes exactly these columns",
        };
        Error::Config(format!(
            "-changed {}: {reason}. `reparo activity` with -table lists the sets of changed \
             columns",
            self.columns
        ))
    }
}
