//! Holds back TiKV's garbage collection while a program reads a snapshot.

use std::time::Duration;

use binlog_cluster::PdClient;
use binlog_types::{TlsConfig, Ts};
use tokio::task::JoinHandle;

use crate::reader::SnapshotReader;

/// How long the hold lasts without renewal, for example after reparo is killed.
const KEEP_FOR: Duration = Duration::from_secs(600);
const RENEW_INTERVAL: Duration = Duration::from_secs(180);
const PD_TIMEOUT: Duration = Duration::from_secs(5);

/// A guard that keeps TiKV from garbage-collecting the row versions that exist now.
#[derive(Debug)]
pub struct KeptVersions {
    /// The task that renews the hold. `None`: the server is not TiDB, or its PD does not answer.
    renewal: Option<JoinHandle<()>>,
}

impl KeptVersions {
    /// Asks the PD of the server's cluster to keep old versions. If this account cannot see the
    /// server's PD addresses, asks the one at `pd_urls`. If that fails, too, logs a warning.
    pub async fn of(reader: &mut SnapshotReader, pd_urls: &[String], tls: &TlsConfig) -> Self {
        if !reader.is_tidb() {
            return KeptVersions { renewal: None };
        }
        let hosts = reader.pd_addresses().await;
        let own_urls: Vec<String> =
            hosts.iter().map(|host| format!("{}://{host}", tls.scheme())).collect();
        let renewal = match Self::keep(&own_urls, tls).await {
            None => Self::keep(pd_urls, tls).await,
            renewal => renewal,
        };
        if renewal.is_none() {
            tracing::warn!(
                "cannot ask PD to keep old versions of rows. If reading takes longer than \
                 tidb_gc_life_time (usually 10 minutes), it fails. Grant the account PROCESS so \
                 that TiDB names its PD, or give a restore -from pd://HOST:PORT. `binlogctl hold` \
                 prevents it, too"
            );
        }
        KeptVersions { renewal }
    }

    async fn keep(pd_urls: &[String], tls: &TlsConfig) -> Option<JoinHandle<()>> {
        if pd_urls.is_empty() {
            return None;
        }
        let service = format!("reparo-{}", std::process::id());
        let pd =
            tokio::time::timeout(PD_TIMEOUT, PdClient::connect(pd_urls, tls)).await.ok()?.ok()?;
        let (mut hold, _) = Self::since(pd, service, Ts::ZERO, KEEP_FOR).await.ok()?;
        hold.renewal.take()
    }

    /// Holds back TiKV's GC at `wanted`, until `ttl` after the last renewal. Replaces an earlier
    /// hold of `service`. Returns the guard and the timestamp at which GC is held. That timestamp
    /// is later than `wanted` if GC has already passed `wanted`.
    ///
    /// # Errors
    /// If PD does not respond.
    pub async fn since(
        pd: PdClient,
        service: String,
        wanted: Ts,
        ttl: Duration,
    ) -> Result<(Self, Ts), binlog_cluster::Error> {
        let kept = pd.keep_versions_from(&service, ttl, wanted).await?;
        let renewal = tokio::spawn(async move {
            loop {
                tokio::time::sleep(RENEW_INTERVAL).await;
                if let Err(error) = pd.keep_versions_from(&service, ttl, wanted).await {
                    tracing::warn!(%error, "cannot ask PD to keep old versions of rows any longer");
                }
            }
        });
        Ok((KeptVersions { renewal: Some(renewal) }, kept))
    }

    /// Whether the hold is still being renewed. Only a panic ends the renewal.
    pub fn is_renewing(&self) -> bool {
        self.renewal.as_ref().is_some_and(|renewal| !renewal.is_finished())
    }
}

impl Drop for KeptVersions {
    fn drop(&mut self) {
        if let Some(renewal) = &self.renewal {
            renewal.abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use binlog_testkit::FakeCluster;

    use super::*;

    #[tokio::test]
    #[ignore = "needs a server: ./dev test --all"]
    async fn tikv_keeps_its_versions_while_a_snapshot_is_read() {
        let cluster = FakeCluster::start().unwrap();
        let tls = TlsConfig::default();
        let renewal = KeptVersions::keep(&[cluster.url()], &tls).await;
        let services = cluster.service_safe_points();
        assert!(services.keys().any(|service| service.starts_with("reparo-")), "{services:?}");
        drop(KeptVersions { renewal });
        assert!(KeptVersions::keep(&[], &tls).await.is_none());
    }
}
