//! Asks the pumps that are holding back a stream to advance their watermarks immediately.
//!
//! On its own, an idle pump advances only every few seconds, which delays the records of all other
//! pumps. A request is only a hint: if it is lost or ignored, the pump's next tick has the same
//! effect.

use std::convert::Infallible;
use std::time::Duration;

use binlog_types::CommitTs;
use tokio::sync::{Notify, watch};

use crate::PumpClient;
use crate::pump::inbox::Inbox;
use crate::record::BudgetedRecord;

impl PumpClient {
    /// Asks the pump to fetch a timestamp, unless it has one at or above `wanted`. Does not wait
    /// for the watermark. A pump that captures follows TiKV, and ignores this.
    pub async fn request_advance(&self, wanted: CommitTs) {
        // Every scan that is willing to wait for its end is such a request. An empty one ends at
        // once, and pumps of all releases accept it.
        let request = async {
            let any_wait = Duration::from_millis(1);
            let mut scan = self.scan(wanted, Some(wanted), None, 0, any_wait, &[]).await?;
            // Dropping the scan early would reset its stream, and HTTP/2 limits resets.
            while scan.next().await?.is_some() {}
            Ok::<_, crate::Error>(())
        };
        if let Err(error) = request.await {
            tracing::debug!(%error, "cannot ask the pump to advance");
        }
    }
}

/// The highest commit_ts that somebody waits for in a stream. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Demand(watch::Sender<CommitTs>);

impl Demand {
    pub(crate) fn raise(&self, wanted: CommitTs) {
        self.0.send_if_modified(|highest| {
            let is_higher = wanted > *highest;
            *highest = wanted.max(*highest);
            is_higher
        });
    }

    /// A received record waits until all pumps have passed it. Watermarks and fake binlogs must not
    /// count: each answer would cause the next request, and idle pumps would never rest.
    pub(crate) fn note_received(&self, records: &[BudgetedRecord]) {
        if let Some(last) = records.last() {
            self.raise(last.record.commit_ts);
        }
    }

    pub(crate) fn advancer(&self) -> Advancer {
        Advancer { demand: self.clone(), responded: Notify::new() }
    }
}

/// Passes the demand of a stream on to one pump.
#[derive(Debug)]
pub(crate) struct Advancer {
    demand: Demand,
    responded: Notify,
}

impl Advancer {
    /// Call this when a response of the pump is in its inbox.
    pub(crate) fn note_response(&self) {
        self.responded.notify_waiters();
    }

    /// Asks the pump whenever the demand is above all that it is known to have. `watermark` comes
    /// from the pump's greeting, and `end` is the end of the stream.
    ///
    /// It asks once for a commit_ts, and not again before the pump has sent something. So a pump
    /// that cannot advance gets one request, however many records wait for it.
    pub(crate) async fn run(
        &self,
        client: &PumpClient,
        inbox: &Inbox,
        watermark: CommitTs,
        end: Option<CommitTs>,
    ) -> Infallible {
        // The end may be in the future. As the demand, it would hide the records before it.
        if let Some(end) = end.filter(|end| *end > watermark) {
            client.request_advance(end).await;
        }
        let has_sent = |wanted| inbox.received_through().commit_ts >= wanted;
        let mut demand = self.demand.0.subscribe();
        // Up to here, the pump needs no request.
        let mut settled = watermark;
        loop {
            let higher = demand.wait_for(|wanted| *wanted > settled);
            let wanted = *higher.await.expect("`self` has a sender");
            settled = wanted;
            if has_sent(wanted) {
                continue;
            }
            let response = self.responded.notified();
            client.request_advance(wanted).await;
            response.await;
            // It may be the reader that is behind. Then it can catch up without further requests.
            if !has_sent(wanted)
                && let Ok(hello) = client.hello().await
            {
                settled = settled.max(CommitTs::new(hello.watermark));
            }
        }
    }
}
