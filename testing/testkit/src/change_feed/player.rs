//! Plays a recording of a change feed to clients, with the errors that the recorded stores sent.
//!
//! A client may subscribe at any time, also later than the recorded one. It then first gets what a
//! scan would find.

use std::collections::{BTreeMap, HashMap};

use binlog_proto::cdcpb::event::{Entries, Event as Body, LogType, Row};
use binlog_proto::cdcpb::{ChangeDataEvent, ChangeDataRequest, Error, Event, ResolvedTs};
use binlog_proto::errorpb::{EpochNotMatch, RegionNotFound};
use binlog_proto::metapb::{Peer, Region};
use bytes::Bytes;

use super::{Frame, Message, changes_with_values, initialized, message, message_of_rows};
use crate::fake_cluster::keys::encode;

/// What a frame means for the clients.
#[derive(Debug)]
pub enum Delivery {
    /// A store sends a message to a client.
    Message {
        /// The client's number.
        client: u64,
        /// The store's id.
        store: u64,
        /// The message.
        message: ChangeDataEvent,
    },
    /// All streams of this store end.
    StreamsEnd(u64),
}

/// The state of the recorded cluster after the frames that were played.
#[derive(Debug)]
pub struct Player {
    values: HashMap<(u64, Bytes), Row>,
    /// By store and region.
    recorded: BTreeMap<(u64, u64), Recorded>,
    /// All finished changes until now, by encoded key, then by commit_ts.
    committed: BTreeMap<Vec<u8>, BTreeMap<u64, Row>>,
}

/// A region that the recorded client has subscribed.
#[derive(Debug)]
struct Recorded {
    region: Region,
    /// By request id. After regions were merged, that client had one subscription for the keys of
    /// each of them.
    parts: BTreeMap<u64, Part>,
    /// The request id of each subscribed client.
    subscribers: BTreeMap<u64, u64>,
}

#[derive(Debug)]
struct Part {
    progress: Progress,
    resolved: u64,
}

#[derive(Debug)]
enum Progress {
    /// All rows until now.
    Scanning(Vec<Row>),
    /// The prewrites that are neither committed nor rolled back.
    Live(HashMap<(u64, Bytes), Row>),
}

impl Recorded {
    fn is_scanning(&self) -> bool {
        self.parts.values().any(|part| matches!(part.progress, Progress::Scanning(_)))
    }

    fn resolved(&self, request_id: u64) -> ChangeDataEvent {
        let ts = self.parts.values().map(|part| part.resolved).min().unwrap_or_default();
        ChangeDataEvent {
            events: Vec::new(),
            resolved_ts: Some(ResolvedTs { regions: vec![self.region.id], ts, request_id }),
        }
    }

    /// Makes a message for each subscriber, from its request id.
    fn deliver(&self, store: u64, message: impl Fn(u64) -> ChangeDataEvent) -> Vec<Delivery> {
        self.subscribers
            .iter()
            .map(|(client, id)| Delivery::Message { client: *client, store, message: message(*id) })
            .collect()
    }
}

impl Progress {
    fn add(&mut self, row: &Row) {
        match self {
            Progress::Scanning(rows) if row.r#type() == LogType::Initialized => {
                let (prewrites, ends): (Vec<Row>, Vec<Row>) = std::mem::take(rows)
                    .into_iter()
                    .partition(|row| row.r#type() == LogType::Prewrite);
                *self = Progress::Live(HashMap::new());
                prewrites.iter().chain(&ends).for_each(|row| self.add(row));
            }
            Progress::Scanning(rows) => rows.push(row.clone()),
            Progress::Live(open) => {
                let id = (row.start_ts, row.key.clone());
                match row.r#type() {
                    LogType::Prewrite => _ = open.insert(id, row.clone()),
                    _ => _ = open.remove(&id),
                }
            }
        }
    }
}

impl Player {
    /// Creates a player for these frames. It has played none of them.
    pub fn new(frames: &[Frame]) -> Self {
        Player {
            values: changes_with_values(frames),
            recorded: BTreeMap::new(),
            committed: BTreeMap::new(),
        }
    }

