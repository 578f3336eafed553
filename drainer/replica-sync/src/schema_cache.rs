//! Caches the upstream schema, so that maintenance tasks for different tables share a single read.

use std::sync::Arc;
use std::time::Duration;

use binlog_types::CommitTs;
use binlog_upstream::{Failure, Schema, Source};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::context::Context;

/// This frees the memory after the work, and limits how long a DDL goes unnoticed that never
/// reaches the sink.
const MAX_AGE: Duration = Duration::from_secs(30);

#[derive(Debug)]
struct Cached {
    schema: Arc<Schema>,
    read_at: Instant,
}

#[derive(Debug, Default)]
pub(super) struct SchemaCache(Mutex<Option<Cached>>);

impl SchemaCache {
    pub(super) async fn get(
        &self,
        context: &Context,
        source: &Source,
        position: CommitTs,
    ) -> Result<Arc<Schema>, Failure> {
        // The DDLs above the applied position are not known yet.
        if position > context.replication.applied_through() {
            return Ok(Arc::new(source.schema(position).await?));
        }
        let mut cached = self.0.lock().await;
        let last_ddl = context.tables.lock().last_ddl;
        // A later schema does not serve, because it may show a DDL job that has begun since.
        if let Some(Cached { schema, .. }) = &*cached
            && (last_ddl..=position).contains(&schema.at)
        {
            return Ok(Arc::clone(schema));
        }
        let schema = Arc::new(source.schema(position).await?);
        *cached = Some(Cached { schema: Arc::clone(&schema), read_at: Instant::now() });
        Ok(schema)
    }

    pub(super) fn expire(&self) {
        if let Ok(mut cached) = self.0.try_lock() {
            cached.take_if(|cached| cached.read_at.elapsed() > MAX_AGE);
        }
    }
}
