//! Connects a starting pump to its cluster.

use binlog_cluster::{EmbeddedCluster, PdClient, Registry};
use binlog_types::ClusterId;

use crate::error::Error;
use crate::settings::checked::Settings;

/// How many times the pump tries to reach PD when it starts. A failed attempt takes ten seconds.
const MAX_PD_ATTEMPTS: u32 = 10;

/// The cluster that the pump belongs to, and the clients that reach it.
pub(crate) struct ClusterAccess {
    pub(crate) cluster: ClusterId,
    pub(crate) registry: Registry,
    /// The directory that replaces PD. None with PD.
    pub(crate) embedded: Option<EmbeddedCluster>,
    /// The client of PD. None in an embedded cluster.
    pub(crate) pd: Option<PdClient>,
}

pub(crate) async fn connect_to_cluster(settings: &Settings) -> Result<ClusterAccess, Error> {
    if let Some(dir) = &settings.cluster_dir {
        let cluster = EmbeddedCluster::open_or_create(dir)
            .map_err(Error::cluster("cannot open the cluster directory"))?;
        return Ok(ClusterAccess {
            cluster: cluster.cluster_id(),
            registry: cluster.registry(),
            embedded: Some(cluster),
            pd: None,
        });
    }
    let pd = connect_to_pd(settings).await?;
    let registry = Registry::etcd(&settings.pd_urls, &settings.security)
        .await
        .map_err(Error::cluster("cannot connect to PD's etcd"))?;
    Ok(ClusterAccess { cluster: pd.cluster_id(), registry, embedded: None, pd: Some(pd) })
}

/// Connects to PD. When a whole cluster starts, PD may come up after the pumps, so this retries for
/// as long as the Go implementation does.
async fn connect_to_pd(settings: &Settings) -> Result<PdClient, Error> {
    let mut attempts = 1;
    loop {
        match PdClient::connect(&settings.pd_urls, &settings.security).await {
            Ok(pd) => return Ok(pd),
            // Retry without backoff: the failed attempt already took ten seconds.
            Err(error) if error.is_retryable() && attempts < MAX_PD_ATTEMPTS => {
                tracing::warn!(%error, attempts, "PD does not answer yet; trying again");
                attempts += 1;
            }
            Err(error) => return Err(Error::cluster("cannot connect to PD")(error)),
        }
    }
}
