//! Selects the changes to undo.

use std::collections::BTreeSet;

use binlog_catalog::undo_marks::UndoMark;
use binlog_catalog::{Ddl, RowChange, SYSTEM_SCHEMAS, TableFilter, Transaction};
use binlog_condition::Condition;
use binlog_error::Error;
use binlog_selection::change_filter::ChangeFilter;
use binlog_types::{CommitTs, Range, RecordId, StartTs, TransactionId};

use super::history::Role;

/// Selects the changes to undo. A change must meet all conditions.
#[derive(Debug, Default)]
pub struct UndoScope {
    /// It committed in this range.
    pub range: Range,
    /// This filter selects the name that its table had at commit time.
    pub filter: TableFilter,
    /// Its transaction has one of these as start_ts or commit_ts. Empty: any transaction.
    pub transactions: Vec<TransactionId>,
    /// This condition holds for the row before or after the change.
    pub condition: Option<Condition>,
    /// Its transaction is a part of the undo with this id.
    pub undo_id: Option<String>,
    /// Whether to also undo rows that changed again later.
    pub overwrite_conflicts: bool,
}

#[derive(Debug)]
pub(crate) struct Selector {
    pub(crate) range: Range,
    pub(crate) filter: TableFilter,
    pub(crate) change_filter: ChangeFilter,
    has_named_transactions: bool,
    undo_id: Option<String>,
    /// The IDs of this undo's earlier runs whose last transaction has not yet appeared in the
    /// stream.
    pub(crate) unseen_runs: Vec<String>,
    /// The IDs of the runs that `-restart` abandoned. Their changes still count as done.
    pub(crate) restarted_runs: Vec<String>,

    /// Transactions that are selected in full, regardless of the scope.
    pub(crate) dependents: BTreeSet<RecordId>,
    /// The role of all changes of the current transaction. `None`: the scope decides for each one.
    role: Option<Role>,
}

impl Selector {
    pub(crate) fn new(scope: UndoScope, earlier_runs: &[String]) -> Self {
        Selector {
            range: scope.range,
            filter: scope.filter,
            has_named_transactions: !scope.transactions.is_empty(),
            change_filter: ChangeFilter::new(scope.transactions, scope.condition),
            role: scope.undo_id.as_ref().map(|_| Role::Other),
            undo_id: scope.undo_id,
            unseen_runs: earlier_runs.to_vec(),
            restarted_runs: Vec::new(),

            dependents: BTreeSet::new(),
        }
    }

    /// Whether a DDL is selected. An undo never executes DDL, so none is when reverting an undo.
    pub(crate) fn selects_ddl(&self, ddl: &Ddl) -> bool {
        !self.change_filter.has_changed() && self.selects_record(ddl.start_ts, ddl.commit_ts)
    }

    /// Whether the range and `-txn` select a record, whatever it contains.
    pub(crate) fn selects_record(&self, start_ts: StartTs, commit_ts: CommitTs) -> bool {
        self.undo_id.is_none()
            && self.range.contains(commit_ts)
            && self.change_filter.selects_transaction(start_ts, commit_ts)
    }

    /// Whether `-txn` names this transaction explicitly.
    pub(crate) fn names(&self, txn: &Transaction) -> bool {
        self.has_named_transactions && self.selects_record(txn.start_ts, txn.commit_ts)
    }

    /// Call this for each chunk of a transaction, before [`Selector::role`].
    pub(crate) fn begin(&mut self, txn: &Transaction) {
        // Only the first chunk of a large transaction contains the id of an undo.
        if txn.chunk.before > 0 {
            return;
        }
        let earlier_run = self
            .unseen_runs
            .iter()
            .enumerate()
            .find_map(|(index, id)| Some((index, part_of_undo(txn, id)?)));
        let is_among = |ids: &[String]| ids.iter().any(|id| part_of_undo(txn, id).is_some());
        self.role = match earlier_run {
            Some((index, part)) => {
                if part.is_last {
                    self.unseen_runs.swap_remove(index);
                }
                Some(Role::EarlierRun)
            }

            None if is_among(&self.restarted_runs) => Some(Role::EarlierRun),
            None if self.dependents.contains(&record_of(txn)) => Some(Role::Selected),
            None => self
                .undo_id
                .as_ref()
                .filter(|id| part_of_undo(txn, id).is_none())
                .map(|_| Role::Other),
        };
    }

    /// Whether a change passes all filters except those on its values (`-where` and `-changed`).
    pub(crate) fn is_candidate(&self, txn: &Transaction, change: &RowChange) -> bool {
        self.role.is_none()
            && self.range.contains(txn.commit_ts)
            && self.change_filter.selects_transaction(txn.start_ts, txn.commit_ts)
            && self.filter.allows(&change.table.schema, &change.table.table.name)
    }

    /// # Errors
    /// If the condition names a column that the table lacks.
    pub(crate) fn role(&mut self, txn: &Transaction, change: &RowChange) -> Result<Role, Error> {
        if let Some(role) = self.role.filter(|role| *role != Role::Selected || is_users(change)) {
            return Ok(role);
        }
        let is_selected = self.range.contains(txn.commit_ts)
            && self.filter.allows(&change.table.schema, &change.table.table.name)
            && self.change_filter.selects(txn, change)?;
        Ok(if is_selected { Role::Selected } else { Role::Other })
    }
}

pub(crate) fn record_of(txn: &Transaction) -> RecordId {
    RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts }
}

/// Whether the change is in a user table, rather than a system table of TiDB or TiDB Binlog.
pub(crate) fn is_users(change: &RowChange) -> bool {
    !SYSTEM_SCHEMAS.iter().any(|schema| schema.eq_ignore_ascii_case(&change.table.schema))
}

/// A transaction of an undo, in the binlogs.
struct UndoPart {
    /// Whether this is the undo's final transaction.
    is_last: bool,
}

/// Recognizes a transaction of the undo `id`. Returns `None` for any other transaction. `txn` must
/// be the first chunk of the transaction.
fn part_of_undo(txn: &Transaction, id: &str) -> Option<UndoPart> {
    let mark = UndoMark::of(txn).find(|mark| mark.id == id)?;
    Some(UndoPart { is_last: mark.state == "finished" })
}
