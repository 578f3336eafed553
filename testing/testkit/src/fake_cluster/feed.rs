//! The change feed of the fake cluster's stores. It plays a recording of a real TiKV, or sends what a test makes up.

use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use binlog_proto::cdcpb::change_data_request::Request as Kind;
use binlog_proto::cdcpb::change_data_server::ChangeData;
use binlog_proto::cdcpb::event::Row;
use binlog_proto::cdcpb::{ChangeDataEvent, ChangeDataRequest, ResolvedTs};
use binlog_types::Ts;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::{FakeCluster, Member, State};
use crate::change_feed::{self, Delivery, Frame, Player};
use crate::wait_until;

/// The ids of the stores in the recordings.
const STORES: [u64; 3] = [1, 4, 5];
/// How long to wait for a client before its changes go into a scan instead.
const SUBSCRIBER_PATIENCE: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct Feed {
    pub(super) player: Player,
    pub(super) store_urls: Vec<(u64, String)>,
    unplayed: VecDeque<Frame>,
    /// The open streams, by the number of the client. Each has its store.
    streams: BTreeMap<u64, (u64, UnboundedSender<Result<ChangeDataEvent, Status>>)>,
    last_client: u64,
    has_v2: bool,
}

impl Feed {
    fn send(&self, client: u64, mut message: ChangeDataEvent) {
        if let Some(resolved) = message.resolved_ts.as_mut().filter(|_| !self.has_v2) {
            resolved.request_id = 0;
        }
        // The client may have gone.
        let _ = self.streams.get(&client).map(|(_, sender)| sender.send(Ok(message)));
    }
}

impl FakeCluster {
    /// Starts the cluster of a recorded change feed. Its time stands still until [`Self::play_until`].
    ///
    /// # Errors
    /// When the recording cannot be read, or etcd does not start.
    pub fn for_change_feed(name: &str) -> anyhow::Result<Self> {
        let frames = change_feed::read(name, "feed")?;
        let start = change_feed::first_checkpoint(&frames).ts();
        let cluster = Self::with_feed(frames)?;
        cluster.stop_time_at(start);
        Ok(cluster)
    }

    /// Starts a cluster with one region, whose changes come from [`Self::send_changes`].
    ///
    /// # Errors
    /// When etcd does not start.
    pub fn with_one_region() -> anyhow::Result<Self> {
        let cluster = Self::with_feed(change_feed::one_region())?;
        while cluster.play_frame().is_some() {}
        Ok(cluster)
    }

    fn with_feed(frames: Vec<Frame>) -> anyhow::Result<Self> {
        let mut cluster = Self::start()?;
        let mut store_urls = Vec::new();
        for store in STORES {
            let member =
                Member::start(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?, &cluster.state, None, None)?;
            store_urls.push((store, member.url.clone()));
            cluster.members.push(member);
        }
        let (player, streams) = (Player::new(&frames), BTreeMap::new());
        *cluster.state.feed.lock() =
            Some(Feed { player, store_urls, unplayed: frames.into(), streams, last_client: 0, has_v2: true });
        Ok(cluster)
    }

    fn with<T>(&self, work: impl FnOnce(&mut Feed) -> T) -> T {
        work(self.state.feed.lock().as_mut().expect("the cluster has a change feed"))
    }

    fn stop_time_at(&self, ts: Ts) {
        self.hold_tso(ts);
        self.set_tso_floor(ts);
    }

    /// Makes the stores behave like those before TiKV 7.3, which lack `EventFeedV2`.
    pub fn answer_as_old_tikv(&self) {
        self.with(|feed| feed.has_v2 = false);
    }

    /// Plays the recording until a store has sent a resolved timestamp of at least `ts`, or to its end.
    pub fn play_until(&self, ts: Ts) {
        while self.now() < ts {
            let is_ready = || {
                self.with(|feed| {
                    feed.streams.is_empty()
                        || !feed.unplayed.front().is_some_and(|frame| feed.player.lacks_subscriber(frame))
                })
            };
            wait_until(SUBSCRIBER_PATIENCE, is_ready);
            let Some(resolved) = self.play_frame() else { return };
            self.stop_time_at(Ts::new(resolved).max(self.now()));
        }
    }

