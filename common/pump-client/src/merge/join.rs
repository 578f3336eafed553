//! Joins the parts of one record that come from different capturing pumps.

use binlog_catalog::meta::Notice;
use binlog_types::{NodeId, SchemaVersion};
use bytes::Bytes;
use prost::Message as _;

use crate::Error;
use crate::mutations::{Assembled, Content, assemble, split};
use crate::record::BudgetedRecord;

/// What one member has sent under the identity of a record.
#[derive(Debug)]
pub(super) struct Part {
    /// The member's index.
    pub(super) member: usize,
    pub(super) sent: BudgetedRecord,
}

/// Takes all `parts`, at least one, and returns the record that one pump with all their tables
/// would have. Of two copies of a table or a DDL, it takes the first.
///
/// A capture leaves a notice out if rows or a DDL need its identity. So does the join.
pub(super) fn join(
    parts: &mut Vec<Part>,
    may_be_large: bool,
    name_of: impl Fn(usize) -> NodeId,
) -> Result<BudgetedRecord, Error> {
    if parts.len() == 1 {
        return Ok(take_only(parts, 0));
    }
    let mut mutations = Vec::with_capacity(2 * parts.len());
    let mut rows_version = None;
    let mut notice_version = SchemaVersion(0);
    let mut ddl = None;
    // The first of the parts with the most tables.
    let mut widest = 0;
    let mut most_tables = 0;
    for (index, part) in parts.iter().enumerate() {
        let earlier = mutations.len();
        match split(part.sent.payload(), &mut mutations).map_err(Error::spool_failed)? {
            Content::Rows(version) => rows_version = rows_version.max(Some(version)),
            Content::Notice(version) => notice_version = notice_version.max(version),
            Content::Other => ddl = ddl.or(Some(index)),
        }
        if mutations.len() - earlier > most_tables {
            most_tables = mutations.len() - earlier;
            widest = index;
        }
    }
    mutations.sort_by_key(|mutation| mutation.table);
    mutations.dedup_by_key(|mutation| mutation.table);
    let conflict = |first: &Part, second: &Part| Error::PayloadConflict {
        first_pump: name_of(first.member),
        second_pump: name_of(second.member),
        commit_ts: first.sent.record.commit_ts,
        start_ts: first.sent.record.start_ts,
    };
    let payload = match (rows_version, ddl) {
        (Some(_), Some(ddl)) => return Err(conflict(&parts[widest], &parts[ddl])),
        (None, Some(ddl)) => return Ok(take_only(parts, ddl)),
        (Some(_), None) if mutations.len() <= most_tables => return Ok(take_only(parts, widest)),
        (Some(version), None) => {
            assemble(version, &mutations, may_be_large).map_err(Error::spool_failed)?
        }
        (None, None) => match unite_notices(parts, notice_version) {
            Ok(payload) => Assembled::Whole(payload),
            Err(unreadable) => return Err(conflict(&parts[0], &parts[unreadable.max(1)])),
        },
    };
    let mut joined = parts.swap_remove(widest).sent;
    (joined.record.payload, joined.spool_file) = match payload {
        Assembled::Whole(bytes) => (bytes, None),
        Assembled::Large(large) => (Bytes::new(), Some(large)),
    };
    joined.record.schema_version = rows_version.unwrap_or_default();
    parts.drain(..).for_each(|part| joined.permit.attach(part.sent.permit));
    Ok(joined)
}

/// Takes one part, and drops the others.
pub(super) fn take_only(parts: &mut Vec<Part>, index: usize) -> BudgetedRecord {
    let part = parts.swap_remove(index);
    parts.clear();
    part.sent
}

/// The error is the index of a part that is no notice.
fn unite_notices(parts: &[Part], version: SchemaVersion) -> Result<Bytes, usize> {
    let mut notice = Notice::default();
    for (index, part) in parts.iter().enumerate() {
        let value = part.sent.record.body().ok().and_then(|body| body.prewrite_value);
        value.and_then(|value| notice.merge(value).ok()).ok_or(index)?;
    }
    Ok(notice.into_payload(version).into())
}
