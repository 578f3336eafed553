//! Subscribes to all keys of a cluster with one store, and keeps the messages in both directions.
//!
//! It shares no code with the pump's capture, so that a recording does not depend on the code that
//! it tests.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context as _;
use binlog_cluster::PdClient;
use binlog_proto::cdcpb::change_data_client::ChangeDataClient;
use binlog_proto::cdcpb::change_data_request::{Register, Request as Kind};
use binlog_proto::cdcpb::event::Event as Body;
use binlog_proto::cdcpb::{ChangeDataEvent, ChangeDataRequest, ExtraOp, Header};
use binlog_testkit::{FeedMessage, Recording};
use binlog_types::Ts;
use bytes::Bytes;
use futures::channel::mpsc::{UnboundedSender, unbounded};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tonic::metadata::MetadataValue;

use super::since_1970;
use crate::site::PATIENCE;

/// How long to wait for PD to learn of a split.
const RETRY: Duration = Duration::from_millis(50);

pub(super) struct FeedRecorder {
    /// The recording ends when all keys are resolved up to this timestamp.
    end: watch::Sender<u64>,
    task: JoinHandle<anyhow::Result<Vec<(Duration, FeedMessage)>>>,
}

impl FeedRecorder {
    pub(super) async fn start(pd: PdClient) -> anyhow::Result<Self> {
        let everything =
            Span { start: Bytes::new(), end: Bytes::new(), resolved: pd.ts().await?.raw() };
        let (end, ends) = watch::channel(u64::MAX);
        Ok(FeedRecorder { end, task: tokio::spawn(follow(pd, everything, ends)) })
    }

    pub(super) async fn finish(self, end: Ts, recording: &Recording) -> anyhow::Result<()> {
        self.end.send_replace(end.raw());
        let messages = tokio::time::timeout(PATIENCE, self.task)
            .await
            .context("the feed does not advance")???;
        recording.add_feed(&messages)
    }
}

/// Keys in the encoding of regions. An empty end means no limit.
struct Span {
    start: Bytes,
    end: Bytes,
    resolved: u64,
}

struct Client {
    pd: PdClient,
    requests: UnboundedSender<ChangeDataRequest>,
    /// By region, each with its request id.
    subscribed: BTreeMap<u64, (u64, Span)>,
    unsubscribed: Vec<Span>,
    messages: Vec<(Duration, FeedMessage)>,
}

async fn follow(
    pd: PdClient,
    all: Span,
    end: watch::Receiver<u64>,
) -> anyhow::Result<Vec<(Duration, FeedMessage)>> {
    let store = pd.stores().await?.first().context("the cluster has no store")?.id;
    let channel = pd.connect_store(store).await?.context("PD has lost the store")?;
    let (requests, outgoing) = unbounded();
    let mut call = tonic::Request::new(outgoing);
    call.metadata_mut().insert("features", MetadataValue::from_static("stream-multiplexing"));
    // TiKV answers the call only after the first request.
    let mut feed = ChangeDataClient::new(channel)
        .accept_compressed(tonic::codec::CompressionEncoding::Gzip)
        .max_decoding_message_size(usize::MAX);
    let answer = async move { feed.event_feed_v2(call).await.map(tonic::Response::into_inner) };
    let mut events = answer.into_stream().try_flatten().boxed();
    let mut client = Client {
        pd,
        requests,
        subscribed: BTreeMap::new(),
        unsubscribed: vec![all],
        messages: Vec::new(),
    };
    while client.resolved() <= *end.borrow() {
        client.subscribe().await?;
        if let Ok(event) = tokio::time::timeout(RETRY, events.next()).await {
            client.receive(
                event.context("TiKV has ended the feed")?.context("recording needs TiKV 7.3")?,
            );
        }
    }
    Ok(client.messages)
}

impl Client {
    fn resolved(&self) -> u64 {
        let spans = self.subscribed.values().map(|(_, span)| span).chain(&self.unsubscribed);
        spans.map(|span| span.resolved).min().unwrap_or_default()
    }

    /// Subscribes the regions of each span for which PD knows all of them. PD merges no regions in
    /// its first hour.
    async fn subscribe(&mut self) -> anyhow::Result<()> {
        for span in std::mem::take(&mut self.unsubscribed) {
            let regions = self.pd.regions(span.start.clone(), span.end.clone()).await?;
            let starts = regions.iter().map(|(region, _)| &region.start_key).chain([&span.end]);
            let ends =
                [&span.start].into_iter().chain(regions.iter().map(|(region, _)| &region.end_key));
            let is_covered = starts.eq(ends) && !regions.is_empty();
            let is_new =
                regions.iter().all(|(region, _)| !self.subscribed.contains_key(&region.id));
            if !is_covered || !is_new {
                self.unsubscribed.push(span);
                continue;
            }
            for (region, _) in regions {
                let request_id = self.messages.len() as u64 + 1;
                let request = ChangeDataRequest {
                    header: Some(Header {
                        cluster_id: self.pd.cluster_id().0,
                        ticdc_version: "6.5.0".to_owned(),
                    }),
                    region_id: region.id,
                    region_epoch: region.region_epoch,
                    checkpoint_ts: span.resolved,
                    start_key: region.start_key.clone(),
                    end_key: region.end_key.clone(),
                    request_id,
                    extra_op: ExtraOp::ReadOldValue as i32,
                    request: Some(Kind::Register(Register {})),
                };
                self.requests.unbounded_send(request.clone())?;
                self.messages.push((since_1970(), FeedMessage::Request(request)));
                let part =
                    Span { start: region.start_key, end: region.end_key, resolved: span.resolved };
                self.subscribed.insert(region.id, (request_id, part));
            }
        }
        Ok(())
    }

    fn receive(&mut self, message: ChangeDataEvent) {
        for event in
            message.events.iter().filter(|event| matches!(event.event, Some(Body::Error(_))))
        {
            if self.subscribed.get(&event.region_id).is_some_and(|(id, _)| *id == event.request_id)
            {
                self.unsubscribed
                    .extend(self.subscribed.remove(&event.region_id).map(|(_, span)| span));
            }
        }
        if let Some(resolved) = &message.resolved_ts {
            for region in &resolved.regions {
                if let Some((_, span)) =
                    self.subscribed.get_mut(region).filter(|(id, _)| *id == resolved.request_id)
                {
                    span.resolved = span.resolved.max(resolved.ts);
                }
            }
        }
        self.messages.push((since_1970(), FeedMessage::Event(message)));
    }
}
