//! The subscriptions of all stores, and their streams.

use std::collections::{BTreeMap, VecDeque};

use binlog_capture::{FeedMessage, KeyRange, Request};
use binlog_proto::cdcpb::event::LogType;
use binlog_proto::cdcpb::{Congested, Error, ResolvedTs};
use binlog_proto::errorpb::{EpochNotMatch, NotLeader, RegionNotFound, ServerIsBusy};
use binlog_proto::metapb::Peer;
use rand::RngExt as _;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;

use super::regions::{Regions, encode};
use super::wire::{Body, ChangeDataEvent, Entries, Event, Row};

const MAX_WAITING: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    /// The scan has not begun.
    Queued,
    /// New changes are sent. The last row of the scan was not.
    Scanning,
    Live,
    /// The store has forgotten the subscription without an error.
    Silent,
}

#[derive(Debug)]
struct Subscription {
    request: Request,
    state: State,
}

/// The messages to the client. Older and new changes have separate queues, so their order is
/// random.
#[derive(Debug, Default)]
struct Stream {
    scans: VecDeque<Event>,
    live: VecDeque<ChangeDataEvent>,
}

#[derive(Debug)]
pub(crate) struct Feed {
    subscriptions: Vec<Subscription>,
    streams: BTreeMap<u64, Stream>,
    /// Whether the stores know `EventFeedV2`. Older ones ignore the range of a request, and send no
    /// request id with a resolved timestamp.
    multiplexing: bool,
}

impl Feed {
    pub(crate) fn new(multiplexing: bool) -> Self {
        Feed { subscriptions: Vec::new(), streams: BTreeMap::new(), multiplexing }
    }

    pub(crate) fn subscribe(
        &mut self,
        request: Request,
        regions: &Regions,
        is_forgotten: bool,
        rng: &mut SmallRng,
    ) {
        let leader =
            |store_id| NotLeader { leader: Some(Peer { id: 7, store_id }), ..NotLeader::default() };
        let stream = self.streams.entry(request.store).or_default();
        let same = |other: &Subscription| {
            let other = &other.request;
            other.region == request.region
                && other.store == request.store
                && (!self.multiplexing || other.request_id == request.request_id)
        };
        assert!(!self.subscriptions.iter().any(same), "a duplicate request: {request:?}");
        let error = match regions.get(request.region) {
            None => Error { region_not_found: Some(RegionNotFound::default()), ..Error::default() },
            Some(region) if region.store != request.store => {
                let known = rng.random_bool(0.7).then(|| leader(region.store));
                Error { not_leader: Some(known.unwrap_or_default()), ..Error::default() }
            }
            Some(region) if region.version != request.epoch.version => {
                Error { epoch_not_match: Some(EpochNotMatch::default()), ..Error::default() }
            }
            Some(_) if rng.random_bool(0.03) => {
                Error { server_is_busy: Some(ServerIsBusy::default()), ..Error::default() }
            }
            Some(_) if rng.random_bool(0.03) => {
                Error { congested: Some(Congested::default()), ..Error::default() }
            }
            Some(_) => {
                let state = if is_forgotten { State::Silent } else { State::Queued };
                self.subscriptions.push(Subscription { request, state });
                return;
            }
        };
        stream.live.push_back(message(&request, Body::Error(error.into())));
    }

    pub(crate) fn unsubscribe(&mut self, store: u64, region: u64, request_id: u64) {
        assert!(self.multiplexing, "close the stream");
        self.subscriptions.retain(|subscription| {
            let Request { store: s, region: r, request_id: i, .. } = subscription.request;
            (s, r, i) != (store, region, request_id)
        });
    }

    pub(crate) fn knows_deregister(&self) -> bool {
        self.multiplexing
    }

    /// The keys whose changes a subscription gets.
    fn range(&self, request: &Request, regions: &Regions) -> KeyRange {
        let region = regions.get(request.region).unwrap().range.clone();
        if self.multiplexing {
            let start = region.start.max(request.range.start.clone());
            return KeyRange { start, end: region.end.min(request.range.end.clone()) };
        }
        region
    }

