//! Connects a [`ChangeFeed`] with PD and TiKV. Tasks do the I/O, and send their results through one
//! queue.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use binlog_cluster::{PdClient, ROLLBACK_AFTER, TikvClient};
use binlog_types::CommitTs;
use futures::StreamExt as _;
use prost::Message as _;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, timeout};
use tonic::{Code, Status};

use crate::change_feed::ChangeFeed;
use crate::coverage::{Action, Region};
use crate::error::Error;
use crate::lock_resolver::resolve_locks;
use crate::message::FeedMessage;
use crate::store_stream::{Method, StoreStream};

/// The maximum size of the queued messages, in bytes. Above it, backpressure is applied to TiKV.
const QUEUE_BYTES: usize = 8 << 20;
/// The minimum memory overhead of a decoded message, in addition to its encoded size.
const MESSAGE_OVERHEAD: usize = 512;
/// The longest time between two polls of the change feed's actions.
const TICK: Duration = Duration::from_millis(25);
/// The shortest time between two warnings about the same store, or about locks.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The result of a task. `stream` numbers the streams to a store, so that late messages of a closed
/// stream can be ignored.
#[derive(Debug)]
enum Input {
    Message { store: u64, stream: u64, message: FeedMessage, permit: OwnedSemaphorePermit },
    StreamEnded { store: u64, stream: u64, status: Status },
    Regions(Vec<Region>),
    Locks { region: u64, any_alive: Result<bool, binlog_cluster::Error> },
}

/// What the subscriber knows about a store.
#[derive(Debug, Default)]
struct Store {
    open: Option<(StoreStream, AbortHandle)>,
    /// The number of the last stream that was opened.
    stream: u64,
    method: Method,
    warned_at: Option<Instant>,
}

/// Executes the actions of a [`ChangeFeed`]. Dropping the subscriber ends all tasks and
/// subscriptions.
#[derive(Debug)]
pub(crate) struct Subscriber {
    pub(crate) feed: ChangeFeed,
    /// All changes at or below this are in `feed`.
    pub(crate) resolved: CommitTs,
    /// How long a lock must have been expired before its transaction is rolled back.
    pub(crate) rollback_after: Duration,
    pd: PdClient,
    tikv: TikvClient,
    stores: HashMap<u64, Store>,
    sender: UnboundedSender<Input>,
    inputs: UnboundedReceiver<Input>,
    queue_budget: Arc<Semaphore>,
    tasks: JoinSet<()>,
    started: Instant,
    warned_about_locks_at: Option<Instant>,
}

impl Subscriber {
    pub(crate) fn new(pd: PdClient, feed: ChangeFeed) -> Self {
        let (sender, inputs) = unbounded_channel();
        Subscriber {
            resolved: feed.resolved(),
            feed,
            rollback_after: ROLLBACK_AFTER,
            tikv: TikvClient::new(pd.clone()),
            pd,
            stores: HashMap::new(),
            sender,
            inputs,
            queue_budget: Arc::new(Semaphore::new(QUEUE_BYTES)),
            tasks: JoinSet::new(),
            started: Instant::now(),
            warned_about_locks_at: None,
        }
    }

    /// Waits for the next input, at most for a tick. Then does the same as [`Subscriber::poll`].
    /// Cancel safe.
    pub(crate) async fn wait(&mut self) -> Result<(), Error> {
        let first = timeout(TICK, self.inputs.recv()).await.ok().flatten();
        self.handle_inputs(first)
    }

    /// Passes the waiting inputs to the change feed, and starts the tasks that it asks for.
    pub(crate) fn poll(&mut self) -> Result<(), Error> {
        self.handle_inputs(None)
    }

    /// See [`ChangeFeed::add_ranges`].
    pub(crate) fn add_ranges(&mut self, ranges: Vec<crate::key_range::KeyRange>, after: CommitTs) {
        let now = self.started.elapsed();
        self.feed.add_ranges(ranges, after, now);
        self.resolved = self.feed.resolved();
        while let Some(action) = self.feed.next_action(now) {
            self.execute(action, now);
        }
    }

    fn handle_inputs(&mut self, mut first: Option<Input>) -> Result<(), Error> {
        let now = self.started.elapsed();
        let mut bytes = 0;
        let mut has_resolved_ts = false;
        // The tasks keep filling the queue. Stop early, so that the recorder is not starved.
        while bytes < QUEUE_BYTES / 4 {
            let Some(input) = first.take().or_else(|| self.inputs.try_recv().ok()) else { break };
            match input {
                Input::Message { store, stream, message, permit }
                    if self.is_open(store, stream) =>
                {
                    bytes += permit.num_permits();
                    has_resolved_ts |= message.resolved_ts.is_some();
                    self.feed.receive(store, message, now)?;
                }
                Input::StreamEnded { store, stream, status } if self.is_open(store, stream) => {
                    self.handle_stream_end(store, &status);
                    self.close(store, now);
                }
                Input::Message { .. } | Input::StreamEnded { .. } => {}
                Input::Regions(regions) => self.feed.regions_found(regions, now),
                Input::Locks { region, any_alive } => {
                    if let Err(error) = &any_alive
                        && claim_warning(&mut self.warned_about_locks_at)
                    {
                        tracing::warn!(region, %error, "cannot look for locks of dead \
                            transactions; trying again");
                    }
                    self.feed.locks_resolved(region, any_alive.unwrap_or(false), now);
                }
            }
        }
        if has_resolved_ts {
            self.resolved = self.feed.resolved();
        }
        while let Some(action) = self.feed.next_action(now) {
            self.execute(action, now);
        }
        reap(&mut self.tasks);
        Ok(())
    }

