//! The physical imports that the pumps have recorded in the registry.

use std::time::Duration;

use binlog_catalog::TableFilter;
use binlog_cluster::{Import, Registry};
use binlog_types::{Doubt, Range};
use tokio::time::{sleep, timeout};

/// Pumps identify the tables of an import once their watermark has passed it, usually within
/// seconds.
const NAMING_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The known imports. Empty for a source without a registry.
#[derive(Debug, Default)]
pub(crate) struct Imports {
    registry: Option<Registry>,
    known: Vec<Import>,
}

impl Imports {
    pub(super) async fn read(registry: Registry) -> Result<Self, binlog_cluster::Error> {
        let known = registry.imports().await?.into_values().collect();
        Ok(Imports { registry: Some(registry), known })
    }

    /// See [`RangeFeed::wait_for_imports`](crate::RangeFeed::wait_for_imports).
    pub(super) async fn wait_for_tables(
        &mut self,
        range: Range,
    ) -> Result<(), binlog_cluster::Error> {
        let Some(registry) = &self.registry else { return Ok(()) };
        // Reread the registry, because the range may extend past the time of the first read.
        self.known = registry.imports().await?.into_values().collect();
        let is_awaited =
            |import: &Import| import.touches(range) && import.is_pending(range.through.ts());
        let wait = async {
            while self.known.iter().any(is_awaited) {
                sleep(POLL_INTERVAL).await;
                if let Ok(imports) = registry.imports().await {
                    self.known = imports.into_values().collect();
                }
            }
        };
        let _ = timeout(NAMING_TIMEOUT, Box::pin(wait)).await;
        Ok(())
    }

    pub(super) fn doubts(&self, range: Range, filter: &TableFilter) -> Vec<Doubt> {
        self.known.iter().flat_map(|import| import.doubts_in(range, filter)).collect()
    }

    /// Each suspect table in `range`, with the end of its import.
    pub(super) fn periods(&self, range: Range) -> Vec<(Doubt, binlog_types::CommitTs)> {
        let filter = TableFilter::default();
        let periods = self.known.iter().flat_map(|import| {
            import.doubts_in(range, &filter).into_iter().map(|doubt| (doubt, import.last_seen()))
        });
        periods.collect()
    }
}

#[cfg(test)]
mod tests {
    use binlog_testkit::Etcd;
    use binlog_types::{CommitTs, TlsConfig};

    use super::*;

    #[tokio::test]
    #[ignore = "needs a server: ./dev test --all"]
    async fn a_registry_that_stops_answering_is_an_error() {
        let mut etcd = Etcd::start().unwrap();
        let registry = Registry::etcd(&[etcd.url()], &TlsConfig::default()).await.unwrap();
        let mut imports = Imports::read(registry).await.unwrap();
        let all = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
        imports.wait_for_tables(all).await.unwrap();
        etcd.kill9();
        imports.wait_for_tables(all).await.unwrap_err();
    }
}
