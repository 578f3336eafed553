//! The status of a stream. Others can read it while the stream is busy.

use std::sync::Arc;

use binlog_types::{CommitTs, NodeId};
use parking_lot::Mutex;

use crate::pump::advance::Demand;
use crate::pump::inbox::Inbox;
use crate::pump::member::MemberStatus;

/// The status of a stream. It is cheap to clone, and can outlive the stream.
#[derive(Clone, Debug, Default)]
pub struct StreamStatus {
    pub(crate) inboxes: Arc<Mutex<Vec<Arc<Inbox>>>>,
    /// What the stream waits for, if that is not a pump. Empty: nothing else.
    pub(crate) other_wait: Arc<Mutex<String>>,
    pub(crate) table_waits: Arc<Mutex<Vec<TableWait>>>,
    pub(crate) demand: Demand,
}

/// Tables that hold the stream back, and the capturing pumps that may have their next rows.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TableWait {
    pub(crate) tables: String,
    pub(crate) pumps: Vec<NodeId>,
}

impl StreamStatus {
    /// Lets the stream reach `wanted` without waiting for the next tick of idle pumps. `wanted`
    /// should not be in the future: until then, no pump would be asked again.
    pub fn request_advance(&self, wanted: CommitTs) {
        self.demand.raise(wanted);
    }

    /// The status of each pump.
    pub fn members(&self) -> Vec<MemberStatus> {
        let mut members: Vec<_> = self.inboxes.lock().iter().map(|inbox| inbox.status()).collect();
        let waits = self.table_waits.lock();
        for member in &mut members {
            let own = waits.iter().filter(|wait| wait.pumps.contains(&member.id));
            let tables: Vec<&str> = own.map(|wait| wait.tables.as_str()).collect();
            member.waiting_tables = (!tables.is_empty()).then(|| tables.join(" and "));
        }
        members
    }

    /// A human-readable description of what the stream is waiting for: the schema, or the pump that
    /// is furthest behind.
    pub fn waits_for(&self) -> String {
        let other_wait = self.other_wait.lock().clone();
        if !other_wait.is_empty() {
            return other_wait;
        }
        let members = self.members();
        let with_tables = |member: &MemberStatus| {
            Some(format!("{} from {}", member.waiting_tables.as_ref()?, describe(member)))
        };
        let awaited: Vec<String> = members.iter().filter_map(with_tables).collect();
        if !awaited.is_empty() {
            return awaited.join("; ");
        }
        if !members.is_empty() && members.iter().all(|member| member.is_replica) {
            return members.iter().map(describe).collect::<Vec<_>>().join("; or ");
        }
        match members.iter().min_by_key(|m| (m.complete_through, m.is_connected)) {
            None => "no pump is registered".to_owned(),
            Some(member) => describe(member),
        }
    }
}

fn describe(member: &MemberStatus) -> String {
    let MemberStatus { id, host, complete_through, activity, .. } = member;
    format!("pump {id} at {host} (received up to {complete_through}): {activity}")
}
