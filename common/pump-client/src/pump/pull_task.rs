//! The task that pulls from one running pump, and reconnects when the connection breaks.

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::captured::Coverage;
use binlog_catalog::{CapturedTables, FilterLists};
use binlog_proto::store::{HelloResponse, Selection, TablePattern, TableSelection};
use binlog_types::{Backoff, CommitTs, Gap, GapReason, NodeId, Range};
use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tracing::Instrument as _;

use crate::pump::budget::ByteBudget;
use crate::pump::feed::{Feed, RecordFeed};
use crate::pump::go_pump::{self, PumpOptions};
use crate::pump::inbox::{Inbox, PanicGuard};
use crate::pump::receiver::Receiver;
use crate::reader_state::check_accepted;
use crate::{Error, PumpClient};

const FIRST_RETRY_PAUSE: Duration = Duration::from_millis(100);
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(3);
/// How often to log the same error of a pump again.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The task that receives the records of one pump. Dropping this stops it.
#[derive(Debug)]
pub(crate) struct PullTaskHandle {
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) memory_budget: Arc<ByteBudget>,
    task: JoinHandle<()>,
}

impl PullTaskHandle {
    /// Pulls from a running pump.
    pub(crate) fn spawn_pull(receiver: Receiver, options: PumpOptions) -> Self {
        let inbox = Arc::clone(&receiver.inbox);
        let memory_budget = Arc::clone(&receiver.memory_budget);
        let span = tracing::info_span!("pull", pump = %inbox.member.id);
        let pull_task = PullTask { receiver, options, accepted_gaps: Mutex::default() };
        let task = tokio::spawn(pull_task.run().instrument(span));
        PullTaskHandle { inbox, memory_budget, task }
    }

    /// Receives records from a source that is not a running pump.
    pub(crate) fn spawn_feed(receiver: Receiver, feed: Feed) -> Self {
        let inbox = Arc::clone(&receiver.inbox);
        let memory_budget = Arc::clone(&receiver.memory_budget);
        let task = tokio::spawn(async move {
            let _guard = PanicGuard(Arc::clone(&receiver.inbox));
            receiver.inbox.set_connected("reading its directory");
            match receiver.receive(RecordFeed::Other(feed)).await {
                Ok(()) => receiver.inbox.set_connected("done"),
                // The thread that sends to the feed has panicked.
                Err(Error::ClosedTooEarly { pump, .. }) => {
                    receiver.inbox.fail(Error::TaskPanicked { pump })
                }
                Err(error) => receiver.inbox.fail(error),
            }
        });
        PullTaskHandle { inbox, memory_budget, task }
    }
}

