//! The physical imports that the pumps have noted in the registry.

use std::time::Duration;

use binlog_catalog::TableFilter;
use binlog_cluster::{Import, Registry};
use binlog_types::{Doubt, Range};
use tokio::time::{sleep, timeout};

/// Pumps name the tables of an import once their watermark has passed it, usually within seconds.
const NAMING_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Empty for a source without a registry.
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
    pub(super) async fn wait_for_tables(&mut self, range: Range) {
        let Some(registry) = &self.registry else { return };
        let is_awaited =
            |import: &Import| import.touches(range) && import.is_pending(range.through.ts());
        let wait = async {
            // Read at least once: the range may end after the registry was opened.
            while let Ok(imports) = registry.imports().await {
                self.known = imports.into_values().collect();
                if !self.known.iter().any(is_awaited) {
                    break;
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        let _ = timeout(NAMING_TIMEOUT, Box::pin(wait)).await;
    }

    pub(super) fn doubts(&self, range: Range, filter: &TableFilter) -> Vec<Doubt> {
        self.known.iter().flat_map(|import| import.doubts_in(range, filter)).collect()
    }

    /// Each doubt in `range`, with the end of its import.
    pub(super) fn periods(&self, range: Range) -> Vec<(Doubt, binlog_types::CommitTs)> {
        let filter = TableFilter::default();
        let periods = self.known.iter().flat_map(|import| {
            import.doubts_in(range, &filter).into_iter().map(|doubt| (doubt, import.last_seen()))
        });
        periods.collect()
    }
}
