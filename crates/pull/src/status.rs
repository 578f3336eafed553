//! The status of a stream. Others can read it while the stream is busy.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::pump::inbox::Inbox;
use crate::pump::member::MemberStatus;

/// The status of a stream. It is cheap to clone, and can outlive the stream.
#[derive(Clone, Debug, Default)]
pub struct StreamStatus {
    pub(crate) inboxes: Arc<Mutex<Vec<Arc<Inbox>>>>,
    /// What the stream waits for, if that is not a pump. Empty: nothing else.
    pub(crate) other_wait: Arc<Mutex<String>>,
}

impl StreamStatus {
    /// The status of each pump.
    pub fn members(&self) -> Vec<MemberStatus> {
        self.inboxes.lock().iter().map(|inbox| inbox.status()).collect()
    }

    /// What the stream waits for, in words: the schema, or the pump that is furthest behind.
    pub fn waits_for(&self) -> String {
        let other_wait = self.other_wait.lock().clone();
        if !other_wait.is_empty() {
            return other_wait;
        }
        let members = self.members();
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
