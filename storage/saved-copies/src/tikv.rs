//! Reads from TiKV, and resolves the locks that TiDB has abandoned.

use std::time::Duration;

use binlog_capture::{KeyRange, resolve_locks};
use binlog_cluster::{Error, KeyValue, PdClient, TikvClient};
use binlog_types::Ts;
use bytes::Bytes;

#[derive(Debug)]
pub(crate) struct Tikv {
    pub(crate) pd: PdClient,
    client: TikvClient,
    pub(crate) rollback_after: Duration,
}

impl Tikv {
    pub(crate) fn new(pd: PdClient, rollback_after: Duration) -> Self {
        Tikv { client: TikvClient::new(pd.clone()), pd, rollback_after }
    }

    pub(crate) async fn get_meta(&self, key: &[u8], at: Ts) -> Result<Option<Bytes>, Error> {
        let result = self.client.get(key, at).await;
        self.resolving(result, &KeyRange::of_schema(), at).await
    }

    /// Reads the rows of a table or a partition, starting at the handle `first`. The returned keys
    /// are handles.
    pub(crate) async fn rows(
        &self,
        id: i64,
        first: &[u8],
        limit: u32,
        at: Ts,
    ) -> Result<Vec<KeyValue>, Error> {
        let range = KeyRange::of_table(id);
        let (prefix, end) = range.decode().expect("a table lies between encoded keys");
        let result = self.client.scan(&[&prefix, first].concat(), &end, limit, at).await;
        let mut rows = self.resolving(result, &range, at).await?;
        for row in &mut rows {
            row.key = row.key.slice(prefix.len()..);
        }
        Ok(rows)
    }

    /// Resolves the locks in `range` if `result` is a lock error. Nothing else reads a dropped
    /// table, so they would otherwise remain. Returns `result` unchanged, and the caller retries.
    async fn resolving<T>(
        &self,
        result: Result<T, Error>,
        range: &KeyRange,
        at: Ts,
    ) -> Result<T, Error> {
        if matches!(result, Err(Error::KeyLocked { .. })) {
            resolve_locks(&self.pd, &self.client, range, at, self.rollback_after).await?;
        }
        result
    }
}