    /// The regions with keys from `start` to `end`, in order. Each has one peer, its leader.
    pub fn regions(&self, start: &[u8], end: &[u8]) -> Vec<Region> {
        let all = self.recorded.values().map(|recorded| &recorded.region);
        let mut regions: Vec<Region> =
            all.filter(|region| overlaps(region, start, end)).cloned().collect();
        regions.sort_by(|a, b| a.start_key.cmp(&b.start_key));
        regions
    }

    /// Ends all subscriptions of a client.
    pub fn disconnect(&mut self, client: u64) {
        self.recorded.values_mut().for_each(|recorded| _ = recorded.subscribers.remove(&client));
    }

    /// Ends one subscription of a client.
    pub fn unsubscribe(&mut self, client: u64, store: u64, region: u64) {
        self.recorded
            .get_mut(&(store, region))
            .map(|recorded| recorded.subscribers.remove(&client));
    }

    /// The clients that have subscribed a region of this store, each with its request id.
    pub(crate) fn subscribers(&self, store: u64, region: u64) -> Vec<(u64, u64)> {
        let subscribers = self
            .recorded
            .get(&(store, region))
            .into_iter()
            .flat_map(|recorded| &recorded.subscribers);
        subscribers.map(|(client, request_id)| (*client, *request_id)).collect()
    }

    /// The subscribed regions, by client and request id.
    pub(crate) fn subscribed_regions(&self) -> BTreeMap<(u64, u64), Vec<u64>> {
        let mut regions = BTreeMap::<_, Vec<_>>::new();
        for ((_, region), recorded) in &self.recorded {
            for (client, request_id) in &recorded.subscribers {
                regions.entry((*client, *request_id)).or_default().push(*region);
            }
        }
        regions
    }

    /// Whether the frame has changes of a region that no client has subscribed.
    pub(crate) fn lacks_subscriber(&self, frame: &Frame) -> bool {
        let Message::Event(message) = &frame.message else { return false };
        let mut regions = message
            .events
            .iter()
            .filter_map(|event| self.recorded.get(&(frame.store, event.region_id)));
        regions.any(|recorded| recorded.subscribers.is_empty())
    }

