//! Connects replica maintenance (`binlog_replica_sync`) to the running drainer.

use std::sync::Arc;

use binlog_pump_client::{ConnectOptions, Member, StreamOptions};
use binlog_replica_sync::{Context as UpkeepContext, Replication, Settings};
use binlog_sink::Doubts;
use binlog_types::CommitTs;
use futures::future::BoxFuture;

use crate::context::Context;
use crate::settings::destination::Output;

/// Returns `None` if the downstream is not a database.
pub(crate) fn replica_sync_context(context: &Arc<Context>) -> Option<Arc<UpkeepContext>> {
    let Context { settings, cluster, .. } = &**context;
    let Output::Database(destination) = &settings.destination else { return None };
    Some(Arc::new(UpkeepContext {
        settings: Settings {
            destination: (**destination).clone(),
            sink: settings.sink_options(cluster.id, cluster.compares_bytes),
            table_filter: settings.event_filter.table_filter.clone(),
            event_rules: settings.event_filter.event_rules.clone(),
            routes: settings.routes.clone(),
            source: settings.source.clone(),
        },
        node: context.node.id().clone(),
        pd: cluster.pd.clone(),
        registry: cluster.registry.clone(),
        source: context.source_options(),
        clock: Arc::clone(&context.clock),
        replication: Arc::<Context>::clone(context),
        pauses: context.pauses.clone(),
        tables: Arc::clone(&context.tables),
        first_copy: Arc::clone(&context.first_copy),
        kept_binlogs: context.kept_binlogs.clone(),
    }))
}

/// Releases replica maintenance's hold on TiKV's GC, unless the next run needs it.
pub(crate) async fn release_gc(context: &Arc<Context>) {
    if let Some(context) = replica_sync_context(context) {
        binlog_replica_sync::release_gc(&context).await;
    }
}

impl Replication for Context {
    fn checkpoint(&self) -> CommitTs {
        Context::checkpoint(self)
    }

    fn applied_through(&self) -> CommitTs {
        Context::applied_through(self)
    }

    fn request_advance(&self, wanted: CommitTs) {
        Context::request_advance(self, wanted);
    }

    fn waits_for(&self) -> String {
        Context::waits_for(self)
    }

    fn set_startup_wait(&self, reason: String) {
        Context::set_startup_wait(self, reason);
    }

    fn note_applied(&self) {
        Context::note_applied(self);
    }

    fn doubts(&self) -> Doubts {
        self.doubts.get().cloned().unwrap_or_default()
    }

    fn skipped_commits(&self) -> Vec<CommitTs> {
        self.skipped_commits.list()
    }

    fn members(&self) -> Vec<Member> {
        self.members.lock().clone()
    }

    fn discover_pumps(&self) -> BoxFuture<'_, Option<Result<(), String>>> {
        Box::pin(Context::discover_pumps(self))
    }

    fn stream_options(&self) -> StreamOptions {
        let Context { settings, cluster, .. } = self;
        StreamOptions {
            connect: ConnectOptions { tls: settings.security.clone(), gzip: settings.gzip },
            schema_source: cluster.schema_source.clone(),
            cluster: cluster.id,
            trims_after: self.reader_state.trims_after(),
            unknown_ddl: settings.unknown_ddl,
            spool_dir: Some(settings.data_dir.clone()),
            ..StreamOptions::default()
        }
    }
}
