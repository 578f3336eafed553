//! A client of TiKV's change feed that only records when resolved timestamps arrive. This is a
//! lower bound on the lag of any capture.

use std::collections::HashMap;
use std::sync::mpsc::{Receiver, Sender, channel};

use anyhow::{Context as _, bail};
use binlog_cluster::PdClient;
use binlog_proto::cdcpb::change_data_client::ChangeDataClient;
use binlog_proto::cdcpb::{ChangeDataRequest, Header, event};
use binlog_testkit::TidbCluster;
use binlog_types::{CommitTs, TlsConfig};
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use tokio::runtime::Runtime;
use tokio::time::Instant;
use tonic::codec::CompressionEncoding;

use super::probe::MAX_LAG;

struct Resolved {
    ts: CommitTs,
    at: Instant,
}

/// Subscribes to all regions of the only store, as the pump does, until this is dropped.
pub(super) struct BareSubscriber {
    arrivals: Receiver<anyhow::Result<Resolved>>,
    last: Resolved,
    _runtime: Runtime,
}

impl BareSubscriber {
    /// Returns when the subscription has reached the present.
    pub(super) fn start(cluster: &TidbCluster) -> anyhow::Result<Self> {
        let pd_url = cluster.pd_url();
        let (sender, arrivals) = channel();
        let runtime = Runtime::new()?;
        runtime.spawn(async move {
            if let Err(error) = subscribe(pd_url, &sender).await {
                drop(sender.send(Err(error)));
            }
        });
        let last = Resolved { ts: CommitTs::ZERO, at: Instant::now() };
        let mut subscriber = BareSubscriber { arrivals, last, _runtime: runtime };
        subscriber.resolved_at(cluster.now()?.into())?;
        Ok(subscriber)
    }

    /// When all regions were first resolved through `commit_ts`. Ask in ascending order.
    pub(super) fn resolved_at(&mut self, commit_ts: CommitTs) -> anyhow::Result<Instant> {
        while self.last.ts < commit_ts {
            self.last = self.arrivals.recv_timeout(MAX_LAG).context("TiKV resolves nothing")??;
        }
        Ok(self.last.at)
    }
}

async fn subscribe(
    pd_url: String,
    arrivals: &Sender<anyhow::Result<Resolved>>,
) -> anyhow::Result<()> {
    let pd = PdClient::connect(&[pd_url], &TlsConfig::default()).await?;
    let regions = pd.regions(Bytes::new(), Bytes::new()).await?;
    let mut by_region: HashMap<_, _> = regions.iter().map(|(region, _)| (region.id, 0)).collect();
    let store = pd.stores().await?.first().context("the cluster has no store")?.id;
    let store = pd.connect_store(store).await?.context("PD does not know the store")?;
    let header = Header { cluster_id: pd.cluster_id().0, ticdc_version: "6.5.0".to_owned() };
    let checkpoint_ts = pd.ts().await?.raw();
    let requests = Vec::from_iter(regions.into_iter().map(|(region, _)| ChangeDataRequest {
        header: Some(header.clone()),
        region_id: region.id,
        region_epoch: region.region_epoch,
        checkpoint_ts,
        start_key: region.start_key,
        end_key: region.end_key,
        ..ChangeDataRequest::default()
    }));
    let mut client = ChangeDataClient::new(store).accept_compressed(CompressionEncoding::Gzip);
    let requests = stream::iter(requests).chain(stream::pending());
    let mut messages = client.event_feed(requests).await?.into_inner();
    loop {
        let message = messages.message().await?.context("the change feed has ended")?;
        for event in message.events {
            if let Some(event::Event::Error(error)) = event.event {
                bail!("TiKV has ended the subscription: {error:?}");
            }
        }
        if let Some(resolved) = message.resolved_ts {
            by_region.extend(resolved.regions.iter().map(|region| (*region, resolved.ts)));
            let lowest = *by_region.values().min().context("the cluster has no region")?;
            arrivals.send(Ok(Resolved { ts: CommitTs::new(lowest), at: Instant::now() }))?;
        }
    }
}