impl Drop for PullTaskHandle {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct PullTask {
    receiver: Receiver,
    options: PumpOptions,
    /// Gaps that the operator has accepted. The pump still sends the records that it has inside
    /// them.
    accepted_gaps: Mutex<Vec<Gap>>,
}

impl PullTask {
    async fn run(self) {
        let _guard = PanicGuard(Arc::clone(&self.receiver.inbox));
        let mut backoff = Backoff::new(FIRST_RETRY_PAUSE, MAX_RETRY_PAUSE);
        let mut last_logged: Option<(String, Instant)> = None;
        loop {
            let received_before = self.inbox().received_through();
            let error = match self.pull_once().await {
                Ok(()) => {
                    self.inbox().set_connected("done");
                    return;
                }
                Err(error) if error.is_retryable() => error,
                Err(error) => match self.skip_accepted_gap(error) {
                    Ok(()) => continue,
                    Err(error) => return self.inbox().fail(error),
                },
            };
            if self.inbox().received_through() > received_before {
                backoff.reset();
            }
            let error_text = error.to_string();
            let should_log = |(text, at): &(String, Instant)| {
                *text != error_text || at.elapsed() >= LOG_INTERVAL
            };
            if last_logged.as_ref().is_none_or(should_log) {
                tracing::warn!(
                    host = self.inbox().member.host,
                    position = %self.inbox().position(),
                    error = error_text,
                    "cannot read from the pump; trying again"
                );
                last_logged = Some((error_text.clone(), Instant::now()));
            }
            self.inbox().set_disconnected(error_text);
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }

    /// Continues after missing binlogs if the operator has accepted the gap, or if the pump is a
    /// replica. Returns every other error.
    fn skip_accepted_gap(&self, error: Error) -> Result<(), Error> {
        let pump_id = self.pump_id();
        let gap = match &error {
            Error::Purged { safe_point, .. } => {
                let range = Range { after: self.inbox().position(), through: *safe_point };
                Gap { range, reason: GapReason::Purged }
            }
            Error::Gap { gap, .. } => {
                if self.accepted_gaps.lock().iter().any(|accepted| accepted.range == gap.range) {
                    return Err(self.receiver.invalid_response(format!(
                        "it reports the gap {} again, although the request accepts it",
                        gap.range
                    )));
                }
                gap.clone()
            }
            _ => return Err(error),
        };
        if self.inbox().member.is_replica {
            // Another replica may have the records. The merge decides.
            self.inbox().add_gap(gap.clone());
        } else {
            check_accepted(&*self.options.reader_state, pump_id, &gap)?;
        }
        match error {
            Error::Purged { .. } => self.inbox().advance(gap.range.through),
            _ => self.accepted_gaps.lock().push(gap),
        }
        Ok(())
    }

    fn pump_id(&self) -> &NodeId {
        self.receiver.pump_id()
    }

    fn inbox(&self) -> &Inbox {
        &self.receiver.inbox
    }

    /// Pulls over one connection, up to the end of the range.
    async fn pull_once(&self) -> Result<(), Error> {
        let PumpOptions { connect, reader_state, cluster, .. } = &self.options;
        let pump_id = self.pump_id();
        let host = &self.inbox().member.host;
        let client = PumpClient::connect_with(pump_id, host, *cluster, connect).await?;
        let last_seen =
            self.inbox().last_seen_store().or_else(|| reader_state.last_seen_store(pump_id));
        if let Some(store) = last_seen {
            client.set_last_seen_store(store);
        }
        let is_replica = self.inbox().member.is_replica;
        let hello = match client.hello().await {
            Ok(hello) => hello,
            Err(error) if error.is_unimplemented() => {
                return go_pump::pull(&self.receiver, &self.options).await;
            }
            Err(error @ Error::WrongStore { .. }) => {
                client.forget_store();
                let hello = client.hello().await?;
                // The new store of a replica says where it begins, so nothing can be missed.
                if !(is_replica && hello.captured_after.is_some()) {
                    let store = client.last_seen_store();
                    if !store.is_some_and(|store| reader_state.accepts_store(pump_id, store.uuid)) {
                        return Err(error);
                    }
                    tracing::warn!(%error, "continuing with another store of this pump, because \
                        accept-store names it: binlogs of the earlier store may be missing");
                }
                hello
            }
            Err(error) => return Err(error),
        };
        let captured = client.captured_tables(&hello).await?;
        let selection = self.selection(&hello, &captured);
        match hello.captured_after.map(CommitTs::new) {
            Some(through) if is_replica => {
                self.inbox().skip_to_stream();
                let range = Range { after: CommitTs::ZERO, through };
                self.inbox().add_gap(Gap { range, reason: GapReason::NotCaptured });
                self.inbox().set_captured(captured);
            }
            None if !is_replica => {}
            // The pump and the member list disagree on whether the pump captures, so the list is
            // stale. Retry until the caller reads the registry again and replaces this task.
            _ => return Err(Error::ClosedTooEarly { pump: pump_id.clone(), host: host.clone() }),
        }
        let store = client.last_seen_store();
        if let Some(store) = store
            && last_seen != Some(store)
        {
            let save_error = |why| Error::StateNotSaved { pump: pump_id.clone(), why };
            reader_state.save_store(pump_id, store).map_err(save_error)?;
        }
        self.inbox().set_last_seen_store(store);
        let watermark = store.map_or(CommitTs::ZERO, |store| store.watermark);
        self.scan(&client, watermark, selection.as_ref()).await
    }

    /// What to ask of the pump. One that has no needed table is asked for just these, so that it
    /// sends only its DDLs and its position.
    fn selection(&self, hello: &HelloResponse, captured: &CapturedTables) -> Option<Selection> {
        if self.options.selection.is_some() || captured.is_everything() {
            return self.options.selection.clone();
        }
        let needed = self.options.needed_tables.as_ref()?;
        let after = self.inbox().position().max(CommitTs::new(hello.captured_after?));
        let range = Range { after, through: CommitTs::MAX };
        if Coverage::new(needed, &[captured]).is_useful(0, range) {
            return None;
        }
        let FilterLists { do_dbs, do_tables, ignore_dbs, ignore_tables } = needed.clone();
        let pattern = |(database, table)| TablePattern { database, table };
        let tables = TableSelection {
            do_databases: do_dbs,
            do_tables: do_tables.into_iter().map(pattern).collect(),
            ignored_databases: ignore_dbs,
            ignored_tables: ignore_tables.into_iter().map(pattern).collect(),
        };
        Some(Selection { tables: Some(tables), ..Selection::default() })
    }

    async fn scan(
        &self,
        client: &PumpClient,
        watermark: CommitTs,
        selection: Option<&Selection>,
    ) -> Result<(), Error> {
        // The pump refuses a range that ends above its watermark, up to which it is complete. So
        // read such a range without an end, and stop when its last record was received.
        let through = self.receiver.through.filter(|through| *through <= watermark);
        let batch_bytes = (self.receiver.memory_budget.limit() / 4).clamp(64 << 10, 4 << 20);
        let after = self.inbox().position();
        let accepted_gaps = self.accepted_gaps.lock().clone();
        let stream = client
            .scan(after, through, selection, batch_bytes, Duration::ZERO, &accepted_gaps)
            .await?;
        self.inbox().set_connected("connected, waiting for its watermark");
        self.receiver.receive_from_pump(client, stream, watermark).await
    }
}
