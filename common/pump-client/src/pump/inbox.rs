//! Holds the received records of one pump until the stream merges them with the records of other
//! pumps.

use std::sync::Arc;

use binlog_catalog::CapturedTables;
use binlog_types::{CommitTs, Gap, RecordId};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::pump::member::{Member, MemberStatus};
use crate::record::BudgetedRecord;
use crate::{Error, LastSeenStore};

/// The received records of one pump, and the state of the task that receives them.
#[derive(Debug)]
pub struct Inbox {
    pub(crate) member: Member,
    state: Mutex<State>,
    /// Wakes the stream.
    stream_wakeup: Arc<Notify>,
}

/// What a member has sent since the stream last polled its inbox.
#[derive(Debug)]
pub struct Received {
    /// New records, in order.
    pub records: Vec<BudgetedRecord>,
    /// New gaps of a replica.
    pub gaps: Vec<Gap>,
    /// What a replica has said about its tables, once for each connection.
    pub(crate) announcements: Vec<Announcement>,
    /// Every record up to this id was received, except in gaps.
    pub through: RecordId,
}

/// The tables that a replica has in the records that it sends after `after`.
#[derive(Debug)]
pub(crate) struct Announcement {
    pub(crate) after: RecordId,
    pub(crate) captured: CapturedTables,
}

#[derive(Debug)]
struct State {
    records: Vec<BudgetedRecord>,
    gaps: Vec<Gap>,
    announcements: Vec<Announcement>,
    /// The stream has returned all records up to here. A replica that connects need not send them.
    stream_position: CommitTs,
    /// Every record up to this id was received.
    received_through: RecordId,
    store: Option<LastSeenStore>,
    error: Option<Error>,
    activity: String,
    is_connected: bool,
    /// Since when the pump is not connected. None: it is connected.
    disconnected_since: Option<Instant>,
}

impl Inbox {
    /// Creates the inbox of a member that has sent all records up to `after`.
    pub fn new(
        member: Member,
        after: RecordId,
        store: Option<LastSeenStore>,
        stream_wakeup: Arc<Notify>,
    ) -> Self {
        let activity = "connecting".to_owned();
        let state = State {
            records: Vec::new(),
            gaps: Vec::new(),
            announcements: Vec::new(),
            stream_position: CommitTs::ZERO,
            received_through: after,
            store,
            error: None,
            activity,
            is_connected: false,
            disconnected_since: Some(Instant::now()),
        };
        Inbox { member, state: Mutex::new(state), stream_wakeup }
    }

    /// Returns what was received since the last call, and saves the stream's position.
    ///
    /// # Errors
    /// The error that ended the receiving task.
    pub fn take_records(&self, stream_position: CommitTs) -> Result<Received, Error> {
        let mut state = self.state.lock();
        state.stream_position = stream_position;
        // Return the records that were received before the error first.
        if state.records.is_empty()
            && let Some(error) = state.error.take()
        {
            return Err(error);
        }
        let records = std::mem::take(&mut state.records);
        let gaps = std::mem::take(&mut state.gaps);
        let announcements = std::mem::take(&mut state.announcements);
        Ok(Received { records, gaps, announcements, through: state.received_through })
    }

    /// Records which tables a replica has. Call this for each connection, before its first record.
    pub fn set_captured(&self, captured: CapturedTables) {
        let mut state = self.state.lock();
        let after = state.received_through;
        state.announcements.push(Announcement { after, captured });
        self.stream_wakeup.notify_one();
    }

    /// Records a gap in a replica's records. Call this before its position passes the start of the
    /// gap.
    pub fn add_gap(&self, mut gap: Gap) {
        let mut state = self.state.lock();
        gap.range.after = gap.range.after.max(state.received_through.complete_through());
        if !gap.range.is_empty() {
            state.gaps.push(gap);
        }
        self.stream_wakeup.notify_one();
    }

    /// Skips the records that the stream has already received from other replicas.
    pub fn skip_to_stream(&self) {
        let position = self.state.lock().stream_position;
        self.advance(position);
    }

    /// Whether the receiving task has failed, and [`Inbox::take_records`] has not returned the
    /// error yet.
    pub(crate) fn has_failed(&self) -> bool {
        self.state.lock().error.is_some()
    }

    /// The id up to which every record was received.
    pub(crate) fn received_through(&self) -> RecordId {
        self.state.lock().received_through
    }

    /// The commit_ts up to which every record was received.
    pub fn position(&self) -> CommitTs {
        self.received_through().complete_through()
    }

    /// The pump's store, as the last connection saw it.
    pub(crate) fn last_seen_store(&self) -> Option<LastSeenStore> {
        self.state.lock().store
    }

    pub(crate) fn status(&self) -> MemberStatus {
        let state = self.state.lock();
        MemberStatus {
            id: self.member.id.clone(),
            host: self.member.host.clone(),
            is_replica: self.member.is_replica,
            complete_through: state.received_through.complete_through(),
            activity: state.activity.clone(),
            waiting_tables: None,
            is_connected: state.is_connected,
            unreachable_for: state.disconnected_since.map(|since| since.elapsed()),
        }
    }

    pub(crate) fn add_record(&self, budgeted: BudgetedRecord) {
        let mut state = self.state.lock();
        state.received_through = state.received_through.max(budgeted.record.id());
        state.records.push(budgeted);
    }

    /// Notes that every record at or below `commit_ts` was received.
    pub(crate) fn advance(&self, commit_ts: CommitTs) {
        self.advance_to_record(RecordId::last_at(commit_ts));
    }

    /// Notes that every record up to `id` was received.
    pub(crate) fn advance_to_record(&self, id: RecordId) {
        let mut state = self.state.lock();
        state.received_through = state.received_through.max(id);
        drop(state);
        self.stream_wakeup.notify_one();
    }

    /// Marks the pump as connected, and says what the receiving task is doing.
    pub(crate) fn set_connected(&self, activity: &str) {
        let mut state = self.state.lock();
        state.activity = activity.to_owned();
        state.is_connected = true;
        state.disconnected_since = None;
    }

    /// Marks the pump as disconnected while the receiving task waits to retry.
    pub(crate) fn set_disconnected(&self, error_text: String) {
        let mut state = self.state.lock();
        state.activity = error_text;
        state.is_connected = false;
        state.disconnected_since.get_or_insert_with(Instant::now);
    }

    pub(crate) fn fail(&self, error: Error) {
        let mut state = self.state.lock();
        state.activity = error.to_string();
        state.is_connected = false;
        state.error = Some(error);
        drop(state);
        self.stream_wakeup.notify_one();
    }

    pub(crate) fn set_last_seen_store(&self, store: Option<LastSeenStore>) {
        self.state.lock().store = store;
    }

    /// Wakes the stream, which may have to take records to free memory for new ones.
    pub(crate) fn wake_stream(&self) {
        self.stream_wakeup.notify_one();
    }
}

/// Reports to the stream if the receiving task panics. Otherwise the stream would wait for ever.
pub(crate) struct PanicGuard(pub(crate) Arc<Inbox>);

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.fail(Error::TaskPanicked { pump: self.0.member.id.clone() });
        }
    }
}