    /// Begins a scan that was requested. `scan` returns the older changes in a range, above a
    /// commit_ts.
    pub(crate) fn begin_scan(
        &mut self,
        regions: &Regions,
        scan: impl Fn(&KeyRange, u64) -> Vec<Row>,
        rng: &mut SmallRng,
    ) {
        let queued = self.subscriptions.iter().position(|s| s.state == State::Queued);
        let Some(index) = queued else { return };
        let request = self.subscriptions[index].request.clone();
        let mut rows = scan(&self.range(&request, regions), request.after.raw());
        rows.push(Row { r#type: LogType::Initialized as i32, ..Row::default() });
        let stream = self.streams.entry(request.store).or_default();
        while !rows.is_empty() {
            let rest = rows.split_off(rng.random_range(1..=rows.len().min(8)));
            stream.scans.push_back(event(&request, Body::Entries(Entries { entries: rows })));
            rows = rest;
        }
        self.subscriptions[index].state = State::Scanning;
    }

    /// Sends new changes of a region. All of them belong to one command, so their order is random.
    pub(crate) fn send(
        &mut self,
        region: u64,
        mut rows: Vec<Row>,
        regions: &Regions,
        rng: &mut SmallRng,
    ) {
        rows.shuffle(rng);
        for Subscription { request, state } in &self.subscriptions {
            if request.region == region && matches!(state, State::Scanning | State::Live) {
                let range = self.range(request, regions);
                let is_wanted = |row: &&Row| {
                    let key = encode(&row.key);
                    range.start <= key && key < range.end
                };
                let entries: Vec<Row> = rows.iter().filter(is_wanted).cloned().collect();
                let stream = self.streams.get_mut(&request.store).unwrap();
                stream.live.push_back(message(request, Body::Entries(Entries { entries })));
            }
        }
    }

    /// Sends a resolved timestamp for all regions of a store, unless too many messages wait for the
    /// client.
    pub(crate) fn resolve(
        &mut self,
        store: u64,
        resolved: impl Fn(u64) -> u64,
        rng: &mut SmallRng,
    ) {
        if self.streams.get(&store).is_some_and(|stream| stream.live.len() > MAX_WAITING) {
            return;
        }
        let mut groups: BTreeMap<(u64, bool), Vec<u64>> = BTreeMap::new();
        for Subscription { request, state } in &self.subscriptions {
            if request.store == store && *state == State::Live {
                let request_id = if self.multiplexing { request.request_id } else { 0 };
                groups.entry((request_id, rng.random())).or_default().push(request.region);
            }
        }
        for ((request_id, _), regions) in groups {
            let ts = regions.iter().map(|region| resolved(*region)).min().unwrap();
            let resolved_ts = Some(ResolvedTs { regions, ts, request_id });
            let message = ChangeDataEvent { events: Vec::new(), resolved_ts };
            self.streams.get_mut(&store).unwrap().live.push_back(message);
        }
    }

    /// Ends the subscriptions of a region with an error, because it has changed.
    pub(crate) fn region_changed(&mut self, region: u64, new_leader: Option<u64>) {
        let error = match new_leader {
            Some(store_id) => {
                let leader = Some(Peer { id: 7, store_id });
                Error {
                    not_leader: Some(NotLeader { leader, ..NotLeader::default() }),
                    ..Error::default()
                }
            }
            None => Error { epoch_not_match: Some(EpochNotMatch::default()), ..Error::default() },
        };
        for ended in
            self.subscriptions.extract_if(.., |subscription| subscription.request.region == region)
        {
            let stream = self.streams.get_mut(&ended.request.store).unwrap();
            stream.live.push_back(message(&ended.request, Body::Error(error.clone().into())));
        }
    }

    pub(crate) fn close_stream(&mut self, store: u64) {
        self.streams.remove(&store);
        self.subscriptions.retain(|subscription| subscription.request.store != store);
    }

    /// Makes a store forget a subscription.
    pub(crate) fn silence(&mut self, rng: &mut SmallRng) {
        if !self.subscriptions.is_empty() {
            let index = rng.random_range(0..self.subscriptions.len());
            self.subscriptions[index].state = State::Silent;
        }
    }

    /// Takes the next message of a store, which may contain several events.
    pub(crate) fn next_message(&mut self, store: u64, rng: &mut SmallRng) -> Option<FeedMessage> {
        let stream = self.streams.get_mut(&store)?;
        if stream.scans.is_empty() || (!stream.live.is_empty() && rng.random()) {
            return stream.live.pop_front().map(ChangeDataEvent::transmit);
        }
        let count = rng.random_range(1..=stream.scans.len().min(3));
        let events: Vec<Event> = stream.scans.drain(..count).collect();
        for event in &events {
            let Some(Body::Entries(entries)) = &event.event else { continue };
            let is_last =
                entries.entries.last().is_some_and(|row| row.r#type() == LogType::Initialized);
            let id = (store, event.region_id, event.request_id);
            let scanning = self.subscriptions.iter_mut().find(|subscription| {
                let Request { store, region, request_id, .. } = subscription.request;
                subscription.state == State::Scanning && (store, region, request_id) == id
            });
            if let Some(subscription) = scanning.filter(|_| is_last) {
                subscription.state = State::Live;
            }
        }
        Some(ChangeDataEvent { events, resolved_ts: None }.transmit())
    }
}

fn event(request: &Request, body: Body) -> Event {
    Event { region_id: request.region, request_id: request.request_id, event: Some(body) }
}

fn message(request: &Request, body: Body) -> ChangeDataEvent {
    ChangeDataEvent { events: vec![event(request, body)], resolved_ts: None }
}
