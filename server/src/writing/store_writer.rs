//! Passes writes from the async gRPC services to the store's thread, and returns the results.
//!
//! Waking another thread takes longer than storing a small binlog, so each service runtime collects
//! its writes in a vector and hands them over as one batch. Likewise, the store returns the results
//! of a whole batch with a single wakeup.

use std::sync::Arc;

use binlog_storage::{Store, Write, WriteCallback, WriteResult};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio_util::sync::CancellationToken;

use crate::serving::budget::RequestPermit;

/// The writer of one service runtime. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct StoreWriter {
    state: Arc<WriterState>,
}

#[derive(Debug, Default)]
struct WriterState {
    requests: Mutex<Requests>,
    results: Mutex<Vec<(u64, WriteResult)>>,
    wake: Notify,
}

#[derive(Debug, Default)]
struct Requests {
    queue: Vec<(u64, Write)>,
    pending: PendingWrites,
    is_closed: bool,
}

/// The writes that await their result, indexed by token. Tokens are reused, so the vector stays
/// small.
#[derive(Debug, Default)]
struct PendingWrites {
    writes: Vec<Option<PendingWrite>>,
    free_tokens: Vec<usize>,
}

#[derive(Debug)]
struct PendingWrite {
    reply: oneshot::Sender<WriteResult>,
    /// The permit for the write's memory. Kept here, because the store may still hold the write
    /// after the client has given up.
    _permit: Option<RequestPermit>,
}

impl PendingWrites {
    /// Adds a write, and returns its token.
    fn insert(&mut self, pending_write: PendingWrite) -> u64 {
        let token = self.free_tokens.pop().unwrap_or(self.writes.len());
        if token == self.writes.len() {
            self.writes.push(None);
        }
        self.writes[token] = Some(pending_write);
        token as u64
    }

    fn take(&mut self, token: u64) -> Option<PendingWrite> {
        let token = usize::try_from(token).ok()?;
        let pending_write = self.writes.get_mut(token)?.take()?;
        self.free_tokens.push(token);
        Some(pending_write)
    }
}

impl WriteCallback for WriterState {
    fn completed(&self, mut results: Vec<(u64, WriteResult)>) {
        {
            let mut unread = self.results.lock();
            if unread.is_empty() {
                *unread = results;
            } else {
                unread.append(&mut results);
            }
        }
        self.wake.notify_one();
    }
}

/// The pump stopped before the store answered. The write may have been stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Closed;

impl StoreWriter {
    /// Creates a writer. Its writes wait until [`StoreWriter::run`] is called.
    pub(crate) fn new() -> Self {
        StoreWriter { state: Arc::default() }
    }

    /// Stores one write and waits until it is durable. If the caller stops waiting, the write still
    /// keeps its permit until the store has answered.
    ///
    /// # Errors
    /// [`Closed`] when the pump stops.
    pub(crate) async fn write(
        &self,
        write: Write,
        permit: Option<RequestPermit>,
    ) -> Result<WriteResult, Closed> {
        let (reply, receiver) = oneshot::channel();
        let was_empty = {
            let mut requests = self.state.requests.lock();
            if requests.is_closed {
                return Err(Closed);
            }
            let token = requests.pending.insert(PendingWrite { reply, _permit: permit });
            requests.queue.push((token, write));
            requests.queue.len() == 1
        };
        if was_empty {
            self.state.wake.notify_one();
        }
        receiver.await.map_err(|_| Closed)
    }

    /// Forwards writes and results until `stop` is canceled. Then refuses new writes, and waits
    /// for the submitted ones.
    pub(crate) async fn run(self, store: Store, stop: CancellationToken) {
        let callback: Arc<dyn WriteCallback> = Arc::clone(&self.state) as Arc<dyn WriteCallback>;
        let mut in_store = 0_usize;
        let mut is_stopping = false;
        loop {
            if is_stopping {
                self.state.wake.notified().await;
            } else {
                tokio::select! {
                    () = self.state.wake.notified() => {}
                    () = stop.cancelled() => {
                        is_stopping = true;
                        self.state.requests.lock().is_closed = true;
                    }
                }
            }
            let batch = std::mem::take(&mut self.state.requests.lock().queue);
            if !batch.is_empty() {
                in_store += batch.len();
                store.submit(batch, &callback);
            }
            let results = std::mem::take(&mut *self.state.results.lock());
            if !results.is_empty() {
                in_store = in_store.saturating_sub(results.len());
                self.send_results(results);
            }
            if is_stopping && in_store == 0 {
                return;
            }
        }
    }

    fn send_results(&self, results: Vec<(u64, WriteResult)>) {
        let mut requests = self.state.requests.lock();
        for (token, result) in results {
            if let Some(pending_write) = requests.pending.take(token) {
                // The client may have given up. Its write is stored anyway.
                let _ = pending_write.reply.send(result);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;
    use std::time::Duration;

    use binlog_storage::{FailPoint, FailPoints, Options};
    use binlog_types::{ClusterId, NodeId, StartTs, SystemClock};
    use tokio::time::timeout;

    use super::*;
    use crate::serving::budget::{Budget, Client};

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_client_that_gives_up_leaves_its_permit_with_its_write() {
        let dir = tempfile::tempdir().unwrap();
        let (disk, stalls) = channel::<()>();
        let stalls = Mutex::new(stalls);
        let mut options =
            Options::new(ClusterId(1), NodeId::new("pump").unwrap(), SystemClock::handle());
        options.tuning.failpoints = FailPoints::new(move |point| {
            if point == FailPoint::BeforeBatch {
                // Blocks until the test drops the sender.
                let _ = stalls.lock().recv();
            }
            None
        });
        let store = Store::open(dir.path(), options).unwrap();
        let writer = StoreWriter::new();
        let stop = CancellationToken::new();
        let carrying = tokio::spawn(writer.clone().run(store, stop.clone()));
        let budget = Budget::new(100);
        let client = Client::default();
        let prewrite = Write::Prewrite(binlog_storage::Prewrite {
            start_ts: StartTs::new(5),
            schema_version: binlog_types::SchemaVersion(1),
            ddl: false,
            key: "key".into(),
            payload: vec![0; 100].into(),
        });
        for reserved in [40, 80] {
            let writing = writer.write(prewrite.clone(), budget.reserve(&client, 40).await);
            assert!(timeout(Duration::from_millis(100), writing).await.is_err(), "the disk stalls");
            assert_eq!(budget.reserved_bytes(), reserved);
        }
        drop(disk);
        stop.cancel();
        carrying.await.unwrap();
        assert_eq!(budget.reserved_bytes(), 0, "the store has answered");
    }
}
