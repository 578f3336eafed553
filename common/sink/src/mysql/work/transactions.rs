//! Plans the jobs that run as transactions: the changes of keyless tables, and transactions that
//! must be applied atomically.

use super::job::{Job, PlannedJob};
use super::progress_transaction::{self, ProgressTransaction, TxnPart};
use super::row_statement::Limits;
use crate::Error;
use crate::dml::ordered_change::{self, OrderedChange};
use crate::schedule::Claim;
use crate::sql::names::TableName;

/// Plans the changes of keyless tables, in transactions of about `max_bytes`.
pub(crate) fn plan_keyless(
    changes: &[OrderedChange<'_>],
    max_bytes: usize,
    limits: Limits,
    jobs: &mut Vec<PlannedJob>,
) -> Result<(), Error> {
    for chunk in ordered_change::split(changes, max_bytes) {
        let Some(last) = chunk.last() else { continue };
        let mut names: Vec<TableName> = Vec::new();
        for row in chunk {
            let name = TableName::of(&row.layout.table);
            if !names.contains(&name) {
                names.push(name);
            }
        }
        let transaction = ProgressTransaction {
            parts: progress_transaction::plan_parts(chunk, limits)?,
            location: last.layout.location_at(last.commit_ts),
            progress_after: Some(last.progress_after),
        };
        jobs.push((Job::ProgressTransaction(transaction), Claim::KeylessTables(names)));
    }
    Ok(())
}

/// Turns the jobs for some rows into the parts of one transaction.
pub(crate) fn parts_of(jobs: Vec<PlannedJob>) -> Vec<TxnPart> {
    let mut parts = Vec::new();
    for (job, _) in jobs {
        match job {
            Job::Rows(statement) => parts.push(TxnPart::Insert(statement)),
            Job::SingleRows(statements) => {
                parts.extend(statements.into_iter().map(TxnPart::SingleRow))
            }
            Job::ProgressTransaction(transaction) => parts.extend(transaction.parts),
            Job::Fence | Job::Large(_) | Job::Ddl(_) => {}
        }
    }
    parts
}
