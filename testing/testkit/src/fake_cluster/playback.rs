//! Plays a recording of a real TiKV into the change feed, or what a test makes up.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;

use binlog_proto::cdcpb::event::Row;
use binlog_proto::cdcpb::{ChangeDataEvent, ResolvedTs};
use binlog_types::Ts;

use crate::change_feed::{self, Delivery, Frame, Player};
use crate::fake_cluster::state::Feed;
use crate::fake_cluster::{FakeCluster, Member};
use crate::wait_until;

/// How long to wait for a client before its changes go into a scan instead.
const SUBSCRIBER_PATIENCE: Duration = Duration::from_millis(100);

/// The ids of the stores in the recordings.
const STORES: [u64; 3] = [1, 4, 5];

impl FakeCluster {
    /// Starts the cluster of a recorded change feed. Its time stands still until
    /// [`Self::play_until`].
    ///
    /// # Errors
    /// When the recording cannot be read, or etcd does not start.
    pub fn for_change_feed(name: &str) -> anyhow::Result<Self> {
        Self::for_recording(change_feed::read(name, "feed")?)
    }

    /// Like [`Self::for_change_feed`], but the rows of one table cannot be decoded.
    ///
    /// # Errors
    /// As [`Self::for_change_feed`].
    pub fn with_damaged_table(name: &str, table_id: i64) -> anyhow::Result<Self> {
        let mut frames = change_feed::read(name, "feed")?;
        frames.iter_mut().for_each(|frame| frame.damage_rows(table_id));
        Self::for_recording(frames)
    }

    fn for_recording(frames: Vec<Frame>) -> anyhow::Result<Self> {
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
        Self::with_regions(1)
    }

    /// Like [`Self::with_one_region`], but with further regions that never change.
    ///
    /// # Errors
    /// When etcd does not start.
    pub fn with_regions(count: u64) -> anyhow::Result<Self> {
        let after_tables = |number: u64| [&b"t\x81"[..], &number.to_be_bytes()].concat();
        Self::split_at(&(1..count).map(after_tables).collect::<Vec<_>>())
    }

    /// Like [`Self::with_one_region`], but the sorted `keys` begin the regions 2, 3 and so on.
    ///
    /// # Errors
    /// When etcd does not start.
    pub fn split_at(keys: &[Vec<u8>]) -> anyhow::Result<Self> {
        let cluster = Self::with_feed(change_feed::idle_regions(keys))?;
        while cluster.play_frame().is_some() {}
        Ok(cluster)
    }

    fn with_feed(frames: Vec<Frame>) -> anyhow::Result<Self> {
        let mut cluster = Self::start()?;
        let mut store_urls = Vec::new();
        for store in STORES {
            let member = Member::start(
                TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?,
                &cluster.state,
                None,
                None,
            )?;
            store_urls.push((store, member.url.clone()));
            cluster.members.push(member);
        }
        let player = Player::new(&frames);
        let streams = BTreeMap::new();
        *cluster.state.feed.lock() = Some(Feed {
            player,
            store_urls,
            unplayed: frames.into(),
            streams,
            last_client: 0,
            has_v2: true,
            patience: SUBSCRIBER_PATIENCE,
        });
        Ok(cluster)
    }

    fn with<T>(&self, work: impl FnOnce(&mut Feed) -> T) -> T {
        work(self.state.feed.lock().as_mut().expect("the cluster has a change feed"))
    }

    /// Sets PD's time without playing anything, so that captures fall behind.
    pub fn stop_time_at(&self, ts: Ts) {
        self.hold_tso(ts);
        self.set_tso_floor(ts);
    }

    /// Makes the stores behave like those before TiKV 7.3, which lack `EventFeedV2`.
    pub fn answer_as_old_tikv(&self) {
        self.with(|feed| feed.has_v2 = false);
    }

    /// For clients that leave out regions: plays on without waiting for their subscriptions.
    pub fn wait_for_nobody(&self) {
        self.with(|feed| feed.patience = Duration::ZERO);
    }

    /// Plays the recording until a store has sent a resolved timestamp of at least `ts`, or to its
    /// end.
    pub fn play_until(&self, ts: Ts) {
        while self.now() < ts {
            let is_ready = || {
                self.with(|feed| {
                    feed.streams.is_empty()
                        || !feed
                            .unplayed
                            .front()
                            .is_some_and(|frame| feed.player.lacks_subscriber(frame))
                })
            };
            wait_until(self.with(|feed| feed.patience), is_ready);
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
                    Delivery::StreamsEnd(ended) => {
                        feed.streams.retain(|_, (store, _)| *store != ended)
                    }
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
        self.subscribers_of(1)
    }

    /// How many clients have subscribed a region.
    pub fn subscribers_of(&self, region: u64) -> usize {
        self.with(|feed| feed.player.subscribers(1, region).len())
    }

    /// Sends changes to the clients of the first region. A later scan does not find them.
    pub fn send_changes(&self, rows: Vec<Row>) {
        self.send_changes_of(1, rows);
    }

    /// Like [`Self::send_changes`], for any region.
    pub fn send_changes_of(&self, region: u64, mut rows: Vec<Row>) {
        self.with(|feed| {
            let mut subscribers = feed.player.subscribers(1, region);
            while let Some((client, request_id)) = subscribers.pop() {
                let rows =
                    if subscribers.is_empty() { std::mem::take(&mut rows) } else { rows.clone() };
                feed.send(client, change_feed::message_of_rows(region, request_id, rows));
            }
        });
    }

    /// Sends a resolved timestamp for all subscribed regions.
    pub fn send_resolved(&self, ts: Ts) {
        self.with(|feed| {
            for ((client, request_id), regions) in feed.player.subscribed_regions() {
                let resolved_ts = Some(ResolvedTs { regions, ts: ts.raw(), request_id });
                feed.send(client, ChangeDataEvent { events: Vec::new(), resolved_ts });
            }
        });
    }
}
