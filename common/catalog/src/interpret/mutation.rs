//! Decodes the rows that a transaction has changed in one table.

use std::sync::Arc;

use binlog_proto::binlog::{MutationType, TableMutation};

use crate::row::Plan;
use crate::{ChangeKind, Error};

/// The decoded rows of a mutation, and the plan that was used.
#[derive(Debug)]
pub(super) struct DecodedRows {
    pub(super) plan: Arc<Plan>,
    pub(super) changes: Vec<ChangeKind>,
}

/// Why the rows of a mutation cannot be decoded.
pub(super) struct InvalidRows {
    /// Which change is invalid, for the error message.
    pub(super) what: String,
    pub(super) source: Error,
}

/// Decodes the rows in the order in which they were written.
pub(super) fn decode_rows(
    plan: &Plan,
    mutation: &TableMutation,
    mut each: impl FnMut(ChangeKind),
) -> Result<(), InvalidRows> {
    let mut inserted = mutation.inserted_rows.iter();
    let mut updated = mutation.updated_rows.iter();
    let mut deleted = mutation.deleted_rows.iter();
    for (at, kind) in mutation.sequence.iter().enumerate() {
        let wrap = |source: Error| InvalidRows { what: format!("change {at}"), source };
        let missing = |what: &str| {
            wrap(Error::row(format!("the sequence lists more {what} rows than the record has")))
        };
        each(match MutationType::try_from(*kind) {
            Ok(MutationType::Insert) => {
                plan.insert(inserted.next().ok_or_else(|| missing("inserted"))?).map_err(wrap)?
            }
            Ok(MutationType::Update) => {
                plan.update(updated.next().ok_or_else(|| missing("updated"))?).map_err(wrap)?
            }
            Ok(MutationType::DeleteRow) => {
                plan.delete(deleted.next().ok_or_else(|| missing("deleted"))?).map_err(wrap)?
            }
            Ok(MutationType::DeleteId | MutationType::DeletePk) | Err(_) => {
                return Err(wrap(Error::row(format!("unsupported kind of change: {kind}"))));
            }
        });
    }
    let left = inserted.len()
        + updated.len()
        + deleted.len()
        + mutation.deleted_ids.len()
        + mutation.deleted_pks.len();
    if left > 0 {
        return Err(InvalidRows {
            what: format!("{} changes", mutation.sequence.len()),
            source: Error::row(format!("{left} rows are missing in the sequence")),
        });
    }
    Ok(())
}
