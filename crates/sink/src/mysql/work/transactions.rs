//! Plans the jobs that run as transactions: the changes of keyless tables, and transactions that
//! must stay whole.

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

/// Merges all row changes into one transaction.
pub(crate) fn merge_into_transaction(
    jobs: Vec<Job>,
    keyless: &[OrderedChange<'_>],
    limits: Limits,
) -> Result<Option<PlannedJob>, Error> {
    let mut parts = Vec::new();
    let mut location = None;
    for job in jobs {
        match job {
            Job::Rows(statement) => {
                location = Some(statement.location.clone());
                parts.push(TxnPart::Insert(statement));
            }
            Job::SingleRows(statements) => {
                location =
                    statements.last().map(|statement| statement.location.clone()).or(location);
                parts.extend(statements.into_iter().map(TxnPart::SingleRow));
            }
            Job::Fence | Job::ProgressTransaction(_) | Job::Ddl(_) => {}
        }
    }
    let progress_after = keyless.last().map(|change| change.progress_after);
    if let Some(last_change) = keyless.last() {
        parts.extend(progress_transaction::plan_parts(keyless, limits)?);
        location = Some(last_change.layout.location_at(last_change.commit_ts));
    }
    let transaction =
        location.map(|location| ProgressTransaction { parts, location, progress_after });
    Ok(transaction.map(|transaction| (Job::ProgressTransaction(transaction), Claim::Everything)))
}