    fn execute(&mut self, action: Action, now: Duration) {
        let pd = self.pd.clone();
        let tikv = self.tikv.clone();
        let sender = self.sender.clone();
        // Sending a result fails only if the subscriber is gone.
        match action {
            Action::Subscribe(request) => self.stream_to(request.store).subscribe(&request),
            Action::Unsubscribe { store, region, request_id } => {
                let open = self.stores.get(&store).and_then(|store| store.open.as_ref());
                if open.is_some_and(|(stream, _)| !stream.unsubscribe(region, request_id)) {
                    self.close(store, now);
                }
            }
            Action::FindRegions(range) => {
                self.tasks.spawn(async move {
                    let found = pd.regions(range.start, range.end).await;
                    let found = found.inspect_err(
                        |error| tracing::warn!(%error, "cannot ask PD for regions; trying again"),
                    );
                    let regions = found
                        .iter()
                        .flatten()
                        .filter_map(|(region, leader)| Region::new(region, *leader));
                    let _ = sender.send(Input::Regions(regions.collect()));
                });
            }
            Action::ResolveLocks { region, range, through } => {
                let rollback_after = self.rollback_after;
                self.tasks.spawn(async move {
                    let any_alive =
                        resolve_locks(&pd, &tikv, &range, through, rollback_after).await;
                    let _ = sender.send(Input::Locks { region, any_alive });
                });
            }
        }
    }

    /// Returns the stream to a store. Opens it if necessary.
    fn stream_to(&mut self, id: u64) -> &StoreStream {
        let store = self.stores.entry(id).or_default();
        let (stream, _) = store.open.get_or_insert_with(|| {
            store.stream += 1;
            let pd = self.pd.clone();
            let connect = async move {
                let channel = pd
                    .connect_store(id)
                    .await
                    .map_err(|error| Status::unavailable(error.to_string()))?;
                channel.ok_or_else(|| Status::unavailable("PD does not know the store"))
            };
            let (requests, messages) =
                StoreStream::open(connect, self.pd.cluster_id(), store.method);
            let stream = store.stream;
            let sender = self.sender.clone();
            let budget = Arc::clone(&self.queue_budget);
            let receive = async move {
                let mut messages = pin!(messages);
                let status = loop {
                    let message = match messages.next().await {
                        Some(Ok(message)) => message,
                        Some(Err(status)) => break status,
                        None => break Status::unavailable("the store has closed the stream"),
                    };
                    let bytes = (message.encoded_len() + MESSAGE_OVERHEAD).min(QUEUE_BYTES);
                    let Ok(permit) = Arc::clone(&budget).acquire_many_owned(bytes as u32).await
                    else {
                        return;
                    };
                    let _ = sender.send(Input::Message { store: id, stream, message, permit });
                };
                let _ = sender.send(Input::StreamEnded { store: id, stream, status });
            };
            (requests, self.tasks.spawn(receive))
        });
        stream
    }

    fn is_open(&self, store: u64, stream: u64) -> bool {
        self.stores.get(&store).is_some_and(|store| store.open.is_some() && store.stream == stream)
    }

    /// Logs why a stream has ended, and chooses the method for the next one.
    fn handle_stream_end(&mut self, id: u64, status: &Status) {
        let store = self.stores.entry(id).or_default();
        if status.code() == Code::Unimplemented && store.method == Method::V2 {
            store.method = Method::V1;
            tracing::info!(
                store = id,
                "the store is older than TiKV 7.3, so the capture uses EventFeed"
            );
        } else if claim_warning(&mut store.warned_at) {
            tracing::warn!(
                store = id,
                error = status.message(),
                "lost the change feed of a store; subscribing its regions again"
            );
        }
    }

    fn close(&mut self, store: u64, now: Duration) {
        if let Some((_, task)) = self.stores.get_mut(&store).and_then(|store| store.open.take()) {
            task.abort();
        }
        self.feed.store_failed(store, now);
    }
}

/// Limits the rate of a warning. Returns true, and sets `warned_at`, if the caller may log it now.
fn claim_warning(warned_at: &mut Option<Instant>) -> bool {
    let is_due = warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
    if is_due {
        *warned_at = Some(Instant::now());
    }
    is_due
}

/// Removes the tasks that have ended, and propagates a panic. The feed would otherwise wait forever
/// for that task's result, and the resolved ts would stop advancing.
fn reap(tasks: &mut JoinSet<()>) {
    while let Some(end) = tasks.try_join_next() {
        if let Err(Ok(panic)) = end.map_err(tokio::task::JoinError::try_into_panic) {
            std::panic::resume_unwind(panic);
        }
    }
}

#[cfg(test)]
mod tests {
    use binlog_testkit::FakeCluster;
    use binlog_types::TlsConfig;

    use super::*;
    use crate::change_feed::MemoryLimit;
    use crate::key_range::KeyRange;

    #[tokio::test]
    #[should_panic = "a bug in a stream"]
    async fn the_panic_of_a_task_reaches_the_capture_task() {
        let cluster = FakeCluster::without_etcd().unwrap();
        let pd = PdClient::connect(&[cluster.url()], &TlsConfig::default()).await.unwrap();
        let limit = MemoryLimit::new(std::env::temp_dir());
        let feed = ChangeFeed::new(vec![KeyRange::of_table(1)], CommitTs::ZERO, limit);
        let mut subscriber = Subscriber::new(pd, feed);
        // A stream that is closed on purpose is aborted, which is not a failure.
        subscriber.tasks.spawn(std::future::pending()).abort();
        let crashing = subscriber.tasks.spawn(async { panic!("a bug in a stream") });
        while !crashing.is_finished() {
            tokio::task::yield_now().await;
        }
        subscriber.wait().await.unwrap();
    }
}
