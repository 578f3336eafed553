//! Selects changes by the flags `-txn` and `-where`.

use std::collections::HashMap;

use binlog_catalog::{RowChange, Transaction};
use binlog_changes::{TableVersions, VersionId};
use binlog_types::{CommitTs, StartTs};

use crate::error::Error;
use crate::selection::condition::{BoundCondition, Condition};
use crate::selection::transaction_id::TransactionId;

#[derive(Debug, Default)]
pub(crate) struct ChangeFilter {
    transactions: Vec<TransactionId>,
    condition: Option<Condition>,
    versions: TableVersions,
    /// The condition, bound to each table version seen so far.
    bound_conditions: HashMap<VersionId, BoundCondition>,
}

impl ChangeFilter {
    /// Selects the changes that match `condition`. If there are `transactions`, selects only from
    /// these.
    pub(crate) fn new(transactions: Vec<TransactionId>, condition: Option<Condition>) -> Self {
        ChangeFilter { transactions, condition, ..ChangeFilter::default() }
    }

    pub(crate) fn selects_all(&self) -> bool {
        self.transactions.is_empty() && self.condition.is_none()
    }

    /// Whether the transaction with these timestamps passes the `-txn` filter.
    pub(crate) fn selects_transaction(&self, start_ts: StartTs, commit_ts: CommitTs) -> bool {
        self.transactions.is_empty()
            || self.transactions.iter().any(|id| id.names(start_ts, commit_ts))
    }

    /// Whether `change` passes both filters.
    ///
    /// # Errors
    /// [`Error::Condition`] if the condition names a column that the table does not have.
    pub(crate) fn selects(&mut self, txn: &Transaction, change: &RowChange) -> Result<bool, Error> {
        if !self.selects_transaction(txn.start_ts, txn.commit_ts) {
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
