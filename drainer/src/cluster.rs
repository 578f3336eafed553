//! Connects to the configured cluster: through PD, or through the local directory of an embedded
//! cluster.

use std::sync::Arc;
use std::time::Duration;

use binlog_cluster::{EmbeddedCluster, Oracle, PdClient, Registry};
use binlog_pump_client::{SchemaSource, TikvSchema};
use binlog_types::{ClusterId, SystemClock};
use tokio::time::timeout;

use crate::Error;
use crate::settings::checked::Settings;

/// With a relay log, the upstream is considered lost if PD reports no leader for this long.
pub(crate) const SOURCE_TIMEOUT: Duration = Duration::from_secs(7);

#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) id: ClusterId,
    pub(crate) registry: Registry,
    pub(crate) oracle: Oracle,
    /// None in an embedded cluster.
    pub(crate) pd: Option<PdClient>,
    /// Reads the schema history from TiKV, for pumps that do not have it. None in an embedded
    /// cluster.
    pub(crate) schema_source: Option<Arc<dyn SchemaSource>>,
    /// Whether TiDB compares all strings bytewise, ignoring collations, as clusters from before
    /// TiDB 6.0 may do.
    pub(crate) compares_bytes: bool,
}

impl Cluster {
    /// Connects. With a relay log, returns `None` if PD does not answer within [`SOURCE_TIMEOUT`].
    pub(crate) async fn connect(settings: &Settings) -> Result<Option<Self>, Error> {
        if let Some(dir) = &settings.cluster_dir {
            let cluster = EmbeddedCluster::open_or_create(dir)
                .map_err(Error::cluster("open the cluster directory"))?;
            return Ok(Some(Cluster {
                id: cluster.cluster_id(),
                registry: cluster.registry(),
                oracle: Oracle::embedded(&cluster),
                schema_source: None,
                pd: None,
                compares_bytes: false,
            }));
        }
        let urls = &settings.pd_urls;
        let tls = &settings.security;
        let limit = if settings.relay.is_some() { SOURCE_TIMEOUT } else { Duration::MAX };
        let Ok(pd) = timeout(limit, PdClient::connect(urls, tls)).await else { return Ok(None) };
        let pd = pd.map_err(Error::cluster("connect to PD"))?;
        let registry =
            Registry::etcd(urls, tls).await.map_err(Error::cluster("connect to PD's etcd"))?;
        let schema: Arc<dyn SchemaSource> =
            Arc::new(TikvSchema::new(pd.clone(), SystemClock::handle()));
        let id = pd.cluster_id();
        let oracle = Oracle::pd(pd.clone());
        Ok(Some(Cluster {
            id,
            registry,
            pd: Some(pd.clone()),
            compares_bytes: binlog_cluster::compares_bytes(pd).await,
            oracle,
            schema_source: Some(schema),
        }))
    }
}
