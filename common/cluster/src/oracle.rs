//! Fetches timestamps from the cluster's oracle: PD, or a pump of an embedded cluster.
//!
//! [`Oracle`] queues its calls in `batch`, which joins concurrent calls into one request.
//! `embedded` sends that request to a pump, and `pd::tso` sends it to PD.

pub(crate) mod batch;
mod embedded;

use binlog_types::Ts;

use self::batch::{Batcher, MAX_BLOCK_SIZE};
use self::embedded::EmbeddedSource;
use crate::{EmbeddedCluster, Error, PdClient};

/// A client of the oracle. Cheap to clone. Concurrent calls share a request.
///
/// Timestamps are monotonic: a call returns a timestamp above all timestamps that were handed out
/// before the call began.
#[derive(Clone, Debug)]
pub struct Oracle {
    batcher: Batcher,
}

impl Oracle {
    /// Fetches timestamps from PD.
    pub fn pd(client: PdClient) -> Self {
        Oracle { batcher: client.batcher().clone() }
    }

    /// Fetches timestamps from the pump that runs the oracle of an embedded cluster.
    pub fn embedded(cluster: &EmbeddedCluster) -> Self {
        let cluster = cluster.clone();
        Oracle { batcher: Batcher::new(move || EmbeddedSource::new(cluster.clone())) }
    }

    /// Fetches a new timestamp.
    ///
    /// # Errors
    /// When the oracle has not answered for ten seconds.
    pub async fn now(&self) -> Result<Ts, Error> {
        Ok(self.batcher.fetch(1).await?.last)
    }

    /// Fetches `count` new timestamps in ascending order.
    ///
    /// # Errors
    /// Like [`Self::now`].
    pub async fn timestamps(&self, count: u32) -> Result<Vec<Ts>, Error> {
        let mut timestamps = Vec::new();
        let mut remaining = count;
        while remaining > 0 {
            let block = self.batcher.fetch(remaining.min(MAX_BLOCK_SIZE)).await?;
            timestamps.extend((0..block.count).map(|n| block.nth(n)));
            remaining -= block.count.min(remaining);
        }
        Ok(timestamps)
    }
}

impl PdClient {
    /// Returns an oracle that fetches its timestamps from this PD.
    pub fn oracle(&self) -> Oracle {
        Oracle::pd(self.clone())
    }
}