    /// Plays one frame. Returns its resolved timestamp, or 0. None: the recording has ended.
    fn play_frame(&self) -> Option<u64> {
        self.with(|feed| {
            let frame = feed.unplayed.pop_front()?;
            let schema_changes = frame.rows().filter(|row| row.key.starts_with(b"m"));
            for row in schema_changes.filter_map(|row| feed.player.as_committed(row)) {
                self.put(
                    row.key,
                    Ts::new(row.commit_ts),
                    Some(row.value.as_ref()).filter(|value| !value.is_empty()),
                );
            }
            for delivery in feed.player.play(&frame) {
                match delivery {
                    Delivery::Message { client, message, .. } => feed.send(client, message),
                    Delivery::StreamsEnd(ended) => feed.streams.retain(|_, (store, _)| *store != ended),
                }
            }
            Some(frame.resolved_ts())
        })
    }

    /// The address of the store that has the region of [`Self::with_one_region`].
    pub fn first_store_addr(&self) -> String {
        self.with(|feed| feed.store_urls[0].1.trim_start_matches("http://").to_owned())
    }

    /// How many clients have subscribed the region of [`Self::with_one_region`].
    pub fn subscribers(&self) -> usize {
        self.with(|feed| feed.player.subscribers(1, 1).len())
    }

    /// Sends changes to those clients. A later scan does not find them.
    pub fn send_changes(&self, mut rows: Vec<Row>) {
        self.with(|feed| {
            let mut subscribers = feed.player.subscribers(1, 1);
            while let Some((client, request_id)) = subscribers.pop() {
                let rows = if subscribers.is_empty() { std::mem::take(&mut rows) } else { rows.clone() };
                feed.send(client, change_feed::message_of_rows(1, request_id, rows));
            }
        });
    }

    /// Sends a resolved timestamp to those clients.
    pub fn send_resolved(&self, ts: Ts) {
        self.with(|feed| {
            for (client, request_id) in feed.player.subscribers(1, 1) {
                let resolved_ts = Some(ResolvedTs { regions: vec![1], ts: ts.raw(), request_id });
                feed.send(client, ChangeDataEvent { events: Vec::new(), resolved_ts });
            }
        });
    }
}

pub(super) struct FeedService {
    pub(super) state: Arc<State>,
    /// The URL of this server.
    pub(super) own: String,
}

type Events = UnboundedReceiverStream<Result<ChangeDataEvent, Status>>;

impl FeedService {
    fn open(
        &self,
        call: Request<Streaming<ChangeDataRequest>>,
        is_v2: bool,
    ) -> Result<Response<Events>, Status> {
        let unknown = || Status::unimplemented("unknown method");
        let mut guard = self.state.feed.lock();
        let feed = guard.as_mut().filter(|feed| feed.has_v2 || !is_v2).ok_or_else(unknown)?;
        let (store, _) = *feed.store_urls.iter().find(|(_, url)| *url == self.own).ok_or_else(unknown)?;
        let (sender, receiver) = unbounded_channel();
        feed.last_client += 1;
        let (client, state, mut requests) = (feed.last_client, Arc::clone(&self.state), call.into_inner());
        feed.streams.insert(client, (store, sender));
        tokio::spawn(async move {
            loop {
                let request = requests.message().await;
                let mut guard = state.feed.lock();
                let Some(feed) = guard.as_mut() else { return };
                match request {
                    Ok(Some(request)) if matches!(request.request, Some(Kind::Deregister(_))) => {
                        assert!(is_v2, "EventFeed cannot end a single subscription");
                        feed.player.unsubscribe(client, store, request.region_id);
                    }
                    Ok(Some(request)) => {
                        assert_eq!(
                            request.header.as_ref().map(|header| header.cluster_id),
                            Some(state.cluster_id.0)
                        );
                        feed.player
                            .subscribe(client, store, &request)
                            .into_iter()
                            .for_each(|message| feed.send(client, message));
                    }
                    Ok(None) | Err(_) => {
                        feed.player.disconnect(client);
                        feed.streams.remove(&client);
                        return;
                    }
                }
            }
        });
        Ok(Response::new(UnboundedReceiverStream::new(receiver)))
    }
}

#[tonic::async_trait]
impl ChangeData for FeedService {
    type EventFeedStream = Events;
    type EventFeedV2Stream = Events;

    async fn event_feed(
        &self,
        call: Request<Streaming<ChangeDataRequest>>,
    ) -> Result<Response<Events>, Status> {
        self.open(call, false)
    }

    async fn event_feed_v2(
        &self,
        call: Request<Streaming<ChangeDataRequest>>,
    ) -> Result<Response<Events>, Status> {
        self.open(call, true)
    }
}
