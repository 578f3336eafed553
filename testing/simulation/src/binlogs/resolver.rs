//! A pump's questions to TiKV and to other pumps. The code that reads TiKV's status is real.

use std::time::Duration;

use binlog_cluster::TxnStatus;
use binlog_server::internals::{
    OutcomeQuery, OutcomeReply, may_be_lost, needs_gc_safe_point, read_status,
};
use binlog_storage::Commit;
use binlog_types::{CommitTs, RecordId};

use super::tikv::Tikv;
use crate::event::Query;
use crate::log::Log;

/// Whether another pump has a transaction.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Location {
    Found,
    Nowhere,
    /// A pump is down, or its watermark has not reached the transaction.
    Unknown,
}

pub(super) fn ask_tikv(
    tikv: &mut Tikv,
    query: &Query,
    watermark: CommitTs,
    time: Duration,
) -> OutcomeReply {
    let prewrite = &query.prewrite;
    let now = tikv.next_ts(time);
    let OutcomeQuery::Status { rollback_if_not_exist } = query.kind else {
        return match tikv.status(prewrite.start_ts) {
            TxnStatus::Locked { .. } => OutcomeReply::Locked { ends_in: Duration::ZERO },
            TxnStatus::Committed(commit_ts) => OutcomeReply::Committed(commit_ts),
            TxnStatus::RolledBack | TxnStatus::RolledBackUnseen => OutcomeReply::RolledBack,
            TxnStatus::NotFound => OutcomeReply::NotFound,
        };
    };
    let lost_through =
        may_be_lost(prewrite.start_ts, watermark, tikv.gc_safe_point).then_some(tikv.gc_safe_point);
    let status = tikv.check_txn_status(
        prewrite.start_ts,
        now,
        rollback_if_not_exist && lost_through.is_none(),
    );
    let has_asked_pd = rollback_if_not_exist || needs_gc_safe_point(status, prewrite, now);
    read_status(status, prewrite, now, lost_through.filter(|_| has_asked_pd))
}

pub(super) fn find_transaction<'a>(
    others: impl Iterator<Item = Option<&'a Log>>,
    commit: &Commit,
) -> Location {
    let id = RecordId { commit_ts: commit.commit_ts, start_ts: commit.start_ts };
    let mut location = Location::Nowhere;
    for log in others {
        match log.filter(|log| log.watermark >= id.commit_ts) {
            // A scan fails at a gap, even if the pump has the record.
            Some(log) if log.gaps.iter().any(|gap| gap.range.contains(id.commit_ts)) => {}
            Some(log) if log.records.contains_key(&id) => return Location::Found,
            Some(_) => {}
            None => location = Location::Unknown,
        }
    }
    location
}