    /// The finished change with the key and the start_ts of `row`. None: `row` is not a commit.
    pub(crate) fn as_committed(&self, row: &Row) -> Option<Row> {
        matches!(row.r#type(), LogType::Commit | LogType::Committed).then(|| Row {
            r#type: LogType::Committed as i32,
            commit_ts: row.commit_ts,
            ..self.values[&(row.start_ts, row.key.clone())].clone()
        })
    }

    /// Plays the next frame.
    pub fn play(&mut self, frame: &Frame) -> Vec<Delivery> {
        match &frame.message {
            Message::Request(request) => self.begin_subscription(frame.store, request),
            Message::Event(message) => {
                let mut deliveries: Vec<Delivery> = message
                    .events
                    .iter()
                    .flat_map(|event| self.play_event(frame.store, event))
                    .collect();
                deliveries.extend(
                    message
                        .resolved_ts
                        .iter()
                        .flat_map(|resolved| self.play_resolved(frame.store, resolved)),
                );
                deliveries
            }
            Message::StreamEnded => {
                self.recorded.retain(|(store, _), _| *store != frame.store);
                vec![Delivery::StreamsEnd(frame.store)]
            }
        }
    }

    fn begin_subscription(&mut self, store: u64, request: &ChangeDataRequest) -> Vec<Delivery> {
        let mut region = Region {
            id: request.region_id,
            start_key: request.start_key.clone(),
            end_key: request.end_key.clone(),
            region_epoch: request.region_epoch,
            peers: vec![Peer { id: 1, store_id: store }],
        };
        let id = region.id;
        let mut parts = BTreeMap::new();
        let mut deliveries = Vec::new();
        if let Some(earlier) = self.recorded.remove(&(store, id)) {
            deliveries = earlier.deliver(store, |request_id| changed_region(id, request_id));
            // Otherwise, the recorded client gave up a subscription that it got no answer to.
            if earlier.region.region_epoch == region.region_epoch
                && !overlaps(&earlier.region, &region.start_key, &region.end_key)
            {
                if earlier.region.start_key < region.start_key {
                    region.start_key = earlier.region.start_key;
                } else {
                    region.end_key = earlier.region.end_key;
                }
                parts = earlier.parts;
            }
        }
        parts.insert(
            request.request_id,
            Part { progress: Progress::Scanning(Vec::new()), resolved: 0 },
        );
        self.recorded.insert((store, id), Recorded { region, parts, subscribers: BTreeMap::new() });
        deliveries
    }

    fn play_event(&mut self, store: u64, event: &Event) -> Vec<Delivery> {
        let id = (store, event.region_id);
        let Some(recorded) = self.recorded.get_mut(&id) else { return Vec::new() };
        // The store still sends some messages for earlier subscriptions.
        let (Some(part), Some(mut body)) =
            (recorded.parts.get_mut(&event.request_id), event.event.clone())
        else {
            return Vec::new();
        };
        if let Body::Entries(Entries { entries }) = &mut body {
            entries.iter().for_each(|row| part.progress.add(row));
            if recorded.is_scanning() {
                entries.retain(|row| row.r#type() != LogType::Initialized);
            }
        }
        let deliveries = recorded
            .deliver(store, |request_id| message(event.region_id, request_id, body.clone()));
        match body {
            Body::Entries(Entries { entries }) => {
                for row in
                    entries.iter().filter_map(|row| self.as_committed(row)).collect::<Vec<_>>()
                {
                    self.committed.entry(encode(&row.key)).or_default().insert(row.commit_ts, row);
                }
            }
            Body::Error(_) => _ = self.recorded.remove(&id),
        }
        deliveries
    }

    fn play_resolved(&mut self, store: u64, resolved: &ResolvedTs) -> Vec<Delivery> {
        let mut deliveries = Vec::new();
        for region in &resolved.regions {
            let Some(recorded) = self.recorded.get_mut(&(store, *region)) else { continue };
            let Some(part) = recorded.parts.get_mut(&resolved.request_id) else { continue };
            part.resolved = resolved.ts;
            deliveries.extend(recorded.deliver(store, |request_id| recorded.resolved(request_id)));
        }
        deliveries
    }

    /// Answers a client's request with what the recorded store has sent until now, or with an
    /// error.
    pub fn subscribe(
        &mut self,
        client: u64,
        store: u64,
        request: &ChangeDataRequest,
    ) -> Vec<ChangeDataEvent> {
        let ChangeDataRequest { region_id, request_id, start_key, end_key, .. } = request.clone();
        let Some(recorded) = self.recorded.get_mut(&(store, region_id)) else {
            let error =
                Error { region_not_found: Some(RegionNotFound { region_id }), ..Error::default() };
            return vec![message(region_id, request_id, Body::Error(error))];
        };
        let region = &recorded.region;
        let is_inside = region.start_key <= start_key
            && (region.end_key.is_empty() || end_key <= region.end_key);
        if !is_inside
            || region.region_epoch.unwrap_or_default().version
                != request.region_epoch.unwrap_or_default().version
        {
            return vec![changed_region(region_id, request_id)];
        }
        recorded.subscribers.insert(client, request_id);
        let from_start = self.committed.range(start_key.to_vec()..);
        let wanted = from_start.take_while(|(key, _)| key.as_slice() < end_key.as_ref());
        let finished = wanted.flat_map(|(_, versions)| versions.range(request.checkpoint_ts + 1..));
        let mut entries: Vec<Row> = finished.map(|(_, row)| row.clone()).collect();
        for part in recorded.parts.values() {
            match &part.progress {
                Progress::Scanning(rows) => entries.extend(rows.iter().cloned()),
                Progress::Live(open) => entries.extend(open.values().cloned()),
            }
        }
        if recorded.is_scanning() {
            return vec![message_of_rows(region_id, request_id, entries)];
        }
        entries.push(initialized());
        vec![message_of_rows(region_id, request_id, entries), recorded.resolved(request_id)]
    }
}

fn changed_region(region_id: u64, request_id: u64) -> ChangeDataEvent {
    let epoch_not_match = Some(EpochNotMatch::default());
    message(region_id, request_id, Body::Error(Error { epoch_not_match, ..Error::default() }))
}

/// Whether the region has keys from `start` to `end`. An empty end means no limit.
fn overlaps(region: &Region, start: &[u8], end: &[u8]) -> bool {
    (end.is_empty() || region.start_key.as_ref() < end)
        && (region.end_key.is_empty() || start < region.end_key.as_ref())
}
