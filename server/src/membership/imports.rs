//! Records physical imports in the registry, and narrows the scope of each one to the tables that
//! it may have modified.
//!
//! All state is kept in the registry, so any pump can finish what another one has started.

use std::collections::BTreeMap;
use std::time::Duration;

use binlog_catalog::SchemaHistory;
use binlog_catalog::history::imports::ImportScope;
use binlog_cluster::{Import, ImportTask, ImportWatch};
use binlog_proto::store::SchemaObject;
use binlog_types::{CommitTs, Range, SchemaVersion, Ts};
use prost::Message as _;
use tokio::time::Instant;

use crate::context::{Context, SharedContext};
use crate::schema_outline::{ReaderStart, Wanted};

/// How often the entry of a running import is refreshed.
const INTERVAL: Duration = Duration::from_secs(2);
/// The poll interval while readers are waiting for the scope of an import.
const PENDING_INTERVAL: Duration = Duration::from_millis(500);
/// How long a pump may take to notice an import.
const SLACK_MILLIS: u64 = 1000;

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Runs until the pump stops.
pub(crate) async fn run(context: SharedContext, now: Ts) {
    let Some(watch) = context.registry.watch_imports(context.cluster) else { return };
    let mut tracker = Tracker {
        context: context.clone(),
        watch,
        unnoted: Vec::new(),
        noted_at: now.into(),
        polled_at: None,
        stalled_since: None,
        history: None,
        has_watched: false,
    };
    let track = async {
        let mut patience = Duration::ZERO;
        let mut has_failed = false;
        loop {
            match tracker.step(patience, has_failed).await {
                Ok(next) => (patience, has_failed) = (next, false),
                Err(error) => {
                    if !std::mem::replace(&mut has_failed, true) {
                        tracing::warn!(%error, "cannot track physical imports; trying again");
                    }
                    tokio::time::sleep(INTERVAL).await;
                    patience = INTERVAL;
                }
            }
        }
    };
    context.stop.run_until_cancelled(Box::pin(track)).await;
}

struct Tracker {
    context: SharedContext,
    watch: ImportWatch,
    /// Imports that have been observed but not yet recorded in the registry.
    unnoted: Vec<ImportTask>,
    noted_at: CommitTs,
    polled_at: Option<Instant>,
    /// The start of a stall, until the watch has reported all imports that ran during it.
    stalled_since: Option<CommitTs>,
    /// Kept only while an import is open.
    history: Option<SchemaHistory>,
    has_watched: bool,
}

impl Tracker {
    /// Waits at most `patience` for a change, and updates the registry. Returns the timeout for the
    /// next call.
    async fn step(&mut self, patience: Duration, has_failed: bool) -> Result<Duration, Failure> {
        if !patience.is_zero() {
            self.unnoted.extend(self.watch.changed(patience).await?);
        }
        let now = self.context.time.now().await?;
        // Use the monotonic clock: with timestamps, a jump of PD's clock would look like a stall.
        let elapsed = self.polled_at.replace(Instant::now()).map(|last| last.elapsed());
        if has_failed || elapsed > Some(patience + Duration::from_millis(SLACK_MILLIS)) {
            self.stalled_since.get_or_insert(self.noted_at);
        } else if self.unnoted.is_empty() {
            self.stalled_since = None;
        }
        let running = self.watch.running().await?;
        self.unnoted.extend_from_slice(&running);
        let registry = &self.context.registry;
        // An ingestion may have completed while the pump was restarting. In capture mode, the table
        // of an `IMPORT INTO` is found in TiDB's list of imports instead.
        if !self.has_watched && self.context.settings.capture.is_none() {
            self.unnoted.extend(running.iter().filter_map(ImportTask::unobserved));
        }
        self.has_watched = true;
        self.unnoted.sort();
        self.unnoted.dedup();
        if !self.unnoted.is_empty() {
            let first_seen = self.stalled_since.unwrap_or(now.into());
            registry.note_imports(self.unnoted.clone(), first_seen, now.into()).await?;
            self.unnoted.clear();
        }
        self.noted_at = now.into();
        let imports = registry.imports().await?;
        self.narrow(&imports, &running).await?;
        let is_pending = imports.values().any(|import| import.is_pending(now));
        Ok(if is_pending { PENDING_INTERVAL } else { INTERVAL })
    }

    async fn narrow(
        &mut self,
        imports: &BTreeMap<ImportTask, Import>,
        running: &[ImportTask],
    ) -> Result<(), Failure> {
        let open = || imports.iter().filter(|(_, import)| import.is_open());
        let history = self.history.take();
        let Some(start) = open().map(|(_, import)| period_of(import).after).min() else {
            return Ok(());
        };
        self.context.schema.request_poll();
        let watermark = self.context.store.watermark().ts().minus_millis(SLACK_MILLIS);
        let known_through = watermark.min(self.context.schema.followed_through()).into();
        let context = self.context.clone();
        let update = move || updated(history.unwrap_or_default(), &context, start);
        let history = self.history.insert(tokio::task::spawn_blocking(update).await??);
        for (task, import) in open().filter(|(_, import)| import.first_seen() <= known_through) {
            let period = period_of(import);
            let has_ended = !running.contains(task) && period.through <= known_through;
            // The schema history cannot attribute a change to one of two concurrent restores.
            let is_concurrent = |(name, other): (&ImportTask, &Import)| {
                let own = Range { after: import.first_seen(), through: import.last_seen() };
                name != task && name.is_restore() && other.touches(own)
            };
            let scope = match task.ingested_id() {
                Some(id) => history.scope_of_ingestion(id, import.first_seen()),
                None if imports.iter().any(is_concurrent) => ImportScope::AnyTable,
                None => history.scope_of_restore(period),
            };
            let has_evidence = scope != ImportScope::NoEvidence;
            let is_final = has_ended || (has_evidence && !task.is_restore());
            if has_evidence || is_final {
                self.context.registry.narrow_import(task.clone(), scope, is_final).await?;
            }
        }
        Ok(())
    }
}

fn period_of(import: &Import) -> Range {
    let after = import.first_seen().ts().minus_millis(SLACK_MILLIS).into();
    Range { after, through: import.last_seen() }
}

/// Adds the store's new schema objects to `history`, except those already obsolete at `start`.
fn updated(
    mut history: SchemaHistory,
    context: &Context,
    start: CommitTs,
) -> Result<SchemaHistory, Failure> {
    let complete = context.store.schema_version();
    let after = if history.size() == 0 { SchemaVersion(-1) } else { history.complete_version() };
    let base = ReaderStart { ts: start, ..ReaderStart::default() };
    let wanted = Wanted { after, base, tables: None };
    for id in context.schema_outline.choose(&context.store, &wanted)?.objects {
        if let Some(entry) = context.store.schema_entry(id)? {
            history.insert(SchemaObject::decode(entry.value)?)?;
        }
    }
    history.complete_to(complete);
    Ok(history)
}
